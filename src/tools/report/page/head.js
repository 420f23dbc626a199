// The parts around the picture: the verdict, the explanation, the coverage, and the command that
// repeats the run.

import { counted, grouped, make, moment, sentence } from "./dom.js";

/** @typedef {import("./data.js").Known} Known */

/** A longer figure has a row to itself. */
const FIGURE_CHARACTERS_MAX = 20;

/**
 * The verdict, as elara has judged it.
 * @param {import("./data.js").Heading} heading
 * @param {string} [command] the command that shows the same result again
 */
export function heading({ verdict, "has-caveat": hasCaveat, about, text, warnings }, command) {
  const name = make("strong", {}, verdict.replaceAll("-", " "));
  const element = make(
    "header",
    { class: hasCaveat ? `${verdict} caveat` : verdict },
    make("p", { class: "verdict" }, name, ` · ${about}`),
    make("h1", {}, sentence(text)),
    ...warnings.map((warning) => make("p", { class: "note warning" }, sentence(warning))),
  );
  if (command) element.append(copied(command));
  return element;
}

/** A command line with a button that copies it. @param {string} command @param {string} [title] */
export function copied(command, title = "Run it again") {
  const code = make("code", {}, command);
  const button = make(
    "button",
    {
      click: async () => {
        // A page that was opened from a file may not be allowed to use the clipboard. The selected
        // text can be copied by hand.
        getSelection()?.selectAllChildren(code);
        const isDone = await navigator.clipboard?.writeText(command).then(
          () => true,
          () => document.execCommand("copy"),
        );
        button.textContent = isDone ? "Copied" : "Selected";
      },
    },
    "Copy",
  );
  return make("p", { class: "command" }, make("span", {}, title), code, button);
}

/**
 * @param {import("./data.js").RunPage} page
 * @param {Known} known
 * @param {(index: number) => void} [select] without it, the heading has no link to the mistake
 */
export function runHeading({ heading: judged, run, scene }, known, select) {
  const element = heading(judged, run.replay);
  if (scene.violation)
    element
      .querySelector("h1")
      ?.append(" ", make("span", { class: "checker" }, `(${scene.checker})`));
  // In the explanation, this step may be below the visible part of the page.
  const mistake = known.explanation.find((step) => step["is-wrong"]);
  const click = () => select?.(known.firstMistake ?? known.after(mistake?.["at-ns"] ?? 0));
  const where = mistake && select && [
    make("strong", {}, `Mistake, at ${moment(mistake["at-ns"])} s: `),
    make("button", { class: "link", click }, `${mistake.text}.`),
  ];
  const off = scene.off.map((text) => make("p", { class: "off" }, text));
  element
    .querySelector("h1")
    ?.after(...(where ? [make("p", { class: "wrong" }, ...where)] : []), ...off);
  return element;
}

/**
 * The checks that passed, and those that had nothing to check.
 * @param {import("./data.js").Report} run
 */
function checked(run) {
  const held = run.held.map((name) => make("li", {}, make("span", {}, name)));
  const nothing = Object.entries(run["nothing-to-check"]).map(([name, why]) =>
    make("li", {}, make("span", {}, `${name}: nothing to check (${why})`)),
  );
  return make(
    "details",
    {},
    make("summary", {}, make("h2", {}, `${held.length} checks passed`)),
    make("ul", {}, ...held, ...nothing),
  );
}

/**
 * The explanation: numbered steps, other violations, and the evidence. A click on a line selects
 * its event.
 * @param {Known} known
 * @param {(index: number) => void} select
 * @param {(ns: number) => void} missing is called instead if the page leaves that event out
 */
