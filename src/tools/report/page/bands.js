// Bands: roles, absences and operations on a lane, and faults beside the lanes. Each band extends
// from one event to another.

/** @typedef {import("./data.js").Known} Known */
/**
 * @typedef {{ lane: number, from: number, to: number, part?: [number, number] }} Band `part`: see
 *   `SceneRole`
 */

/** @param {Known} known */
export function bands({ events, scene, after }) {
  /** @template {import("./data.js").Span} T @param {T[]} spans */
  const inside = (spans) =>
    spans
      .map((it) => ({
        ...it,
        from: after(it["from-ns"]),
        to: after(it["to-ns"] < scene["length-ns"] ? it["to-ns"] : Infinity),
      }))
      .filter(({ from, to }) => from < to);
  const operations = scene.operations.map(
    ({ lane, outcome, harm, "from-ns": from, "to-ns": to }) => ({
      lane,
      from: after(from),
      to: outcome ? after(to + 1) - 1 : events.length,
      outcome: harm ? "harmed" : (outcome ?? "open"),
    }),
  );
  /** Where the last fault of each column ends. @type {number[]} */
  const ends = [];
  // Each fault is in the first column that is free.
  const faults = inside(scene.faults).map((fault) => {
    const free = ends.findIndex((end) => end <= fault.from);
    const lane = free < 0 ? ends.length : free;
    ends[lane] = fault.to;
    return { ...fault, lane };
  });
  return {
    roles: inside(scene.roles),
    absences: inside(scene.absences),
    operations: operations.filter(({ from, to }) => from < to),
    faults,
  };
}
