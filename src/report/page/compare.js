// The page that compares two runs: how each run ended, where they diverge, and a picture of each. Below is the full page of the
// run that the reader selects.

import { make, moment, sentence, span } from "./dom.js";
import { runPage } from "./run.js";
import { subjectOf } from "./subject.js";
import { views } from "./views.js";

/** @typedef {import("./data.js").ComparePage} ComparePage */

/** If a picture is wider than this, in pixels, the two are placed one above the other. */
const WIDE = 900;

/**
 * @param {HTMLElement} element
 * @param {ComparePage} page
 * @param {import("./main.js").Hooks} hooks
 * @param {AbortSignal} signal
 */
export function comparePage(element, page, hooks, signal) {
  const [first, second] = page.compare.runs;
  const full = make("div", { class: "full" });
  let ends = new AbortController();
  signal.addEventListener("abort", () => ends.abort());
  /** @param {number} side */
  const open = (side) => {
    const { run, scene, scenario } = page.runs[side];
    if (!run) return;
    ends.abort();
    ends = new AbortController();
    full.replaceChildren();
    runPage(full, { run, scene, scenario }, hooks, ends.signal);
  };
  const title = `${sentence(first.label)}, and ${second.label}`;
  element.append(
    ...(hooks.controls ? [] : [make("h1", {}, title)]),
    pair(page, open),
    make("h2", { class: "closer" }, hooks.controls ? "Try it" : "The selected run in full"),
    ...(hooks.controls ? [hooks.controls] : []),
    full,
  );
  open(1);
}

/**
 * Both runs side by side. A narrow window shows the picture of one of them.
 * @param {ComparePage} page
 * @param {(side: number) => void} choose
 */
function pair({ compare, pictures, runs, ...page }, choose) {
  const { divergence } = compare;
  const subject = page.subject ?? subjectOf(runs);
  const isLong = pictures.some((picture) => Number(/width="(\d+)"/.exec(picture)?.[1]) > WIDE);
  const heads = compare.runs.map(({ label, result, off, report }, side) =>
    make(
      "button",
      { type: "button", class: `head ${report.verdict}`, click: () => select(side) },
      make("strong", {}, sentence(label)),
      make("span", {}, `${sentence(result)}.`),
      ...off.map((text) => make("small", {}, text)),
    ),
  );
  const long = divergence?.["at-ns"] ? `for ${span(divergence["at-ns"])}` : "at first";
  const about = divergence
    ? [make("strong", {}, `The runs are the same ${long}`)]
    : [make("strong", {}, "The two runs are the same"), ": all events and their times."];
  if (divergence) about.push(divergence.cause ? `, until ${divergence.cause}.` : ".");
  const then = (divergence?.then ?? []).map((text) => make("p", { class: "then" }, `Then ${text}.`.replace("….", "…")));
  const columns = runs.map(({ scene }, side) =>
    make(
      "div",
      { class: `side side-${side}` },
      make("h3", {}, sentence(compare.runs[side].label)),
      make("ol", {}, ...scene.story.map(line)),
      make("div", {}, ...views(subject, side)),
      make(
        "div",
        { class: "scroller", tabindex: 0 },
        make("img", { src: `data:image/svg+xml,${encodeURIComponent(pictures[side])}`, alt: compare.runs[side].result }),
      ),
    ),
  );
  const element = make(
    "section",
    { class: isLong ? "pair long" : "pair", "aria-label": "Both runs" },
    ...heads,
    make("p", { class: "divergence" }, ...about),
    ...then,
    ...columns,
  );
  /** @param {number} side */
  function mark(side) {
    element.dataset.side = String(side);
    heads.forEach((head, it) => head.setAttribute("aria-pressed", String(it === side)));
  }
  /** @param {number} side */
  function select(side) {
    mark(side);
    choose(side);
  }
  mark(1);
  return element;
}

/** A step, with its number in the picture. @param {import("./data.js").Step} step @param {number} number */
function line(step, number) {
  const isWrong = step["is-wrong"];
  return make(
    "li",
    {},
    make("span", { class: isWrong ? "step bad" : "step" }, String(number + 1)),
    make("time", {}, `${moment(step["at-ns"])} s`),
    " ",
    ...(isWrong ? [make("strong", {}, "Root cause: ")] : []),
    `${step.text.replace(/(\d) (m?s)\b/g, "$1\u00a0$2")}.`,
  );
}
