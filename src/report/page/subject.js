// The data of additional pictures of two compared runs: the spread of a change, the files of a node, the order of operations,
// and their latency.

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
  const own = failed.events.findLast(
    ({ on, "knows-of": from, text }) => from !== undefined && on === from && failed.violation.includes(`(${text})`),
  );
  if (!own?.text || !own.on) return undefined;
  const { on: from, text } = own;
  const known = runs.map(({ scene }) =>
    scene.lanes
      .filter(({ group }) => !group)
      .map(({ name }) => {
        const heard = scene.events.find((event) => event.on === name && event["knows-of"] === from && event.text === text);
        return { node: name, at: heard ? heard["at-ns"] : null };
      }),
  );
  return { text, from, runs: known };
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
 * @typedef {{ text: string, at: number, stamp: string }} Stamped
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
  const cause = first.find((one) => second.some((it) => it.event === one.event && it.at === one.at && it.stamp !== one.stamp));
  if (cause) candidates.push({ of: "timestamps", runs: runs.map(({ scene }) => order(timestamps(scene, cause.at))) });
  return candidates.find(differsIfFailed);
}

/**
 * Compares two stamps of the trace: a wall time, which may be negative, a plus sign, and a counter.
 * @param {string} one
 * @param {string} other
 */
function compareStamps(one, other) {
  const [[wall, counter], [otherWall, otherCounter]] = [one, other].map((stamp) => stamp.split("+").map(BigInt));
  return Number(wall - otherWall || counter - otherCounter);
}

/**
 * The timestamps that nodes have issued until this time.
 * @param {import("./data.js").Scene} scene
 * @param {number} end
 */
function timestamps(scene, end) {
  return scene.events.flatMap(({ event, stamp, on, text, "at-ns": at }) =>
    stamp !== undefined && at <= end ? [{ text: `${on}: ${text?.replace("issues timestamp ", "")}`, event, at, stamp }] : [],
  );
}

/**
 * The successful operations before the violation whose timestamps are known.
 * @param {import("./data.js").Scene} scene
 * @returns {Stamped[]}
 */
function stampedOperations(scene) {
  const issued = timestamps(scene, scene["focus-ns"]);
  /** @param {number} at */
  const during = (at) => scene.operations.filter((it) => it["from-ns"] <= at && it["to-ns"] >= at);
  return scene.operations
    .filter((it) => it["to-ns"] <= scene["focus-ns"] && it.outcome === "ok")
    .flatMap((operation) => {
      // A timestamp that was issued during several operations may belong to any of them.
      const own = issued.findLast(({ at }) => during(at).length === 1 && during(at)[0] === operation);
      return own ? [{ text: operation.asked, at: operation["from-ns"], stamp: own.stamp }] : [];
    });
}
