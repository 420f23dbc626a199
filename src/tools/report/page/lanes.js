// The lanes of the picture, and what lasts on them: roles, operations, absences, faults, and writes
// that are not synced yet.

import { draw } from "./dom.js";

/** @typedef {import("./bands.js").Band} Band */
/**
 * @typedef {{ first: number, last: number, y: (index: number) => number, height: number }} Frame
 */
/**
 * @typedef {object} Lanes
 * @property {import("./data.js").Known} known
 * @property {import("./layout.js").View} view
 * @property {ReturnType<typeof import("./bands.js").bands>} lasting
 * @property {{ time: number, room: number, order: Map<number, number> }} shape
 * @property {(name: string | undefined) => number | undefined} across
 */

export const FAULT = 7;
export const FAULTS_MAX = 3;

/** @param {Frame} frame @param {Lanes} lanes */
export function drawBands({ first, last, y, height }, lanes) {
  const { view, lasting, shape, across } = lanes;
  /** @template {Band} T @param {T[]} all */
  const inView = (all) => all.filter((band) => band.from <= last && band.to >= first);
  const lines = [...shape.order.values()].map((x) =>
    draw("line", { class: "lane", x1: x, x2: x, y1: 0, y2: height }),
  );
  const chosen = across(view.node);
  if (chosen !== undefined) {
    const width = shape.room - 1;
    lines.unshift(
      /** @type {any} */ (
        draw("rect", { class: "chosen", x: chosen - width / 2, y: 0, width, height })
      ),
    );
  }
  /** @param {Band} band */
  const middle = ({ lane, part: [part, count] = [0, 1] }) => {
    const x = shape.order.get(lane);
    return x === undefined
      ? undefined
      : x + (part - (count - 1) / 2) * (Math.min(shape.room, 19) / count);
  };
  /** @param {Band} band @param {number} width @param {string} name */
  const bar = (band, width, name) => {
    const x = middle(band);
    if (x === undefined) return [];
    const [from, to] = [y(band.from), y(band.to)];
    return [
      draw("rect", {
        class: name,
        x: x - width / 2,
        y: from,
        width,
        height: Math.max(1, to - from),
        rx: 2,
      }),
    ];
  };
  const roles = inView(lasting.roles).flatMap((band) => {
    const isWide = band.role === "leader" || band.role === "candidate";
    const width = Math.min(shape.room - 4, isWide ? 15 : 5) / band.part[1];
    const found = bar(band, width, `role ${band.role} generation-${band.colour}`);
    const [x, from, to] = [middle(band), Math.max(2, y(band.from)), y(band.to)];
    const hasNumber =
      band.group === undefined ? isWide && band.generation > 0 : band.role === "leader";
    if (x !== undefined && to - from > 18 && hasNumber) {
      // The band of one of several groups is too narrow for a number, so its group is written
      // beside the lane.
      const beside = {
        x: (shape.order.get(band.lane) ?? x) + 18,
        y: from + 12 * (band.part[0] + 1),
      };
      const number =
        band.group === undefined
          ? draw("text", { class: `number ${band.role}`, x, y: from + 12 }, String(band.generation))
          : draw("text", { class: "number group", ...beside }, `g${band.group}`);
      found.push(/** @type {any} */ (number));
    }
    return found;
  });
  const absences = inView(lasting.absences).flatMap((band) =>
    bar(band, Math.min(shape.room - 4, 15), band["is-pause"] ? "absence paused" : "absence"),
  );
  const operations = inView(lasting.operations)
    .filter((band) => y(band.to) - y(band.from) > 1)
    .flatMap((band) => bar(band, Math.min(shape.room - 4, 11), `operation ${band.outcome}`));
  const faults = inView(lasting.faults)
    .filter((fault) => fault.lane < FAULTS_MAX)
    .map((fault) => {
      const [from, to] = [y(fault.from), y(fault.to)];
      const x = shape.time + fault.lane * FAULT;
      const title = draw("title", {}, fault.kind);
      return draw(
        "rect",
        { class: "fault", x, y: from, width: FAULT - 2, height: Math.max(2, to - from) },
        title,
      );
    });
  return [
    ...lines,
    ...roles,
    ...operations,
    ...absences,
    ...faults,
    ...drawUnsynced({ first, last, y, height }, lanes),
  ];
}

/** @param {Frame} frame @param {Lanes} lanes */
function drawUnsynced({ first, last, y }, { known, view, shape, across }) {
  if (view.off.has("group disks")) return [];
  const spans = known.unsynced.filter((it) => it.from <= last && it.to >= first);
  return spans.flatMap((it) => {
    const x = (across(it.on) ?? NaN) + Math.min(12, shape.room / 2 - 1);
    const [from, to] = [y(it.from), y(it.to)];
    if (Number.isNaN(x) || to - from < 3) return [];
    const end = it.lost ? `m-3,-3l6,6m0,-6l-6,6` : `m-2,0h4`;
    return [
      draw("path", { class: it.lost ? "unsynced gone" : "unsynced", d: `M${x},${from}V${to}` }),
      draw("path", {
        class: it.lost ? "unsynced-end gone" : "unsynced-end",
        d: `M${x},${to}${end}`,
      }),
    ];
  });
}
