// Events in plain words.

import { counted, span } from "./dom.js";

/** @typedef {import("./data.js").Known} Known */
/** @typedef {import("./data.js").Event} Event */

/** Why messages are lost. @type {Record<string, string>} */
const LOSSES = {
  loss: "lost",
  cut: "the link is cut",
  "cut-in-flight": "the link was cut on the way",
  "queue-full": "the link's queue is full",
  damaged: "damaged on the way",
  "receiver-down": "the receiver is down",
  "mailbox-full": "the receiver's buffer is full",
  aimed: "lost by a fault aimed at it",
};

/** Disk operations, in words. @type {Record<string, string>} */
const ACTIONS = {
  sync: "syncs a file",
  "sync-directory": "syncs a directory",
  write: "writes to disk",
  read: "reads from disk",
  open: "opens a file",
  directory: "lists a directory",
  "set-length": "sets the length of a file",
  rename: "renames a file",
  remove: "removes a file",
};

/** Fields that nearly every message has. They come last, because the end of a long text may be cut off. */
const USUAL = /^(generation|round|previous): /;
/** Fields with an empty value. */
const EMPTY = /: (\[\]|\{\}|None|index 0 of generation 0)$/;

/**
 * The content of a message, from its `Debug` output: its most specific fields first, and without the names of wrapper types.
 * @param {string} text
 */
