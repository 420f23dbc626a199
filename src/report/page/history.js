// A history: a bar for each operation, from its invocation to its end. Operations that prove a
// violation are marked.
//
// The horizontal axis is not to scale: every invocation and every end gets the same room. So two
// bars overlap exactly if their operations were concurrent, and pauses take no room. The view opens
// at the operation that fits into no legal order.

import { counted, make, moment } from "./dom.js";

/**
 * An operation. `from` and `to` may have any unit, because only their order matters; `to` is
 * infinite if it never ended.
 * @typedef {{ who: string, key?: string, from: number, to: number, label: string, outcome: string,
 *   proof: "" | "proof" | "bad", about: () => string, go?: () => void }} Bar
 */

const STEP = 66;
const NAMES = 46;
const LANE = 28;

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
 */
export function historyView(all, words, at) {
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
  );
  /** @type {(Bar & { start: number, end: number })[]} */
  let shown = [];
  /** @type {Map<string, number>} */
  let lanes = new Map();
  const longestName = all.reduce((longest, { who }) => Math.max(longest, who.length), 0);
  const namesWidth = Math.min(Math.max(NAMES, 8 * longestName + 6), 4 * NAMES);

  function update() {
    const wanted = input.value.split(/\s+/).filter((word) => word !== "");
    /** @param {Bar} bar */
    const has = (bar) =>
      wanted.every(
        (word) =>
          word === bar.key || `${bar.who} ${bar.label}`.split(/[\s:,[\]()]+/).includes(word),
      );
    const chosen = all.filter(has);
    // If an invocation and an end have the same time, the end comes first.
    const entries = chosen
      .flatMap((bar, it) => [
        { it, at: bar.from, isEnd: false },
        { it, at: bar.to, isEnd: true },
      ])
      .filter(({ at }) => at < Infinity)
      .sort((one, other) => one.at - other.at || Number(other.isEnd) - Number(one.isEnd));
    shown = chosen.map((bar) => ({ ...bar, start: 0, end: entries.length }));
    entries.forEach(({ it, isEnd }, index) => {
      if (isEnd) shown[it].end = Math.max(index, shown[it].start + 1);
      else shown[it].start = index;
    });
    const names = [...new Set(shown.map(({ who }) => who))].sort((one, other) =>
      one.localeCompare(other, "en", { numeric: true }),
    );
    lanes = new Map(names.map((name, lane) => [name, lane]));
    space.style.width = `${(entries.length + 1) * STEP + namesWidth}px`;
    space.style.height = sheet.style.height = `${names.length * LANE + 4}px`;
    count.textContent = counted(shown.length, "operation");
    const first =
      shown.find((bar) => bar.proof === "bad") ??
      shown.find((bar) => bar.proof) ??
      shown.find((bar) => bar.to >= at);
    if (first) {
      scroller.scrollLeft =
        ((first.start + Math.min(first.end, first.start + 8)) / 2) * STEP -
        scroller.clientWidth / 2;
      scroller.scrollTop = (lanes.get(first.who) ?? 0) * LANE - scroller.clientHeight / 2;
    }
    refresh();
  }

  function refresh() {
    const [left, width] = [scroller.scrollLeft, scroller.clientWidth];
    const inView = shown.filter(
      (bar) => bar.start * STEP < left + width && (bar.end + 1) * STEP > left,
    );
    const names = [...lanes].map(([name, lane]) =>
      make("b", { style: `top:${lane * LANE}px;width:${namesWidth - 2}px`, title: name }, name),
    );
    sheet.style.width = `${width}px`;
    sheet.replaceChildren(
      ...names,
      ...inView.map((bar) => {
        const from = Math.max(-6, bar.start * STEP - left + 2);
        const to = Math.min(width + 6, bar.end * STEP + STEP - 4 - left);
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

/** The word for which the search field finds the operations on a key. @param {unknown} key */
export function keyWord(key) {
  return typeof key === "number" ? `k${key}` : "";
}

/**
 * The operations of a run; those that the evidence names are marked.
 * @param {import("./data.js").Known} known
 * @param {(index: number) => void} select
 * @returns {Bar[]}
 */
export function runBars({ scene, places }, select) {
  return scene.operations.map(
    ({ lane, key, asked, result, outcome, proves, harm, events, "from-ns": from, "to-ns": to }) => {
      const index = events.map((event) => places.get(event)).findLast((it) => it !== undefined);
      const who = scene.lanes[lane]?.name ?? "administrator";
      return {
        who,
        key: keyWord(key),
        from,
        to: outcome ? to : Infinity,
        label: outcome === "ok" ? `${asked}, ${result}` : asked,
        outcome: outcome ?? "info",
        proof: harm ? "bad" : proves === "evidence" ? "proof" : proves ? "bad" : "",
        about: () =>
          `${who} ${asked}\n` +
          `${moment(from, 6)} s to ${outcome ? `${moment(to, 6)} s, ${result}` : "the end"}`,
        go: index === undefined ? undefined : () => select(index),
      };
    },
  );
}

/**
 * The operations of a recorded history.
 * @param {import("./data.js").CheckPage} page
 * @returns {Bar[]}
 */
export function recordedBars({ check, operations }) {
  const proving = new Set(check.anomalies.flatMap((anomaly) => anomaly.operations));
  return operations.map(({ index, ended, who, from, to, label, outcome }) => ({
    who,
    from,
    to: to ?? Infinity,
    label,
    outcome: outcome === "invoke" ? "info" : outcome,
    proof: proving.has(index) || (ended !== null && proving.has(ended)) ? "bad" : "",
    about: () =>
      `${who} ${label}\ninvoked at index ${index}, ` +
      `${ended === null ? "never ended" : `${outcome} at index ${ended}`}`,
  }));
}
