// Pictures of the data from `subject.js`, each for one of the two runs.

import { draw, make, moment, span } from "./dom.js";

/** @typedef {import("./subject.js").Subject} Subject */

/** The picture of the two orders: the height of a line, the width, and the horizontal ends of the links between the texts. */
const ORDERS = { line: 24, width: 460, from: 190, to: 270 };

/** @param {Subject} subject @param {number} side */
export function views({ news, disk, orders, latency }, side) {
  return [
    ...(news ? [spread(news, side)] : []),
    ...(disk ? [files(disk, side)] : []),
    ...(orders ? [crossings(orders, side)] : []),
    ...(latency ? [percentiles(latency, side)] : []),
  ];
}

/** @param {string} title @param {Element} content */
const view = (title, content) => make("div", { class: "view" }, make("p", {}, title), content);

/** @param {import("./subject.js").Latency[]} runs @param {number} side */
function percentiles(runs, side) {
  const longest = Math.max(1, ...runs.flatMap((run) => run.percentiles.map(([, took]) => took)));
  const rows = runs[side].percentiles.map(([percent, took]) =>
    make("li", {}, make("b", {}, `p${percent}`), make("i", { style: `width: ${(took / longest) * 100}%` }), span(took)),
  );
  const title = `The latency of ${runs[side].count.toLocaleString("en")} operations`;
  return view(title, make("ul", { class: "files latency" }, ...rows));
}

/**
 * Which nodes know the news, and since when.
 * @param {import("./subject.js").News} news
 * @param {number} side
 */
function spread({ text, from, runs }, side) {
  const times = runs.flat().flatMap(({ at }) => at ?? []);
  const first = Math.min(...times);
  const whole = Math.max(1, (Math.max(...times) - first) * 1.25);
  const rows = runs[side].map(({ node, at }) => {
    const left = at === null ? 100 : ((at - first) / whole) * 100;
    const since = at === null ? "never" : `${moment(at)} s`;
    return make("li", {}, make("b", {}, node), make("i", { style: `--from: ${left}%` }), make("time", {}, since));
  });
  return view(`Who knows what ${from} announced (${text}), and since when`, make("ul", { class: "news" }, ...rows));
}

/**
 * The files of a node. Each bar is as long as its file.
 * @param {import("./subject.js").Disk} disk
 * @param {number} side
 */
function files({ node, runs }, side) {
  const longest = Math.max(1, ...runs.flatMap((run) => run.files.map(({ bytes }) => bytes)));
  const { files, deleted } = runs[side];
  const rows = files.map(({ path, bytes, state }) => {
    const size = bytes < 1000 ? `${bytes} B` : `${Math.round(bytes / 1000)} kB`;
    return make(
      "li",
      {},
      // Many file names are numbers with leading zeros.
      make("code", { title: path }, path.replace(/0{4,}/, "…")),
      make("i", { class: state, style: `width: ${Math.max(1, (bytes / longest) * 100)}%` }),
      make("span", {}, state === "synced" ? size : state === "lost" ? `${size}, partly lost` : `${size}, not synced`),
    );
  });
  const more = deleted > 0 ? ` (it has deleted ${deleted} others)` : "";
  return view(`The files of ${node}${more}`, make("ul", { class: "files" }, ...rows));
}

/**
 * Operations or timestamps in the order of real time, linked to their positions in the order of timestamps.
 * @param {import("./subject.js").Orders} orders
 * @param {number} side
 */
function crossings({ of, runs }, side) {
  const { texts, ranks } = runs[side];
  const { line, width, from, to } = ORDERS;
  /** @param {number} index */
  const y = (index) => (index + 0.5) * line;
  /** @param {number} x @param {number} index @param {string} anchor @param {string} text */
  const word = (x, index, anchor, text) => draw("text", { x, y: y(index) + 4, "text-anchor": anchor }, text);
  const rows = texts.flatMap((text, it) => {
    const isCrossed = ranks.some((index, other) => (it - other) * (ranks[it] - index) < 0);
    const d = `M${from},${y(it + 1)}L${to},${y(ranks[it] + 1)}`;
    return [
      draw("path", { class: isCrossed ? "crossed" : "", d }),
      word(from - 8, it + 1, "end", text),
      word(to + 8, ranks[it] + 1, "start", text),
    ];
  });
  const heads = [word(from - 8, 0, "end", "in real time"), word(to + 8, 0, "start", "by timestamp")];
  const height = (texts.length + 1) * line;
  return view(`Two orders of ${of}`, draw("svg", { class: "orders", viewBox: `0 0 ${width} ${height}` }, ...heads, ...rows));
}
