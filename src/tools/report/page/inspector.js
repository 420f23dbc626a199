// The buttons on the cluster, and the box that shows the selected node or message. Each offers only
// the actions that are possible at the current moment.

import { make } from "./dom.js";
import { PANEL_WIDTH } from "./dots.js";
import { fieldTable, fieldsAfter, isInGap } from "./state.js";

/** @typedef {import("./player.js").Animation} Animation */
/** @typedef {import("./player.js").Spot} Spot */
/** @typedef {string | Record<string, unknown>} Action as in `src/tools/cli/playground/branch.rs` */
/** @typedef {{ node?: string, message?: number }} Selected a node's name, or a message's event */
/**
 * @typedef {object} Inspection
 * @property {Animation} animation
 * @property {number} ns the time of the run
 * @property {number} frame
 * @property {number} since the changes after this frame are highlighted
 * @property {Selected} selected
 * @property {(selected: Selected) => void} select
 * @property {(action: Action) => void} [act] missing if the run cannot be changed
 */

/** @template {import("./player.js").TimeSpan} T @param {T[]} spans @param {number} ns */
const activeAt = (spans, ns) => spans.filter((span) => span["from-ns"] <= ns && ns < span["to-ns"]);
/** @param {Animation} animation */
const nodesOf = (animation) => animation.places.filter((place) => place["is-node"]);
/** @param {Spot[][]} sides */
const namesOf = (sides) => sides.map((side) => side.map(({ name }) => name));

/** @param {Inspection} inspection @param {Spot} node */
function absenceOf({ animation, ns }, node) {
  return activeAt(animation.absences, ns).find(({ lane }) => lane === node.lane);
}

/**
 * For each link between two sides that an action can change, whether it is cut.
 * @param {Inspection} now
 * @param {Spot[][]} sides
 */
function linksCut({ animation, ns }, [one, other]) {
  const cut = activeAt(animation.cuts, ns).flatMap(({ links }) => links);
  /** @param {number[][]} links @param {Spot[]} pair */
  const has = (links, pair) => links.some((ends) => pair.every(({ lane }) => ends.includes(lane)));
  const pairs = one.flatMap((from) => other.map((to) => [from, to]));
  return pairs.filter((pair) => !has(animation["dead-links"], pair)).map((pair) => has(cut, pair));
}

/**
 * The nodes, the links within a region or between regions, and the plug.
 * @param {Inspection} now
 */
export function clusterButtons(now) {
  const { animation, selected, select, act } = now;
  const [nodes, height] = [nodesOf(animation), animation.panels[0].height];
  /** @param {number} x @param {number} y */
  const place = (x, y) => `left: ${(x / PANEL_WIDTH) * 100}%; top: ${(y / height) * 100}%`;
  /** @param {string} label @param {import("./dom.js").Attributes} attributes */
  const button = (label, attributes, text = "") =>
    make("button", { type: "button", title: label, "aria-label": label, ...attributes }, text);
  const buttons = nodes.map(({ name, x, y }) =>
    button(`Select ${name}`, {
      class: "target node",
      style: place(x, y),
      "aria-pressed": String(selected.node === name),
      click: () => select(selected.node === name ? {} : { node: name }),
    }),
  );
  if (!act) return buttons;

  /** @param {Spot[][]} sides @param {string[]} names @param {string} kind @param {string} style */
  const linkButton = (sides, names, kind, style) => {
    const links = linksCut(now, sides);
    if (links.length === 0) return [];
    const [verb, sign] = links.every(Boolean) ? ["Heal", "+"] : ["Cut", "✂"];
    const click = () => act({ [verb.toLowerCase()]: namesOf(sides) });
    const attributes = { class: `target ${kind}`, style, click };
    const text = kind === "regions" ? `${sign} ${verb}` : sign;
    return [button(`${verb} the link ${names.join(" – ")}`, attributes, text)];
  };
  const regions = [...new Set(nodes.flatMap(({ region }) => region ?? []))];
  if (regions.length === 2) {
    const sides = regions.map((name) => nodes.filter(({ region }) => region === name));
    // Under the links between the regions, where it hides no message.
    buttons.push(...linkButton(sides, regions, "regions", place(PANEL_WIDTH / 2, height - 22)));
  }
  const marks = animation["link-marks"];
  for (const mark of marks) {
    const ends = mark.ends.map((end) => nodes.filter(({ lane }) => lane === end));
    // A button is no wider than the distance to the next one, so that none covers another.
    const others = marks.filter((other) => other !== mark);
    const distances = others.map(({ x, y }) => Math.hypot(x - mark.x, y - mark.y));
    const room = Math.min(PANEL_WIDTH, ...distances);
    const style = `${place(mark.x, mark.y)}; max-width: ${(room / PANEL_WIDTH) * 100}%`;
    buttons.push(...linkButton(ends, namesOf(ends).flat(), "cut", style));
  }
  const disabled = nodes.every((node) => absenceOf(now, node)?.["is-pause"] === false);
  const plug = { class: "target plug", disabled, click: () => act("pull-plug") };
  return [...buttons, button("Pull the plug of all nodes", plug, "Pull the plug")];
}

