// The state of a node after the current event, with the fields that the event has changed.

import { make } from "./dom.js";

/**
 * Whether the states at this time were left out.
 * @param {number[][]} gaps
 * @param {number} ns
 */
export const isInGap = (gaps, ns) => gaps.some(([start, end]) => start <= ns && ns < end);

/**
 * The fields of a node after an event, and the earlier values of those that have changed.
 * @param {import("./data.js").StateChange[]} changes those of the node
 * @param {number} event
 * @param {number} [since] only changes after this event count
 */
export function fieldsAfter(changes, event, since = event - 1) {
  /** @type {Map<string, string | null>} */
  const values = new Map();
  /** @type {Map<string, string | null>} */
  const earlier = new Map();
  for (const change of changes.filter((it) => it.event <= event)) {
    for (const [path, value] of change.fields) {
      if (change.event > since && !earlier.has(path)) earlier.set(path, values.get(path) ?? null);
      values.set(path, value);
    }
  }
  for (const [path, value] of earlier) if (values.get(path) === value) earlier.delete(path);
  // Fields keep the order of their declaration, and new items go to their collections.
  const top = (/** @type {string} */ path) => path.split(/[.[]/)[0];
  const tops = [...new Set([...values.keys()].map(top))];
  const { compare } = new Intl.Collator("en", { numeric: true });
  const rows = [...values].filter(([path, value]) => value !== null || earlier.has(path));
  rows.sort(
    ([one], [other]) => tops.indexOf(top(one)) - tops.indexOf(top(other)) || compare(one, other),
  );
  return { rows, earlier };
}

/** @param {ReturnType<typeof fieldsAfter>} fields */
export function fieldTable({ rows, earlier }) {
  /** @param {[string, string | null]} field */
  const row = ([path, value]) => {
    const text = value === "" ? "–" : (value ?? "");
    const change = [make("del", {}, earlier.get(path) ?? ""), " ", make("ins", {}, text)];
    const content = earlier.has(path) ? change : [text];
    return make("tr", {}, make("th", {}, path), make("td", {}, ...content));
  };
  return make("table", { class: "fields" }, ...rows.map(row));
}

/**
 * The node at which an event happened. For an event of a client, it is the node that caused it, and
 * for the violation that of the operation which it names.
 * @param {import("./data.js").Known} known
 * @param {number} index
 * @param {string[]} nodes
 */
function nodeOf({ scene, events, places, violation, causes }, index, nodes) {
  const named = scene.operations.find(({ proves }) => proves === "named");
  let at = index === violation ? (places.get(named?.events.at(-1) ?? -1) ?? index - 1) : index;
  while (at !== undefined && !nodes.includes(events[at].on ?? "")) [at] = causes(at);
  return events[at]?.on;
}

/**
 * @param {import("./data.js").Known} known
 * @param {import("./layout.js").View} view
 * @param {import("./picture.js").Actions} actions
 */
export function stateView(known, view, actions) {
  const { scene, events, lanes, violation } = known;
  const { states } = scene;
  const event = events[view.at === violation ? view.at - 1 : view.at];
  if (!states || !event) return [];
  if (event.event < states[0].event || isInGap(scene["state-gaps-ns"], event["at-ns"])) {
    const click = () => actions.missing(event["at-ns"]);
    return [
      make(
        "p",
        {},
        make("button", { class: "link", click }, "The state at this moment is left out"),
      ),
    ];
  }
  const nodes = scene.lanes.filter(({ group }) => !group).map(({ name }) => name);
  const latest = nodes[states.findLast((it) => it.event <= event.event)?.lane ?? 0];
  const node = nodes.includes(view.node) ? view.node : (nodeOf(known, view.at, nodes) ?? latest);
  const own = states.filter(({ lane }) => lane === lanes.get(node));
  const fields = fieldsAfter(own, event.event);
  /** @param {string} name */
  const button = (name) =>
    make(
      "button",
      { "aria-pressed": String(name === node), click: () => actions.node(name) },
      name,
    );
  return [
    make("h4", {}, `The state of ${node}`),
    make("p", { class: "nodes" }, ...nodes.map(button)),
    fields.rows.length > 0 ? fieldTable(fields) : make("p", {}, "It is down, or shows no state."),
  ];
}
