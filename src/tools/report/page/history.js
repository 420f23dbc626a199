// A history: a bar for each operation, from its invocation to its end. Operations that prove a
// violation are marked.
//
// The horizontal axis is not to scale: every invocation and every end gets the same room. So two
// bars overlap exactly if their operations were concurrent, and pauses take no room. The view opens
// at the operation that fits into no legal order.

import { counted, grouped, make, moment, singular } from "./dom.js";

/**
 * An operation. `from` and `to` may have any unit, because only their order matters; no two are
 * equal. `to` is infinite if it never ended.
 * @typedef {{ who: string, key?: string, from: number, to: number, label: string, outcome: string,
 *   proof: "" | "proof" | "bad", harm?: string, about: () => string, go?: () => void }} Bar
 */
/**
 * Operations that the page leaves out. `at` is the `from` of the first one.
 * @typedef {{ at: number, count: number, period: string }} Gap
 */

/** The least and the greatest room of an invocation or an end, and the width of a bold letter. */
const STEP_MIN = 66;
const STEP_MAX = 100;
const BAR_LETTER = 8;
const NAMES = 46;
const LANE = 28;
/** The distance between a bar and the next one that begins after its end. */
const SPACE = 10;
/** The maximal number of gaps that the note lists. */
const GAPS_MAX = 4;

/** The meaning of each outcome. @type {[string, string][]} */
const OUTCOMES = [
  ["ok", "acknowledged"],
  ["fail", "failed"],
  ["info", "outcome unknown"],
  ["proof", "part of the proof"],
  ["bad", "impossible or lost"],
];

/**
 * @param {Bar[]} all
 * @param {string} words the initial content of the search field
 * @param {number} at where the view opens if no operation is marked
 * @param {{ gaps?: Gap[], remark?: string }} [run] the remark follows the number of operations
 */
export function historyView(all, words, at, { gaps = [], remark = "" } = {}) {
  // The shortest bar has two steps. They should have room for the label of a marked operation.
  const letters = all.reduce((most, bar) => Math.max(most, bar.proof ? bar.label.length : 0), 0);
  const step = Math.max(STEP_MIN, Math.min(STEP_MAX, (letters * BAR_LETTER) / 2 + SPACE));
  const sheet = make("div", { class: "bars" });
  const space = make("div", { class: "space" }, sheet);
  const scroller = make(
    "div",
    {
      class: "scroller",
      tabindex: 0,
      role: "group",
      "aria-label": "Operations, each from its invocation to its end",
      scroll: () => refresh(),
    },
    space,
  );
  const count = make("small", { role: "status" });
  const input = make("input", {
    type: "search",
    value: words,
    placeholder: "a key, a client, a value",
    input: () => update(),
  });
  const keys = OUTCOMES.map(([name, about]) =>
    make("span", { class: "key" }, make("i", { class: `bar ${name}` }), about),
  );
  const element = make(
    "div",
    { class: "history" },
    make(
      "div",
      { class: "tools" },
      make("label", {}, "Only with ", input),
      count,
      make("span", { class: "legend" }, ...keys),
    ),
    scroller,
    ...gapNote(all.length, gaps),
  );
  /** @type {(Bar & { start: number, end: number })[]} */
  let shown = [];
  /** @type {Map<string, number>} */
  let lanes = new Map();
  const longestName = all.reduce((longest, { who }) => Math.max(longest, who.length), 0);
  const namesWidth = Math.min(Math.max(NAMES, 8 * longestName + 6), 4 * NAMES);
  /** The column of each gap. @type {number[]} */
  let gapColumns = [];

  function update() {
    const tests = (input.value.match(/(key\s+)?\S+/gi) ?? []).map(finder);
    const chosen = all.filter((bar) => tests.every((has) => has(bar)));
    const entries = [
      ...chosen.flatMap((bar, it) => [
        { it, at: bar.from, kind: "start" },
        { it, at: bar.to, kind: "end" },
      ]),
      ...gaps.map(({ at }, it) => ({ it, at, kind: "gap" })),
    ]
      .filter(({ at }) => at < Infinity)
      .sort((one, other) => one.at - other.at);
    shown = chosen.map((bar) => ({ ...bar, start: 0, end: entries.length }));
    gapColumns = [];
    entries.forEach(({ it, kind }, index) => {
      if (kind === "gap") gapColumns[it] = index;
      else if (kind === "end") shown[it].end = index;
      else shown[it].start = index;
    });
    const names = [...new Set(shown.map(({ who }) => who))].sort((one, other) =>
      one.localeCompare(other, "en", { numeric: true }),
    );
    lanes = new Map(names.map((name, lane) => [name, lane]));
    space.style.width = `${(entries.length + 1) * step + namesWidth}px`;
    space.style.height = sheet.style.height = `${names.length * LANE + 4}px`;
    const part = shown.length < all.length ? `${grouped(shown.length)} of ` : "";
    count.textContent = part + counted(all.length, "operation") + remark;
    const first =
      shown.find((bar) => bar.proof === "bad") ??
      shown.find((bar) => bar.proof) ??
      shown.find((bar) => bar.to >= at);
    if (first) {
      scroller.scrollLeft =
        ((first.start + Math.min(first.end, first.start + 8)) / 2) * step -
        scroller.clientWidth / 2;
      scroller.scrollTop = (lanes.get(first.who) ?? 0) * LANE - scroller.clientHeight / 2;
    }
    refresh();
  }

  function refresh() {
    const [left, width] = [scroller.scrollLeft, scroller.clientWidth];
    const inView = shown.filter(
      (bar) => bar.start * step < left + width && (bar.end + 1) * step > left,
    );
    const names = [...lanes].map(([name, lane]) =>
      make("b", { style: `top:${lane * LANE}px;width:${namesWidth - 2}px`, title: name }, name),
    );
    const leftOut = gaps.flatMap(({ count, period }, it) => {
      const from = gapColumns[it] * step - left;
      if (from < -step || from > width) return [];
      const style = `left:${from + namesWidth + SPACE / 2}px;width:${step - SPACE}px`;
      const title = `Left out: ${counted(count, "operation")}, invoked ${period}`;
      return [make("span", { class: "left-out", style, title }, `${grouped(count)} left out`)];
    });
    sheet.style.width = `${width}px`;
    sheet.replaceChildren(
      ...names,
      ...leftOut,
      ...inView.map((bar) => {
        const from = Math.max(-6, bar.start * step - left + SPACE / 2);
        const to = Math.min(width + 6, bar.end * step + step - SPACE / 2 - left);
        const style =
          `left:${from + namesWidth}px;width:${Math.max(8, to - from)}px;` +
          `top:${(lanes.get(bar.who) ?? 0) * LANE + 3}px`;
        return make(
          "button",
          {
            class: `bar ${bar.outcome}${bar.proof ? ` ${bar.proof}` : ""}`,
            style,
            title: bar.about(),
            tabindex: -1,
            click: () => bar.go?.(),
          },
          bar.label,
        );
      }),
    );
  }
  return { element, update };
}

