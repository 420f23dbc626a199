// The data of the page: the types of the data that the program writes, and what the page derives
// from them.
//
// `scene.rs` describes the scene, and `docs/reference/traces.md` the fields of events. The page
// decides by these fields. It shows the words of an event (`subject`, which is `on` by default,
// `clause` and `detail`) as they are, and never reads them. It identifies an event by its index in
// `events`. The violation is an event too, so the reader can select it like any other.

import { firstWhere } from "./dom.js";

/**
 * @typedef {{ "wall-ns": number | string, counter: number | string, text: string }} Stamp
 * @typedef {{ event: number, "at-ns": number, cause?: number, on?: string, group?: number, kind:
 *   string, subject?: string, clause: string, detail?: string, rank?: number, late?: boolean,
 *   from?: string, to?: string, message?: string, number?: number, reason?: string, text?: string,
 *   claim?: string, protocol?: string, name?: string, role?: string, generation?: number, index?:
 *   number, applied?: number, action?: string, error?: string, lost?: number, torn?: number,
 *   "knows-of"?: string, stamp?: Stamp }} Event
 * @typedef {{ "from-ns": number, "to-ns": number }} Span
 * @typedef {Span & { kind: string, text: string }} Fault
 * @typedef {Span & { lane: number, "is-pause": boolean, text: string }} Absence
 * @typedef {Span & { lane: number, role: string, generation: number, group?: number, part: [number,
 *   number], colour: number, text: string }} Role
 * @typedef {Span & { lane: number, key: unknown, asked: string, outcome: string | null, result:
 *   string, events: number[], proves?: "named" | "involved" | "evidence", harm?: "lost" | "wrong" |
 *   "unanswered", name?: string }} Operation
 * @typedef {Span & { count: number, event: number }} OperationGap
 * @typedef {{ number: number, "at-ns": number, text: string, events: number[], "is-wrong"?: boolean
 *   }} Step
 * @typedef {{ number: number | null, "at-ns": number, action: string, effects: string[], label:
 *   string | null, lane: number | null, mark: string | null, arrows: { from: number, to: number,
 *   name: string, "is-lost": boolean, "sent-row": number }[], repeats: boolean, conditions: { lane:
 *   number, kind: string, text: string }[] }} StepRow
 * @typedef {{ rows: StepRow[], states: StateChange[] }} StepTable
 * @typedef {{ lanes: { name: string, label: string, group?: string }[], "length-ns": number,
 *   "focus-ns": number,
 *   "mistake-ns": number | null, expectation: string, explanation: Step[], contradiction?: string,
 *   violation: string, causes: number[], off: string[], faults: Fault[], absences: Absence[],
 *   roles: Role[], operations: Operation[], events: Event[], checker: string, "is-seen": boolean,
 *   "around-ns": number, missing: [number, number][], evidence: [string, number | null][],
 *   "also-violated": [number, string, number][], diagnosis?: string[], states?: StateChange[],
 *   "operation-gaps": OperationGap[], "shrunk-from-seed": number | string | null,
 *   "trace-length": number, "operations-before-final-reads": number | null,
 *   "state-gaps-ns": number[][], plot?: string, steps?: StepTable }} Scene
 * @typedef {{ event: number, lane: number, fields: [string, string | null][] }} StateChange
 * @typedef {{ checker: string, "at-ns": number, message: string, evidence: string[], state?:
 *   string[] }} Violation
 * @typedef {{ elara: string, scenario: string, system: string, seed: number | string, without:
 *   string[], verdict: string, "as-expected": boolean, violations: Violation[], "unknown-because":
 *   string[], held: string[], "nothing-to-check": Record<string, string>, "never-reached":
 *   string[], digest: string, "virtual-ns": number, events: number, coverage: Record<string,
 *   number>, operations: Record<string, number>, messages: Record<string, number>, notices?: {
 *   kind: string, reason: string, count: number, machines: string[] }[], replay: string }} Report
 * @typedef {{ verdict: string, "has-caveat": boolean, about: string, text: string, warnings:
 *   string[] }} Heading
 * @typedef {[string, string][]} Figures
 * @typedef {{ heading: Heading, run: Report, scene: Scene, animation:
 *   import("./player.js").Animation, figures: Figures, metrics: string[][], scenario?: string }}
 *   RunPage
 * @typedef {{ then: [string, string] }} Divergence
 * @typedef {{ label: string, result: string, off: string[], report: Report }} ComparedRun
 * @typedef {{ compare: { runs: ComparedRun[], divergence: Divergence | null }, runs: RunPage[],
 *   numbers: [string, string[]][], divergence: string | null }} ComparePage
 * @typedef {{ type: string, message: string, operations: number[], evidence: string[] }} Anomaly
 * @typedef {{ history: string, model: string, consistency: string, verdict: string, summary:
 *   string, operations: number, anomalies: Anomaly[], "unknown-because": string[], "not-checked":
 *   string[] }} Check
 * @typedef {{ index: number, ended: number | null, who: string, from: number, to: number |
 *   null, label: string, outcome: string }} Recorded
 * @typedef {{ check: Check, heading: Heading, key: string | null, operations: Recorded[], omitted:
 *   number }} CheckPage
 * @typedef {{ seed: number | string, checker: string, cause: string, file: string | null, replay:
 *   string }} Failure
 * @typedef {{ cause: string, runs: number, example: Failure, message: string, "first-broken"?:
 *   string, checker: string, shrunk?: string }} Cause
 * @typedef {{ held: number, failed: number, "nothing-to-check": number, why?: string }} CheckerRuns
 * @typedef {{ scenario: string, system: string, without: string[], runs: number, ok: number,
 *   violations: number, unknown: number, causes: Cause[], failures: Failure[], checkers:
 *   Record<string, CheckerRuns>, "unknown-because": Record<string, { runs: number, "first-seed":
 *   number | string }>, "not-deterministic": number[], events: number, "virtual-ns": number,
 *   coverage: Record<string, number>, faults: Record<string, number>, "never-reached": string[],
 *   notices?: Record<string, number>, stopped?: string, setting?: string[], remembered: { runs:
 *   number } }} Sweep
 * @typedef {{ heading: Heading | null, headings: Heading[], sweep: Sweep[], examples: RunPage[][],
 *   figures: Figures[], metrics: string[][][], plot: string, comparison: string }} SweepPage
 * @typedef {RunPage | ComparePage | CheckPage | SweepPage} Page
 */