/** The heading, the actions and the fields of the selection. @param {Inspection} now */
export function inspect(now) {
  const { animation, selected, select, act } = now;
  const node = nodesOf(animation).find(({ name }) => name === selected.node);
  const flight = animation.flights.find(({ event }) => event === selected.message);
  const view = node ? nodeView(now, node) : flight && messageView(now, flight);
  if (!view) return [[], [], []];
  const close = { type: "button", "aria-label": "Close", click: () => select({}) };
  const buttons = Object.entries(act ? view.actions : {}).map(([label, action]) =>
    make("button", { type: "button", click: () => act?.(action) }, label),
  );
  return [[make("b", {}, view.heading), make("button", close, "×")], buttons, [view.content]];
}

/** @param {Inspection} now @param {Spot} node */
function nodeView(now, node) {
  const [{ animation, ns }, { name }, absence] = [now, node, absenceOf(now, node)];
  const isDown = absence && !absence["is-pause"];
  const sides = [[node], nodesOf(animation).filter((other) => other !== node)];
  /** @type {Record<string, Action>} */
  const actions = isDown
    ? { Restart: { restart: name } }
    : {
        Crash: { crash: name },
        ...(absence ? { Resume: { resume: name } } : { Pause: { pause: name } }),
        "Cut power": { "power-off": name },
      };
  if (linksCut(now, sides).includes(false)) actions.Isolate = { cut: namesOf(sides) };
  if (linksCut(now, sides).includes(true)) actions.Reconnect = { heal: namesOf(sides) };
  Object.assign(actions, { "Send a read": { read: name }, "Send a write": { write: name } });

  const roles = activeAt(animation.roles, ns).filter(({ lane }) => lane === node.lane);
  const status = [...(absence ? ["paused"] : []), ...roles.map(({ text }) => text)].join("; ");
  const heading = `${name}: ${isDown ? `down (${absence.text})` : status || "running"}`;
  const changes = animation.states.filter(({ lane }) => lane === node.lane);
  const fields = fieldsAfter(changes, now.frame, now.since);
  // Many variables are of other roles, and empty.
  const used = fields.rows.filter(([path, value]) => value || fields.earlier.get(path));
  if (used.length > 0) fields.rows = used;
  const hasState =
    changes.some(({ event }) => event <= now.frame) && !isInGap(animation["state-gaps-ns"], ns);
  const content = isDown
    ? make("p", {}, "Its memory is gone. Only its disk is left.")
    : hasState
      ? fieldTable(fields)
      : make("p", {}, "No state is recorded for this moment.");
  return { heading, actions, content };
}

/** @param {Inspection} now @param {import("./player.js").Flight} flight */
function messageView({ animation, ns }, flight) {
  const [from, to] = [animation.places[flight.from].name, animation.places[flight.to].name];
  const [sent, ended] = flight["in-flight-ns"];
  const fate = flight["is-lost"] ? "lost" : "delivered";
  const status = ns < sent ? "not sent yet" : ns < ended ? "in flight" : fate;
  /** @type {Record<string, Action>} */
  const actions = {};
  if (sent <= ns && ns < ended) actions.Drop = { drop: { from, to, number: flight.number } };
  const content = fieldTable({ rows: flight.fields, earlier: new Map() });
  return { heading: `${flight.name} from ${from} to ${to}: ${status}`, actions, content };
}