/**
 * A test for whether a bar has a term: its client, its key (`6`, `k6` or `key 6`), a value with or
 * without its quotation marks, its outcome, or its harm, such as `lost`.
 * @param {string} term
 * @returns {(bar: Bar) => boolean}
 */
function finder(term) {
  /** @param {string} text */
  const escaped = (text) => text.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&");
  const border = '[\\s:,[\\]()"]';
  const [, key] = /^key\s+(.*)/i.exec(term) ?? [];
  // In a transaction, a key follows the name of a read, a write or an append.
  const pattern = new RegExp(
    key === undefined
      ? `(${border}| k)(${escaped(term)}|${escaped(singular(term))})${border}`
      : ` (k|(r|w|append) )"?${escaped(key)}${border}`,
  );
  const outcomes = new Map(OUTCOMES);
  return ({ who, key, label, outcome, harm }) =>
    pattern.test(` ${who} ${key ?? ""} ${label} ${outcomes.get(outcome)} ${harm ?? ""} `);
}

/**
 * A note on the operations that are left out, if any are.
 * @param {number} shown
 * @param {Gap[]} gaps
 */
function gapNote(shown, gaps) {
  if (gaps.length === 0) return [];
  const count = gaps.reduce((sum, gap) => sum + gap.count, 0);
  const periods = gaps.map(({ period }) => period).join(", and ");
  const which = gaps.length > GAPS_MAX ? `in ${gaps.length} periods` : periods;
  const text =
    `This page leaves out ${grouped(count)} of ${counted(shown + count, "operation")}, ` +
    `which were invoked ${which}.`;
  return [make("p", { class: "note" }, text)];
}

/** The word for which the search field finds the operations on a key. @param {unknown} key */
export function keyWord(key) {
  return typeof key === "number" ? `k${key}` : "";
}

/**
 * The operations of a run; those that the evidence names are marked. Their order is that of their
 * events, because many can have the same time.
 * @param {import("./data.js").Known} known
 * @param {(index: number) => void} select
 * @param {(ns: number) => void} missing is called instead if the page lacks the events of a bar
 * @returns {Bar[]}
 */
export function runBars({ scene, places }, select, missing) {
  return scene.operations.map(
    ({ lane, key, asked, result, outcome, proves, harm, events, ...rest }) => {
      const { name, "from-ns": from, "to-ns": to } = rest;
      const index = events.map((event) => places.get(event)).findLast((it) => it !== undefined);
      const who = scene.lanes[lane]?.name ?? "administrator";
      return {
        who,
        key: keyWord(key),
        from: events[0],
        to: events[1] ?? Infinity,
        label: (name ? `${name}: ` : "") + (outcome === "ok" ? `${asked}, ${result}` : asked),
        outcome: outcome ?? "info",
        harm,
        proof: harm ? "bad" : proves === "evidence" ? "proof" : proves ? "bad" : "",
        about: () =>
          `${who} ${asked}\n` +
          `${moment(from, 6)} s to ${outcome ? `${moment(to, 6)} s, ${result}` : "the end"}`,
        go: () => (index === undefined ? missing(from) : select(index)),
      };
    },
  );
}

/** @param {import("./data.js").Known} known @returns {Gap[]} */
export function runGaps({ scene }) {
  return scene["operation-gaps"].map(({ event, count, "from-ns": from, "to-ns": to }) => ({
    at: event,
    count,
    period: `from ${moment(from)} s to ${moment(to)} s`,
  }));
}

/**
 * The operations of a recorded history.
 * @param {import("./data.js").CheckPage} page
 * @returns {Bar[]}
 */
export function recordedBars({ check, operations }) {
  const proving = new Set(check.anomalies.flatMap((anomaly) => anomaly.operations));
  // The checkers name a transaction after the index of its last entry.
  const hasNames = ["list-append", "rw-register"].includes(check.model);
  return operations.map(({ index, ended, who, from, to, label, outcome }) => ({
    who,
    from,
    to: to ?? Infinity,
    label: hasNames ? `T${ended ?? index}: ${label}` : label,
    outcome: outcome === "invoke" ? "info" : outcome,
    proof: proving.has(index) || (ended !== null && proving.has(ended)) ? "bad" : "",
    about: () =>
      `${who} ${label}\ninvoked at index ${index}, ` +
      `${ended === null ? "never ended" : `${outcome} at index ${ended}`}`,
  }));
}
