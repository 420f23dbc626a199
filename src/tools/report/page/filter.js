// The filter: which nodes, kinds of events and types of messages the picture shows.

import { grouped, make } from "./dom.js";
import { groupOf } from "./data.js";

/** At first, the picture shows at most this many nodes. */
const LANES = 10;

/**
 * The lanes that are hidden at first, if there are many: those without an event that led to the
 * focus, and clients before nodes.
 * @param {import("./data.js").Known} known
 * @param {Set<number>} past
 */
export function offAtFirst({ scene, events, ranks }, past) {
  const relevant = events.filter((_, index) => ranks[index] === 3 || past.has(index));
  const involved = new Set(relevant.flatMap((event) => [event.on, event.from, event.to]));
  const nodes = scene.lanes.filter(({ group }) => !group).length;
  /** @param {import("./data.js").Scene["lanes"][number]} lane */
  const weight = ({ name, group }) =>
    (involved.has(name) ? 2 : 0) + (group ? 0 : nodes > LANES ? 1 : 3);
  const sorted = scene.lanes.toSorted((one, other) => weight(other) - weight(one));
  return new Set(
    sorted
      .slice(nodes > LANES ? LANES : Math.max(LANES, nodes + 2))
      .map(({ name }) => `lane ${name}`),
  );
}

/**
 * @param {import("./data.js").Known} known
 * @param {Set<string>} off
 * @param {() => void} changed
 */
export function filter({ scene, events }, off, changed) {
  /** @param {(string | undefined)[]} names */
  const counts = (names) => {
    /** @type {Map<string, number>} */
    const found = new Map();
    for (const name of names) if (name !== undefined) found.set(name, (found.get(name) ?? 0) + 1);
    return found;
  };
  const perLane = counts(events.map((event) => event.on));
  const sets = [
    {
      kind: "lane",
      title: "Nodes and clients",
      names: new Map(scene.lanes.map(({ name }) => [name, perLane.get(name) ?? 0])),
    },
    {
      kind: "group",
      title: "Events",
      names: counts(events.filter((event) => event.kind !== "violation").map(groupOf)),
    },
    {
      kind: "message",
      title: "Messages",
      names: counts(events.filter((event) => event.kind === "sent").map((event) => event.message)),
    },
  ];
  const fields = sets
    .filter(({ names }) => names.size > 0)
    .map(({ kind, title, names }) => {
      const boxes = [...names].map(([name, count]) => {
        const key = `${kind} ${name}`;
        const box = make("input", {
          type: "checkbox",
          checked: !off.has(key),
          change: () => {
            if (box.checked) off.delete(key);
            else off.add(key);
            changed();
          },
        });
        return { box, key, label: make("label", {}, box, name, make("small", {}, grouped(count))) };
      });
      /** @param {boolean} isOn */
      const all = (isOn) => () => {
        for (const { box, key } of boxes) {
          box.checked = isOn;
          if (isOn) off.delete(key);
          else off.add(key);
        }
        changed();
      };
      const buttons = make(
        "p",
        {},
        make("button", { class: "link", click: all(true) }, "all"),
        " ",
        make("button", { class: "link", click: all(false) }, "none"),
      );
      return make(
        "fieldset",
        {},
        make("legend", {}, title),
        buttons,
        ...boxes.map(({ label }) => label),
      );
    });
  return make("div", { class: "filter", id: "filter", hidden: true }, ...fields);
}
