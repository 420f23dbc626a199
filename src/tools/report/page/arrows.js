// The arrows of the picture: which messages have one, and how near a click is to it.

import { firstWhere } from "./dom.js";

/** @typedef {import("./data.js").Known} Known */
/** @typedef {{ from: number, to: number, start: number, end: number, kind: string }} Message */

/**
 * The messages whose delivery or loss is known, in the order in which they were sent.
 * @param {Known} known
 */
export function sentMessages({ events, lanes, effects }) {
  /** @type {Message[]} */
  const all = [];
  events.forEach((event, start) => {
    const [from, to] = [lanes.get(event.from ?? ""), lanes.get(event.to ?? "")];
    if (event.kind !== "sent" || from === undefined || to === undefined) return;
    const ends = effects[start].filter((it) => ["delivered", "lost"].includes(events[it].kind));
    const loss = ends.map((it) => events[it].reason).find(Boolean);
    const arrival = ends.some((it) => events[it].late)
      ? "late"
      : ends.length > 1
        ? "twice"
        : "usual";
    const kind = loss === "cut" || loss === "cut-in-flight" ? "cut" : loss ? "lost" : arrival;
    for (const end of ends) all.push({ from, to, start, end, kind });
  });
  // The latest end of all messages up to each index. It never decreases, so a binary search finds
  // the messages in flight.
  const latest = new Float64Array(all.length);
  all.forEach((message, it) => (latest[it] = Math.max(message.end, latest[it - 1] ?? 0)));
  return {
    all,
    /**
     * The first message that may end at the event with this index or later.
     * @param {number} index
     */
    from: (index) => firstWhere(all.length, (it) => latest[it] >= index),
  };
}

/**
 * The distance between a point and a line segment.
 * @param {{ x1: number, x2: number, y1: number, y2: number }} line
 * @param {number} x
 * @param {number} y
 */
export function distance({ x1, x2, y1, y2 }, x, y) {
  const [dx, dy] = [x2 - x1, y2 - y1];
  const share = Math.max(
    0,
    Math.min(1, ((x - x1) * dx + (y - y1) * dy) / (dx * dx + dy * dy || 1)),
  );
  return Math.hypot(x1 + share * dx - x, y1 + share * dy - y);
}
