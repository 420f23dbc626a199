// The data of additional pictures of two compared runs: the spread of a change, the files of a node, the order of operations,
// and their latency.

import { firstWhere } from "./dom.js";

/** @typedef {{ scene: import("./data.js").Scene }} Run */
/** @typedef {{ news?: News, disk?: Disk, orders?: Orders, latency?: Latency[] }} Subject */

/** With more operations than this, the picture of the orders is hard to read. */
const ORDERED_MAX = 7;

/** @param {Run[]} runs @returns {Subject} */
export function subjectOf(runs) {
  const failed = runs.find(({ scene }) => scene.violation)?.scene;
  if (!failed) return {};
  const latency = failed.checker === "service-level" ? runs.map(latencyOf) : undefined;
  return { news: newsOf(runs, failed), disk: diskOf(runs, failed), orders: ordersOf(runs, failed), latency };
}

/**
 * @typedef {{ count: number, percentiles: [number, number][] }} Latency of the successful operations, in nanoseconds
 * @param {Run} run
 * @returns {Latency}
 */
function latencyOf({ scene }) {
  const all = scene.operations.filter((it) => it.outcome === "ok").map((it) => it["to-ns"] - it["from-ns"]);
  all.sort((one, other) => one - other);
  return { count: all.length, percentiles: [50, 90, 99].map((it) => [it, all[Math.floor((all.length * it) / 100)] ?? 0]) };
}

/**
 * The news is a change that some node never learned of in the failed run. The other run shows how it should have spread.
 *
 * @typedef {{ text: string, from: string, runs: { node: string, at: number | null }[][] }} News when each node first knew it;
 *   `null` if it never did
 * @param {Run[]} runs
 * @param {import("./data.js").Scene} failed
 * @returns {News | undefined}
 */
function newsOf(runs, failed) {
  const steps = new Set(failed.story.flatMap(({ events }) => events));
  const own = failed.events.findLast(({ event, on, "knows-of": from }) => steps.has(event) && from !== undefined && on === from);
  if (!own?.text || !own.on) return undefined;
  const { on: from, text } = own;
  const known = runs.map(({ scene }) => {
    const notes = scene.events.filter((event) => event["knows-of"] === from && event.text === text);
    const first = new Map(notes.reverse().map((event) => [event.on, event["at-ns"]]));
    return scene.lanes.filter(({ group }) => !group).map(({ name }) => ({ node: name, at: first.get(name) ?? null }));
  });
  const isMissed = known.some((nodes, side) => runs[side].scene === failed && nodes.some(({ at }) => at === null));
  return isMissed ? { text, from, runs: known } : undefined;
}

/**
 * The files of a node whose disk failed, or of the only node if it has lost or deleted a file.
 *
 * @typedef {{ node: string, runs: import("./data.js").Files[] }} Disk
 * @param {Run[]} runs
 * @param {import("./data.js").Scene} failed
 * @returns {Disk | undefined}
 */
function diskOf(runs, failed) {
  const nodes = failed.lanes.filter(({ group }) => !group).map(({ name }) => name);
  const steps = new Set(failed.story.flatMap(({ events }) => events));
  const error = failed.events.find(({ event, kind, error }) => kind === "disk" && error && steps.has(event));
  const hasLost = failed.disks.some(({ files, deleted }) => deleted > 0 || files.some(({ state }) => state === "lost"));
  const node = nodes.length === 1 && hasLost ? nodes[0] : error?.on;
  const files = runs.map(({ scene }) => scene.disks.find((disk) => scene.lanes[disk.lane].name === node));
  const [one, other] = files;
  return node && one && other ? { node, runs: [one, other] } : undefined;
}

/**
 * The order in real time and the order of timestamps, if they differ in the failed run only. The items are the operations of
 * clients if their timestamps are known, and otherwise the timestamps themselves.
 *
 * @typedef {{ text: string, at: number, stamp: import("./data.js").Stamp }} Stamped
 * @typedef {{ texts: string[], ranks: number[] }} Order the items in real time, each with its index in the order of timestamps
 * @typedef {{ of: "operations" | "timestamps", runs: Order[] }} Orders
 * @param {Run[]} runs
 * @param {import("./data.js").Scene} failed
 * @returns {Orders | undefined}
 */
function ordersOf(runs, failed) {
  /** @param {Stamped[]} items @returns {Order} */
  const order = (items) => {
    const byTime = items.sort((one, other) => one.at - other.at).slice(-ORDERED_MAX);
    const byStamp = [...byTime].sort((one, other) => compareStamps(one.stamp, other.stamp));
    return { texts: byTime.map(({ text }) => text), ranks: byTime.map((item) => byStamp.indexOf(item)) };
  };
  /** @param {Orders} orders */
  const differsIfFailed = (orders) =>
    orders.runs.every(({ ranks }, side) => ranks.some((rank, index) => rank !== index) === (runs[side].scene === failed));
  /** @type {Orders[]} */
  const candidates = [{ of: "operations", runs: runs.map(({ scene }) => order(stampedOperations(scene))) }];
  // Unrelated timestamps may be in any order. They explain a failure only if the same event has another timestamp in each run.
  const [first, second] = runs.map(({ scene }) => timestamps(scene, failed["focus-ns"]));
  const others = new Map(second.map(({ event, at, stamp }) => [`${event} ${at}`, stamp]));
  const cause = first.find(({ event, at, stamp }) => compareStamps(stamp, others.get(`${event} ${at}`) ?? stamp) !== 0);
  if (cause) candidates.push({ of: "timestamps", runs: runs.map(({ scene }) => order(timestamps(scene, cause.at))) });
  return candidates.find(differsIfFailed);
}

/** @param {Stamped["stamp"]} one @param {Stamped["stamp"]} other */
function compareStamps(one, other) {
  return Number(BigInt(one["wall-ns"]) - BigInt(other["wall-ns"]) || BigInt(one.counter) - BigInt(other.counter));
}

/**
 * The timestamps that nodes have issued until this time.
 * @param {import("./data.js").Scene} scene
 * @param {number} end
 */
function timestamps(scene, end) {
  return scene.events.flatMap(({ event, stamp, on, "at-ns": at }) =>
    stamp !== undefined && at <= end ? [{ text: `${on}: ${stamp.text}`, event, at, stamp }] : [],
  );
}

/**
 * The successful operations before the violation whose timestamps are known.
 * @param {import("./data.js").Scene} scene
 * @returns {Stamped[]}
 */
function stampedOperations(scene) {
  const issued = timestamps(scene, scene["focus-ns"]);
  const { operations } = scene;
  const ends = Float64Array.from(operations, (it) => it["to-ns"]).sort();
  /** The number of operations that are in flight. @param {number} at */
  const during = (at) =>
    firstWhere(operations.length, (it) => operations[it]["from-ns"] > at) - firstWhere(ends.length, (it) => ends[it] >= at);
  // A timestamp that was issued during several operations may belong to any of them.
  const clear = issued.filter(({ at }) => during(at) === 1);
  return operations
    .filter((it) => it["to-ns"] <= scene["focus-ns"] && it.outcome === "ok")
    .flatMap(({ asked, "from-ns": from, "to-ns": to }) => {
      const own = clear[firstWhere(clear.length, (it) => clear[it].at > to) - 1];
      return own?.at >= from ? [{ text: asked, at: from, stamp: own.stamp }] : [];
    });
}
