// The page that compares two runs: their animations with a switch, how each run ended, the numbers
// that differ, where they diverge, and their explanations side by side. Below is the full page of
// the run that the switch selects.

import { make, moment, sentence } from "./dom.js";
import { player } from "./player.js";
import { runPage } from "./run.js";

/** @typedef {import("./data.js").ComparePage} ComparePage */

/**
 * @param {HTMLElement} element
 * @param {ComparePage} page
 * @param {import("./main.js").Hooks} hooks
 * @param {AbortSignal} signal
 */
export function comparePage(element, page, hooks, signal) {
  const [first, second] = page.compare.runs;
  // A lesson begins with its pattern at work.
  const side = hooks.side ?? (page.runs[0].animation["is-lesson"] ? 0 : 1);
  const full = make("div", { class: "full" });
  let ends = new AbortController();
  signal.addEventListener("abort", () => ends.abort());
  /** @param {number} side */
  const open = (side) => {
    ends.abort();
    ends = new AbortController();
    full.replaceChildren();
    runPage(full, page.runs[side], { ...hooks, hasPlayer: true }, ends.signal);
  };
  if (!hooks.hasPlayer) {
    const animations = page.runs.map(({ animation }) => animation);
    element.append(
      make("h1", {}, `${sentence(first.label)}, and ${second.label}`),
      player(animations, { labels: [first.label, second.label], side, onSwitch: open }, signal),
    );
  }
  element.append(pair(page), make("h2", { class: "closer" }, "The selected run in full"), full);
  open(side);
}

/** Both runs side by side. @param {ComparePage} page */
function pair({ compare, numbers, divergence, runs }) {
  const heads = compare.runs.map(({ label, result, off }, side) =>
    make(
      "div",
      { class: `head ${runs[side].heading.verdict}` },
      make("strong", {}, sentence(label)),
      make("span", {}, `${sentence(result)}.`),
      ...off.map((text) => make("small", {}, text)),
    ),
  );
  const about = divergence ?? "The two runs are the same: all events and their times";
  const then = (compare.divergence?.then ?? []).map((text) =>
    make("p", { class: "then" }, `Then ${text}.`.replace("….", "…")),
  );
  const explanations = runs.map(({ scene }) => make("ol", {}, ...scene.explanation.map(line)));
  const labels = compare.runs.map(({ label }) => sentence(label));
  const table = numbers.length > 0 ? [numbersTable(labels, numbers)] : [];
  const same = make("p", { class: "divergence" }, `${about}.`);
  const parts = [...heads, ...table, same, ...then, ...explanations];
  return make("section", { class: "pair", "aria-label": "Both runs" }, ...parts);
}

/**
 * The numbers in which the runs differ.
 * @param {string[]} labels
 * @param {ComparePage["numbers"]} numbers
 */
function numbersTable(labels, numbers) {
  const heads = labels.map((label) => make("th", { scope: "col" }, label));
  const rows = numbers.map(([name, values]) =>
    make("tr", {}, make("th", { scope: "row" }, name), ...values.map((it) => make("td", {}, it))),
  );
  const head = make("thead", {}, make("tr", {}, make("td"), ...heads));
  return make("table", {}, head, make("tbody", {}, ...rows));
}

/** A step, with its number. @param {import("./data.js").Step} step */
function line(step) {
  const isWrong = step["is-wrong"];
  return make(
    "li",
    {},
    make("span", { class: isWrong ? "step bad" : "step" }, String(step.number)),
    make("time", {}, `${moment(step["at-ns"])} s`),
    " ",
    ...(isWrong ? [make("strong", {}, "Mistake: ")] : []),
    `${step.text.replace(/(\d) (m?s)\b/g, "$1\u00a0$2")}.`,
  );
}