export function explanation(known, select, missing) {
  const { scene, run, events, places, violation } = known;
  const element = make("section", { class: "explanation", "aria-label": "The explanation" });
  /** @param {number} index @param {(string | Node)[]} content */
  const line = (index, ...content) =>
    make("li", {}, make("button", { "data-index": index, click: () => select(index) }, ...content));
  /** @param {number | undefined} event @param {number} ns @param {(string | Node)[]} content */
  const lineAt = (event, ns, ...content) => {
    const index = event === undefined ? known.after(ns) : places.get(event);
    if (index !== undefined) return line(index, ...content);
    return make("li", {}, make("button", { click: () => missing(ns) }, ...content));
  };
  const steps = known.explanation.map((step) => {
    return lineAt(
      step.events.at(-1),
      step["at-ns"],
      make("span", { class: step["is-wrong"] ? "step bad" : "step" }, String(step.number)),
      make("time", {}, `${moment(step["at-ns"])} s`),
      " ",
      ...(step["is-wrong"] ? [make("strong", {}, "Mistake:"), " "] : []),
      step.text,
    );
  });
  if (violation >= 0) {
    // Later steps may show what the nodes still wait for.
    steps.splice(
      known.explanation.filter((step) => step["at-ns"] <= scene["focus-ns"]).length,
      0,
      line(
        violation,
        make("span", { class: "step bad" }, "!"),
        make("time", {}, `${moment(scene["focus-ns"])} s`),
        ` this violates ${scene.checker}`,
        ...(scene.contradiction
          ? [make("span", { class: "contradiction" }, `${scene.contradiction}.`)]
          : []),
      ),
    );
  }
  if (steps.length > 0) element.append(make("h2", {}, "What happened"), make("ol", {}, ...steps));
  const diagnosis = (scene.diagnosis ?? []).map((sentence) =>
    make("li", {}, make("span", {}, sentence)),
  );
  if (diagnosis.length > 0)
    element.append(make("h2", {}, "The loss that matters"), make("ul", {}, ...diagnosis));
  const others = scene["also-violated"].map(([at, text, event]) =>
    lineAt(event, at, make("time", {}, `${moment(at)} s`), " ", text),
  );
  if (others.length > 0) element.append(make("h2", {}, "Also violated"), make("ul", {}, ...others));
  if (run["unknown-because"].length > 0) {
    const reasons = run["unknown-because"].map((why) => make("li", {}, make("span", {}, why)));
    element.append(make("h2", {}, "Not checked"), make("ul", {}, ...reasons));
  }
  if (scene.evidence.length > 0) {
    const evidence = scene.evidence.map(([text, event]) => {
      const index = places.get(event ?? -1);
      return index === undefined ? make("li", {}, make("span", {}, text)) : line(index, text);
    });
    const title = make("summary", {}, make("h2", {}, "Evidence of the checker"));
    element.append(make("details", {}, title, make("ul", {}, ...evidence)));
  }
  if (element.childElementCount === 0)
    element.append(
      make("h2", {}, "No violation"),
      make("p", {}, "No checker found one in this run."),
    );
  if (run.held.length > 0) element.append(checked(run));
  const shown = events.length - Number(violation >= 0);
  if (shown < scene["trace-length"]) {
    const note =
      `This page has ${grouped(shown)} of ${counted(scene["trace-length"], "trace line")}. ` +
      "A click on a gap gives the command that shows the events there.";
    element.append(make("p", { class: "note" }, note));
  }
  return element;
}

/** Counts as a list of terms. @param {import("./data.js").Figures} counts */
export function figures(counts) {
  const rows = counts.map(([name, value]) => {
    const attributes = { class: value.length > FIGURE_CHARACTERS_MAX ? "long" : undefined };
    return make("div", attributes, make("dt", {}, name), make("dd", {}, value));
  });
  return make("dl", { class: "figures" }, ...rows);
}

/** A plot. As an image, its styles stay out of the page. @param {string} svg @param {string} alt */
export function plotImage(svg, alt) {
  const image = make("img", {
    class: "plot",
    src: `data:image/svg+xml,${encodeURIComponent(svg)}`,
    alt,
  });
  return make("div", { class: "wide", tabindex: 0 }, image);
}

/** A table of metrics. A row without a name is its heading. @param {string[][]} rows */
export function metricsTable(rows) {
  const lines = rows.map(([name, ...cells]) =>
    name === ""
      ? make("tr", {}, make("td"), ...cells.map((cell) => make("th", { scope: "col" }, cell)))
      : make(
          "tr",
          {},
          make("th", { scope: "row" }, name),
          ...cells.map((cell) => make("td", {}, cell)),
        ),
  );
  return make("div", { class: "wide", tabindex: 0 }, make("table", { class: "metrics" }, ...lines));
}

/**
 * A section that can be opened.
 * @param {string} title
 * @param {boolean} isOpen
 * @param {(string | Node)[]} content
 */
export function part(title, isOpen, ...content) {
  return make(
    "details",
    { class: "part", open: isOpen },
    make("summary", {}, make("h2", {}, title)),
    ...content,
  );
}

/** The section of the notices, if there are any. @param {string[]} lines */
export function noticed(lines) {
  return lines.length > 0
    ? [part("Noticed", true, make("ul", {}, ...lines.map((line) => make("li", {}, line))))]
    : [];
}

/** @param {Record<string, number>} counts @param {string} none */
export function coverage(counts, none) {
  const marks = Object.entries(counts).map(
    ([name, count]) => /** @type {[string, string]} */ ([name, grouped(count)]),
  );
  return marks.length > 0 ? figures(marks) : make("p", {}, none);
}
