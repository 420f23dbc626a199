// The details of the current event: its fields, its causes and effects, and the claims of all nodes
// up to then.

import { make, moment, sentence } from "./dom.js";
import { said } from "./data.js";
import { claimsTable } from "./claims.js";
import { stateView } from "./state.js";

/** @typedef {import("./data.js").Known} Known */
/** @typedef {import("./layout.js").View} View */

/** Fields that the heading already shows. */
const IN_HEADING = new Set(
  "event at-ns cause on kind text subject clause detail rank late".split(" "),
);
const LINKS_MAX = 8;

/**
 * @param {Known} known
 * @param {View} view
 * @param {import("./picture.js").Actions} actions
 * @param {import("./main.js").Hooks} hooks
 */
export function details(known, view, actions, hooks) {
  const { events, violation } = known;
  const event = events[view.at];
  if (!event) return make("div", {}, make("p", {}, "Nothing happened."));
  const isViolation = view.at === violation;
  const about = isViolation ? known.scene.checker : `event ${event.event}`;
  // The title of the page and the picture say what is violated.
  const title = isViolation
    ? ["The violation"]
    : [make("b", {}, event.subject ?? event.on ?? ""), ` ${event.clause}`];
  const element = make(
    "div",
    {},
    make("p", { class: "when" }, `${moment(event["at-ns"], 6)} s · ${about}`),
    make("h3", {}, ...title),
  );
  const buttons = isViolation ? [] : (hooks.onEvent?.(event) ?? []);
  if (buttons.length > 0) {
    element.append(
      make(
        "p",
        { class: "actions" },
        ...buttons.map(({ label, act }) => make("button", { click: act }, label)),
      ),
    );
  }
  element.append(
    ...links(known, isViolation ? "Follows from" : "Caused by", known.causes(view.at), actions),
  );
  element.append(...links(known, "Led to", known.effects[view.at], actions));
  const dirty = known.unsynced.find(
    (it) => it.on === event.on && it.from < view.at && view.at <= it.to,
  );
  if (dirty && dirty.to > view.at) {
    element.append(
      ...links(
        known,
        `${event.on} has written to its disk and not synced it since.`,
        [dirty.from],
        actions,
      ),
    );
  } else if (dirty?.lost) {
    const since = Array.from({ length: dirty.to - dirty.from }, (_, offset) => dirty.from + offset);
    const claims = since.filter(
      (it) => events[it].on === event.on && events[it].claim && events[it].claim !== "role",
    );
    element.append(...links(known, "Claimed since its last sync", claims, actions));
  }
  const fields = Object.entries(event).filter(([name]) => !IN_HEADING.has(name));
  if (fields.length > 0) {
    const plain = (/** @type {unknown} */ value) =>
      typeof value === "object" ? JSON.stringify(value) : String(value);
    element.append(
      make(
        "dl",
        {},
        ...fields.flatMap(([name, value]) => [make("dt", {}, name), make("dd", {}, plain(value))]),
      ),
    );
  }
  const more = known.detail(view.at);
  if (more && (event.kind === "sent" || event.kind === "delivered"))
    element.append(make("pre", {}, more));
  else if (more && event.kind !== "disk") element.append(make("p", {}, sentence(more)));
  const dump = isViolation ? known.run.violations.find(({ state }) => state)?.state : undefined;
  if (dump) element.append(make("pre", {}, dump.join("\n")));
  element.append(...stateView(known, view, actions));
  element.append(
    make("h4", {}, `What nodes claim at ${moment(event["at-ns"])} s`),
    claimsTable(known, view, actions.node),
  );
  return element;
}

/**
 * @param {Known} known
 * @param {string} title
 * @param {number[]} places
 * @param {import("./picture.js").Actions} actions
 */
function links(known, title, places, actions) {
  if (places.length === 0) return [];
  const items = places.slice(0, LINKS_MAX).map((index) => {
    const event = known.events[index];
    return make(
      "li",
      {},
      make("button", { class: "link", click: () => actions.select(index) }, said(event)),
      make("small", {}, ` ${moment(event["at-ns"], 4)}`),
    );
  });
  if (places.length > LINKS_MAX)
    items.push(make("li", {}, `and ${places.length - LINKS_MAX} more`));
  return [make("h4", {}, title), make("ul", { class: "links" }, ...items)];
}
