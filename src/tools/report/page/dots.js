// The messages in flight: a dot for each, and its label in a place where it hides nothing.

import { draw } from "./dom.js";

/** @typedef {import("./player.js").Flight} Flight */
/** @typedef {{ x: number, y: number, width: number, height: number }} Box */

export const PANEL_WIDTH = 400;
/** With more dots in the air, nobody can tell whose label is whose. */
const LABELS_MAX = 8;
/** The room for one letter of a label, in pixels. */
const LETTER = { width: 5.8, height: 12 };
/** The distance between the middle of a node and a dot that leaves or reaches it, in pixels. */
const NODE_RADIUS = 38;
/** A lost message gets this share of the way. */
const LOST_AT = 0.6;
/** The offsets from its dot that a label tries, the nearest first. */
const LABEL_OFFSETS = [0, 0.5, -0.5, 1, -1, 1.3, -1.3]
  .flatMap((across) => [-13, 13, 0, -25, 25].map((down) => ({ across, down })))
  .sort((one, other) => offsetCost(one) - offsetCost(other));

/** @param {{ across: number, down: number }} offset in half widths of the label, and in pixels */
function offsetCost({ across, down }) {
  return Math.abs(across) * 12 + Math.abs(down);
}

/** @param {Box} one @param {Box} other */
function intersect(one, other) {
  return (
    one.x < other.x + other.width &&
    other.x < one.x + one.width &&
    one.y < other.y + other.height &&
    other.y < one.y + one.height
  );
}

/**
 * @param {import("./player.js").Animation} animation
 * @param {{ ms: number, ns: number }} now the time of the animation and of the run
 * @param {Box[]} obstacles the nodes and texts of the cluster
 */
export function drawDots(animation, now, obstacles) {
  const flying = animation.flights.filter(({ ms }) => ms[0] <= now.ms && now.ms < ms[1]);
  const dots = flying.map((flight) => ({ flight, ...dotOf(animation, flight, now) }));
  const taken = [...obstacles, ...dots.map(({ x, y }) => boxAround(x, y, 16, 13))];
  const isFree = (/** @type {Box} */ box) =>
    box.x >= 0 &&
    box.x + box.width <= PANEL_WIDTH &&
    box.y >= 0 &&
    box.y + box.height <= animation.panels[0].height &&
    !taken.some((other) => intersect(box, other));
  return dots.map(({ flight, x, y, degrees, kind }) => {
    const transform = `translate(${x} ${y}) rotate(${degrees})`;
    const dot = draw(
      "g",
      { class: `packet ${kind}`, "data-event": flight.event },
      draw("circle", { class: "reach", cx: x, cy: y, r: 10 }),
      draw("circle", { cx: x, cy: y, r: 4 }),
      draw("path", { d: "M2 -3.5L10 0L2 3.5z", transform }),
    );
    const width = flight.label.length * LETTER.width;
    const box = (dots.length <= LABELS_MAX ? LABEL_OFFSETS : [])
      .map(({ across, down }) =>
        boxAround(x + (across * width) / 2, y + down, width, LETTER.height),
      )
      .find(isFree);
    if (box) {
      taken.push(box);
      dot.append(draw("text", { x: box.x + width / 2, y: box.y + 9.5 }, flight.label));
    }
    return dot;
  });
}

/** @param {number} x @param {number} y @param {number} width @param {number} height */
function boxAround(x, y, width, height) {
  return { x: x - width / 2, y: y - height / 2, width, height };
}

/**
 * @param {import("./player.js").Animation} animation
 * @param {Flight} flight
 * @param {{ ms: number, ns: number }} now
 */
function dotOf({ places }, { from, to, ms, ns, "is-lost": isLost }, now) {
  const [sender, receiver] = [places[from], places[to]];
  const done = ns ? (now.ns - ns[0]) / (ns[1] - ns[0]) : (now.ms - ms[0]) / (ms[1] - ms[0]);
  const [dx, dy] = [receiver.x - sender.x, receiver.y - sender.y];
  const edge = Math.min(0.4, NODE_RADIUS / Math.hypot(dx, dy));
  const share = edge + (1 - 2 * edge) * Math.min(isLost ? LOST_AT : 1, done);
  const kind = sender["is-node"] && receiver["is-node"] ? "" : "of-client";
  return {
    x: sender.x + dx * share,
    y: sender.y + dy * share,
    degrees: (Math.atan2(dy, dx) * 180) / Math.PI,
    kind: isLost && done > LOST_AT ? "is-lost" : kind,
  };
}