export function brief(text) {
  const plain = text
    .replace(/\b[A-Z]\w*\((-?\d+)\)/g, "$1")
    .replace(/\bPosition \{ generation: (\d+), index: (\d+) \}/g, "index $2 of generation $1");
  // The end of a long text may be missing.
  const [, content] = /^(?:[A-Z]\w*\()?[A-Z]\w* \{ (.*?)(?: \}\)?)?$/.exec(plain) ?? [];
  if (content === undefined) return plain;
  // A field begins where no bracket is open.
  let depth = 0;
  const fields = [""];
  const unnamed = content.replace(/\b[A-Z]\w* \{ (generation: \d+, )?/g, "{ ");
  for (const part of unnamed.split(/(, |[[\](){}])/)) {
    if (part === ", " && depth === 0) {
      fields.push("");
      continue;
    }
    if (/^[[({]$/.test(part)) depth++;
    if (/^[\])}]$/.test(part)) depth--;
    fields[fields.length - 1] += part;
  }
  const filled = fields.filter((field) => !EMPTY.test(field));
  return filled.toSorted((one, other) => Number(USUAL.test(one)) - Number(USUAL.test(other))).join(", ");
}

/**
 * The fate of a sent message.
 * @param {Known} known
 * @param {number} index
 */
export function fate({ events, effects }, index) {
  const ends = effects[index].filter((it) => ["delivered", "lost"].includes(events[it].kind));
  const arrived = ends.filter((it) => events[it].kind === "delivered");
  const lost = ends.find((it) => events[it].kind === "lost");
  const reason = lost === undefined ? "" : (events[lost].reason ?? "loss");
  return {
    ends,
    lost,
    reason,
    why: LOSSES[reason] ?? reason,
    twice: arrived.length > 1,
    late: arrived.some((it) => events[it].late),
    took: arrived.length > 0 ? events[arrived[0]]["at-ns"] - events[index]["at-ns"] : undefined,
  };
}

/**
 * Describes an event: a clause whose subject is the node or client, and less important details.
 * @param {Known} known
 * @param {number} index
 * @returns {[string, string]}
 */
export function words(known, index) {
  const event = known.events[index];
  const { text = "" } = event;
  switch (event.kind) {
    case "violation":
      return [text, ""];
    case "sent":
      return sentWords(known, index, event);
    case "delivered": {
      const sent = known.events[known.causes(index)[0]];
      const took = sent && event.late ? `, ${span(event["at-ns"] - sent["at-ns"])} later` : "";
      return [`gets ${event.message} from ${event.from}${took}`, brief(sent?.text ?? "")];
    }
    case "lost": {
      const why = event.reason === "loss" ? "" : `: ${LOSSES[event.reason ?? ""] ?? event.reason}`;
      return [`has sent ${event.message} to ${event.to}, which is lost${why}`, ""];
    }
    case "held":
      return [`has a message to ${event.to} that waits on a stalled link`, ""];
    case "link-down":
      return [`loses its connection to ${event.peer}`, ""];
    case "misaddressed":
      return [`sends ${event.message} to ${event.to}, which does not exist`, ""];
    case "claim":
      return claimWords(text);
    case "operation":
      return operationWords(known, event);
    case "started":
      return [event.incarnation === 1 ? "starts" : "starts again", ""];
    case "stopped":
      return [{ crash: "crashes", "power-failure": "loses power" }[event.reason ?? ""] ?? `stops: ${event.why}`, ""];
    case "paused":
      return ["is paused", ""];
    case "resumed":
      return ["continues", ""];
    case "wiped":
      return ["gets an empty disk", ""];
    case "disk-suspect":
      return ["has a disk that may lose data from now on", ""];
    case "disk-lost":
      return lostWords(known, index, event);
    case "disk":
      return [(ACTIONS[event.action ?? ""] ?? event.action ?? "") + (event.error ? `: ${event.error}` : ""), event.file ?? ""];
    case "timer":
      return ["has a timer that fires", text.replace(/^[A-Z]\w*\(([A-Z].*)\)$/, "$1")];
    case "requested":
      return [`handles request ${event.request}`, ""];
    case "replied":
      return [`answers ${event.to}`, ""];
    case "mark":
      return [`reaches ${event.mark}`, ""];
    case "fault-began":
      return [`${faultWords(known, event)} begins`, ""];
    case "fault-ended":
      return [`${faultWords(known, event)} ends`, ""];
    case "phase":
      return [`the ${event.phase} phase begins`, ""];
    default:
      return [text || event.kind, ""];
  }
}

/** @param {Known} known @param {number} index @param {Event} event @returns {[string, string]} */
function sentWords(known, index, event) {
  const end = fate(known, index);
  const notes = [];
  if (end.lost !== undefined) notes.push(end.why);
  if (end.late) notes.push(`arrives ${span(end.took ?? 0)} later`);
  if (end.twice) notes.push("arrives twice");
  return [`sends ${event.message} to ${event.to}${notes.length > 0 ? ` (${notes.join(", ")})` : ""}`, brief(event.text ?? "")];
}

/**
 * Describes a claim. The reason after a colon is less important. The digest of an entry is left out, because no reader knows it.
 * @param {string} text
 * @returns {[string, string]}
 */
function claimWords(text) {
  const [what, ...why] = text.split(": ");
  const short = what
    .replace(/ \([0-9a-f]{16}\)/, "")
    .replace(/^holds [0-9a-f]{16} of object \d+$/, "holds a new state")
    .replace(/^recovered its log through (index \d+) and its state through \1$/, "recovered log and state through $1");
  return [short, why.join(": ")];
}

/** @param {Known} known @param {Event} event @returns {[string, string]} */
function operationWords({ scene }, event) {
  if (event.phase === "invoke") return [`asks: ${event.operation}`, ""];
  const ended = scene.operations.find((it) => it["to-ns"] === event["at-ns"] && it.process === event.process);
  const result = ended?.result ?? event.reason ?? "";
  const outcome =
    { ok: `is answered: ${result}`, fail: `has an error: ${result}` }[event.phase ?? ""] ?? `never learns the outcome: ${result}`;
  return [`${outcome}`, event.operation ?? ""];
}

/** @param {Known} known @param {number} index @param {Event} event @returns {[string, string]} */
function lostWords(known, index, event) {
  const gone = lostClaims(known, index);
  const lost = (event.lost ?? 0) + (event.torn ?? 0);
  const what = lost ? `loses ${counted(lost, "unsynced sector")}` : "loses no data: all sectors were synced";
  return [what, gone.map((it) => known.events[it].text).join("; ")];
}

/**
 * The indices of the claims that a node made between its last sync and a power failure. The disk may have lost what they claim.
 * @param {Known} known
 * @param {number} index
 */
export function lostClaims({ events, unsynced }, index) {
  const { on } = events[index];
  const span = unsynced.findLast((it) => it.on === on && it.lost && it.to <= index);
  if (!span) return [];
  const inside = events.slice(span.from, span.to).map((event, offset) => ({ event, index: span.from + offset }));
  const kept = inside.filter(({ event }) => event.on === on && event.kind === "claim" && event.claim !== "role");
  return kept.map((it) => it.index);
}

/** @param {Known} known @param {Event} event */
function faultWords({ scene }, event) {
  const time = event.kind === "fault-began" ? "from-ns" : "to-ns";
  const span = scene.faults.find((it) => it.kind === event.fault && it[time] === event["at-ns"]);
  const targets = span?.text || (span?.lanes ?? []).map((lane) => scene.lanes[lane].name).join(", ");
  return `${event.fault?.replaceAll("-", " ")}${targets ? ` of ${targets}` : ""}`;
}

/** Capitalizes the first letter, unless it begins the name of a node or a client. @param {string} text */
export function sentence(text) {
  return /^[a-z]+-?\d/.test(text) ? text : text.charAt(0).toUpperCase() + text.slice(1);
}