/** The group of each kind of events in the filter. @type {Record<string, string>} */
const GROUPS = {
  sent: "messages",
  delivered: "messages",
  lost: "messages",
  held: "messages",
  misaddressed: "messages",
  "link-down": "messages",
  claim: "what nodes claim",
  operation: "operations",
  requested: "requests and replies",
  replied: "requests and replies",
  disk: "disks",
  timer: "timers",
  covered: "coverage points",
  note: "notes",
};

/** The group of an event. @param {Event} event */
export function groupOf(event) {
  return GROUPS[event.kind] ?? "faults and restarts";
}

/** An event as a sentence, without its details. @param {Event} event */
export function said({ subject, on, clause }) {
  return `${subject ?? on ?? ""} ${clause}`.trim();
}

/** The maximal length of a chain of causes. */
const PATH_MAX = 12;

/** Disk operations that a power failure can undo until the next sync. */
const CHANGES = new Set(["write", "set-length", "rename", "remove"]);
const SYNCS = new Set(["sync", "sync-directory"]);

/** @typedef {ReturnType<typeof knownOf>} Known */

/**
 * Derives from the data of a run what the page needs, such as the effects of each event.
 * @param {RunPage} page
 */
export function knownOf({ run, scene }) {
  const { events, explanation, evidence } = scene;
  const proof = evidence.flatMap(([, event]) => event ?? []);
  const direct = [...new Set([...scene.causes, ...proof])];
  const violation = events.findIndex((event) => event.kind === "violation");
  /** @type {Map<number, number>} */
  const places = new Map(events.map((event, index) => [event.event, index]));
  /** @type {number[][]} */
  const effects = events.map(() => []);
  events.forEach((event, index) => {
    const cause = event.cause === undefined ? undefined : places.get(event.cause);
    if (cause !== undefined) effects[cause].push(index);
  });
  const around = Math.min(
    events.length - 1,
    firstWhere(events.length, (index) => events[index]["at-ns"] >= scene["around-ns"]),
  );
  const focus = violation >= 0 ? violation : around;
  /** The last event of the first mistake, if the explanation has one. The page opens there. */
  const firstMistake = places.get(scene.causes[0]);
  const opening = scene["around-ns"] !== scene["focus-ns"] ? around : (firstMistake ?? focus);
  const lanes = new Map(scene.lanes.map(({ name }, lane) => [name, lane]));
  /**
   * The number of the step in the explanation, from 1, by the number of an event.
   * @type {Map<number, number>}
   */
  const steps = new Map(
    explanation.flatMap((step) => step.events.map((event) => [event, step.number])),
  );

  /** The indices of the direct causes of an event. @param {number} index */
  const causes = (index) => {
    const numbers = index === violation ? direct : [events[index]?.cause ?? -1];
    return numbers.flatMap((number) => places.get(number) ?? []);
  };
  /** The indices of an event and of all events that led to it. @param {number} index */
  const past = (index) => {
    const seen = new Set([index]);
    for (const start of causes(index)) {
      let [next, left] = [/** @type {number | undefined} */ (start), PATH_MAX];
      while (next !== undefined && !seen.has(next) && left-- > 0) {
        seen.add(next);
        // A timer is mostly set when it fired before, so its causes would only be the same timer
        // again and again.
        [next] = events[next].kind === "timer" ? [] : causes(next);
      }
    }
    return seen;
  };
  return {
    run,
    scene,
    explanation,
    events,
    places,
    effects,
    violation,
    focus,
    opening,
    firstMistake,
    lanes,
    steps,
    causes,
    past,
    /** The details of an event; for a message that arrives, its content. @param {number} index */
    detail: (index) =>
      events[events[index].kind === "delivered" ? causes(index)[0] : index]?.detail ?? "",
    /** The index of the first event at this time or later. @param {number} ns */
    after: (ns) => firstWhere(events.length, (index) => events[index]["at-ns"] >= ns),
    /**
     * The rank of each event: 0 is a detail, 1 is routine, 2 is notable, and 3 helps to explain the
     * violation.
     */
    ranks: Uint8Array.from(events, ({ rank = 0 }) => rank),
    /** The number of events that are left out, by the index of the event after them. */
    missing: new Map(
      scene.missing.map(([event, count]) => [places.get(event) ?? events.length, count]),
    ),
    unsynced: unsynced(events),
  };
}

/**
 * The periods in which a node had unsynced writes. The sync of one file ends the period for all
 * files of the node.
 * @param {Event[]} events
 * @returns {{ on: string, from: number, to: number, lost: boolean }[]}
 */
function unsynced(events) {
  /** @type {Map<string, number>} */
  const since = new Map();
  /** @type {{ on: string, from: number, to: number, lost: boolean }[]} */
  const spans = [];
  let last = 0;
  events.forEach((event, index) => {
    // The events that are left out may contain a sync.
    if (event.kind !== "violation" && event.event > last + 1) since.clear();
    last = Math.max(last, event.event);
    const on = event.on ?? "";
    const from = since.get(on);
    if (event.kind === "disk" && !event.error && CHANGES.has(event.action ?? "")) {
      if (from === undefined) since.set(on, index);
    } else if (from !== undefined) {
      if (
        event.kind === "disk-lost" ||
        (event.kind === "disk" && !event.error && SYNCS.has(event.action ?? ""))
      ) {
        spans.push({ on, from, to: index, lost: Boolean(event.lost || event.torn) });
        since.delete(on);
      }
    }
  });
  for (const [on, from] of since) spans.push({ on, from, to: events.length, lost: false });
  return spans.sort((one, other) => one.from - other.from);
}
