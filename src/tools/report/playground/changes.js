// A visitor's edits, as `--set` options. elara itself makes the change and writes the scenario
// back, so that a change is checked as strictly as a file, and nothing here has to know the format
// but for the fields that it changes.

/** @typedef {import("../page/data.js").Event} Event */
/** @typedef {import("../page/inspector.js").Action} Action */
/**
 * @typedef {{ from: string, to: string, number: number, lost?: boolean, damaged?: boolean, delay?:
 *   string, duplicate?: string }} Message
 */
/**
 * @typedef {{ at: string, upon?: unknown, for?: string, restart?: unknown, draws?: number, yields?:
 *   boolean }} Fault
 */

/**
 * A scenario, as elara writes it: with everything that has a default spelled out.
 *
 * @typedef {{ about: string, system: { kind: string }, without: string[], faults: Fault[], nemesis:
 *   unknown[] | string, network: { messages?: Message[] }, ablations: { off: string[] }[],
 *   failure?: object, lesson?: { with?: unknown[], without?: unknown[] } }} Scenario
 */

/** @param {string} path @param {unknown} value */
const set = (path, value) => [`${path}=${JSON.stringify(value)}`];

/** @param {Scenario} scenario @param {string} pattern */
export function switched({ without }, pattern) {
  return set(
    "without",
    without.includes(pattern) ? without.filter((name) => name !== pattern) : [...without, pattern],
  );
}

/**
 * The edits offered for an event, each with its label and its `--set` options or its action.
 *
 * @param {Scenario} scenario
 * @param {Event} event
 * @param {string[]} nodes
 * @returns {{ label: string, set?: string[], action?: Action }[]}
 */
export function changesAt(scenario, event, nodes) {
  const changes = [];
  const [sender, receiver] = ends(event);
  if (sender && receiver) {
    const [from, to] = [party(sender, nodes), party(receiver, nodes)];
    const { number } = event;
    const others =
      scenario.network.messages?.filter(
        (one) => one.from !== from || one.to !== to || one.number !== number,
      ) ?? [];
    const fate = (/** @type {object} */ what) =>
      set("network.messages", [...others, { from, to, number, ...what }]);
    if (event.kind !== "lost")
      changes.push({ label: "Lose this message", set: fate({ lost: true }) });
    changes.push({ label: "Deliver it a second late", set: fate({ delay: "1s" }) });
    if (nodes.includes(from) && nodes.includes(to)) {
      const action = { cut: [[from], [to]] };
      changes.push({ label: `Cut the link ${from} – ${to} from here on`, action });
    }
  }
  if (event.on && nodes.includes(event.on)) {
    changes.push({ label: `Crash ${event.on} here`, action: { crash: event.on } });
  }
  return changes;
}

/** Sender and receiver, if the event is about a message. @param {Event} event */
function ends({ kind, on, from, to }) {
  if (kind === "sent") return [from, to];
  if (kind === "delivered") return [from, on];
  return kind === "lost" || kind === "held" ? [on, to] : [];
}

/**
 * Scenarios call a client "client 3"; pictures have no room for that.
 * @param {string} name
 * @param {string[]} nodes
 */
const party = (name, nodes) => (nodes.includes(name) ? name : name.replace(/^c/, "client "));

/**
 * Everything that goes wrong in a scenario, in words, with the options that leave it out.
 *
 * @param {Scenario} scenario
 * @returns {{ text: string, omit: string[] }[]}
 */
export function troubles({ faults, nemesis, network: { messages = [] } }) {
  return [
    ...faults.map((fault) => ({
      text: faultText(fault),
      omit: set(
        "faults",
        faults.filter((other) => other !== fault),
      ),
    })),
    ...messages.map((message) => ({
      text: `message ${message.number} from ${message.from} to ${message.to}: ${fateText(message)}`,
      omit: set(
        "network.messages",
        messages.filter((other) => other !== message),
      ),
    })),
    ...(nemesis.length > 0 ? [{ text: "more, at random times", omit: set("nemesis", []) }] : []),
  ];
}

/** What happens comes first among the other keys of a fault. @param {Fault} fault */
function faultText({ at, upon, for: span, restart, draws: _draws, yields: _yields, ...rest }) {
  const [kind, value] = Object.entries(rest)[0] ?? ["restart", restart];
  const when = upon ? `${inSeconds(at)}, upon ${plain(upon)}` : inSeconds(at);
  return `${when}: ${kind} ${plain(value)}${span ? ` for ${inSeconds(span)}` : ""}`;
}

/** @param {Message} message */
function fateText({ lost, damaged, delay, duplicate }) {
  if (lost) return "lost";
  return [
    damaged && "damaged",
    delay && `arrives after ${inSeconds(delay)}`,
    duplicate && "arrives twice",
  ]
    .filter(Boolean)
    .join(", ");
}

/** Nanoseconds and milliseconds by the thousand are for machines. @param {string} time */
function inSeconds(time) {
  const [, digits, unit] = /^(\d{4,})(ns|us|ms)$/.exec(time) ?? [];
  const second = { ns: 1e9, us: 1e6, ms: 1e3 }[unit];
  return second ? `${Number((Number(digits) / second).toPrecision(4))}s` : time;
}

/** JSON without its punctuation. @param {unknown} value @returns {string} */
function plain(value) {
  if (Array.isArray(value))
    return value.map((part) => [part].flat().map(plain).join(" ")).join(" | ");
  if (value === null || typeof value !== "object") return String(value);
  return Object.entries(value)
    .map(([key, inner]) => `${key} ${plain(inner)}`)
    .join(", ");
}

/** The keys of a scenario that cannot make a caption of its lesson false. */
const HARMLESS = ["name", "about", "expect", "lesson"];

/** The steps of a scenario's lesson as text; empty if it has none. @param {Scenario} scenario */
export function captionsOf({ lesson }) {
  const steps = [...(lesson?.with ?? []), ...(lesson?.without ?? [])];
  return steps.length > 0 ? JSON.stringify(steps) : "";
}

/**
 * The keys in which two scenarios differ, and which may change their runs.
 * @param {Record<string, unknown>} one
 * @param {Record<string, unknown>} other
 */
export function changedKeys(one, other) {
  return Object.keys({ ...one, ...other }).filter(
    (key) => !HARMLESS.includes(key) && JSON.stringify(one[key]) !== JSON.stringify(other[key]),
  );
}
