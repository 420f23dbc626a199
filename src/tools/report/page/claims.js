// The state of each node at a moment, from its claims up to then. When a node stops, its state is
// cleared.

import { make } from "./dom.js";

/** @typedef {import("./data.js").Known} Known */
/**
 * @typedef {{ on: string, role: string, generation?: number, end?: number, durable?: number,
 *   commit?: number, applied?: number, others: Map<string, string>, isDown: boolean }} Knowledge
 */

/** The columns of the table. @type {[keyof Knowledge, string, string][]} */
const COLUMNS = [
  ["generation", "gen.", "generation (term in Raft)"],
  ["end", "log", "the last index of its log"],
  ["durable", "synced", "the last index that it knows to be on its disk"],
  ["commit", "comm.", "the last index that it knows to be committed"],
  ["applied", "appl.", "the last index that it applied"],
];

/**
 * @param {Known} known
 * @param {number} at
 * @returns {Map<string, Knowledge>} by node, and by group if the node belongs to several
 */
export function claimed({ events, lanes }, at) {
  /** @type {Map<string, Knowledge>} */
  const all = new Map();
  /** @param {string} on @returns {Knowledge} */
  const nothing = (on) => ({ on, role: "", others: new Map(), isDown: false });
  for (const event of events.slice(0, at + 1)) {
    const { on, kind, group, "knows-of": whom } = event;
    if (on === undefined || !lanes.has(on)) continue;
    if (kind === "stopped") for (const [name, node] of all) if (node.on === on) all.delete(name);
    if (kind === "stopped" || kind === "started")
      all.set(on, { ...nothing(on), isDown: kind === "stopped" });
    if (kind !== "claim" && !whom) continue;
    const name = group ? `${on} group ${group}` : on;
    const node = all.get(name) ?? nothing(on);
    all.set(name, node);
    if (whom) node.others.set(`of ${whom}`, `of ${whom}: ${event.clause}`);
    else learn(node, event);
  }
  return all;
}

/** @param {Knowledge} node @param {import("./data.js").Event} event */
function learn(node, event) {
  const { claim = "", index = 0 } = event;
  switch (claim) {
    case "role":
      Object.assign(node, { role: event.role, generation: event.generation });
      break;
    case "append":
      node.end = index;
      break;
    case "truncate":
      node.end = index - 1;
      break;
    case "snapshot":
      node.end = Math.max(index, node.end ?? 0);
      break;
    case "durable":
      node.durable = index;
      break;
    case "commit":
      node.commit = index;
      break;
    case "apply":
      node.applied = index;
      break;
    case "recovered":
      Object.assign(node, { end: index, applied: event.applied });
      break;
    default:
  }
  // Deleting the old claim first puts the new one at the end of the map.
  const topic = event.protocol ?? `${claim} ${event.name}`;
  node.others.delete(topic);
  // The notes about what a node knows say more than the digest in `holds`.
  if (claim !== "holds" && claim !== "recovering") node.others.set(topic, event.clause);
}

/**
 * A table of the visible nodes at the current event. The selected node also shows all its claims.
 * @param {Known} known
 * @param {import("./layout.js").View} view
 * @param {(name: string) => void} choose
 */
export function claimsTable(known, view, choose) {
  const all = [...claimed(known, view.at)]
    .filter(([, { on }]) => !view.off.has(`lane ${on}`))
    .sort(([one], [other]) => one.localeCompare(other, "en", { numeric: true }));
  const columns = COLUMNS.filter(([key]) => all.some(([, node]) => node[key] !== undefined));
  const head = make(
    "tr",
    {},
    make("th", { scope: "col" }, "node"),
    ...columns.map(([, name, about]) =>
      make("th", { scope: "col" }, make("abbr", { title: about }, name)),
    ),
  );
  const rows = all.flatMap(([name, node]) => {
    const isChosen = node.on === view.node;
    const button = make(
      "button",
      { class: "link", "aria-expanded": String(isChosen), click: () => choose(node.on) },
      name,
    );
    const role = node.isDown
      ? "down"
      : columns.length > 0
        ? node.role
        : ([...node.others.values()].at(-1) ?? "");
    const cells = columns.map(([key]) => make("td", {}, String(node[key] ?? "")));
    const row = make(
      "tr",
      { class: isChosen ? "chosen" : "" },
      make("th", { scope: "row" }, button, " ", make("small", {}, role)),
      ...cells,
    );
    if (!isChosen) return [row];
    const facts = [...node.others.values()].map((text) => make("li", {}, text));
    const more =
      facts.length > 0
        ? make("ul", {}, ...facts)
        : make("p", {}, node.isDown ? "It is down." : "It has claimed nothing yet.");
    return [
      row,
      make("tr", { class: "chosen" }, make("td", { colspan: columns.length + 1 }, more)),
    ];
  });
  return make("table", { class: "claims" }, make("thead", {}, head), make("tbody", {}, ...rows));
}
