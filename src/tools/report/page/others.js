// The pages of a recorded history and of a sweep.

import { counted, grouped, make } from "./dom.js";
import { coverage, figures, heading, metricsTable, noticed, part, plotImage } from "./head.js";
import { historyView, recordedBars } from "./history.js";
import { runPage } from "./run.js";

/** The maximal number of facts that are shown for one anomaly. */
const FACTS_MAX = 100;
/** The maximal number of rows in the table of causes. */
const ROWS_MAX = 200;

/**
 * @param {HTMLElement} element
 * @param {import("./data.js").CheckPage} page
 */
export function checkPage(element, page) {
  const { check } = page;
  const anomalies = check.anomalies.map((anomaly) => {
    const facts = anomaly.evidence
      .slice(0, FACTS_MAX)
      .map((fact) => make("li", {}, make("span", {}, fact)));
    const more = anomaly.evidence.length - FACTS_MAX;
    if (more > 0) facts.push(make("li", {}, `and ${counted(more, "more fact")}`));
    return make(
      "section",
      { class: "anomaly" },
      make("h2", {}, anomaly.type),
      make("p", {}, anomaly.message),
      make("ul", {}, ...facts),
    );
  });
  // At first, the history has only the operations on the key that the violation is about.
  const operations = historyView(recordedBars(page), page.key === null ? "" : `k${page.key}`, 0);
  const omitted =
    page.omitted > 0
      ? [
          make(
            "p",
            { class: "note" },
            `This page leaves out ${counted(page.omitted, "operation")} far from the violation.`,
          ),
        ]
      : [];
  element.append(heading(page.heading), operations.element, ...omitted, ...anomalies);
  operations.update();
}

/**
 * @param {HTMLElement} element
 * @param {import("./data.js").SweepPage} page
 * @param {import("./main.js").Hooks} hooks
 * @param {AbortSignal} signal
 */
export function sweepPage(element, page, hooks, signal) {
  const shownExample = make("div", { class: "example" });
  /** @type {HTMLElement[]} */
  const buttons = [];
  /** @type {(() => void) | undefined} */
  let openFirst;
  let ends = new AbortController();
  signal.addEventListener("abort", () => ends.abort());
  /**
   * Shows the run of an example instead of the one before.
   * @param {import("./data.js").RunPage} run
   * @param {string} cause
   * @param {number | string} seed that of the sweep; shrinking may have given the run another
   */
  const opener = (run, cause, seed) => {
    const open = () => {
      ends.abort();
      ends = new AbortController();
      for (const other of buttons) other.setAttribute("aria-current", String(other === button));
      const content = make("div", { class: "page" });
      shownExample.replaceChildren(
        make("h2", {}, `An example of ${cause}: seed ${seed}`),
        content,
      );
      runPage(content, run, hooks, ends.signal);
    };
    const click = () => {
      open();
      shownExample.scrollIntoView();
    };
    const button = make(
      "button",
      { type: "button", class: "opens", click },
      `Show seed ${seed}`,
    );
    buttons.push(button);
    openFirst ??= open;
    return button;
  };
  const plot = part(
    "Distributions",
    true,
    plotImage(page.plot, "The cumulative distributions of the metrics"),
  );
  // Settings are run to be compared. Other sweeps look for failures, so these come first.
  const isComparison = page.sweep.some((sweep) => sweep.setting);
  if (page.heading) element.append(heading(page.heading));
  if (isComparison)
    element.append(make("pre", { class: "wide", tabindex: 0 }, page.comparison), plot);
  for (const [position, sweep] of page.sweep.entries()) {
    const examples = page.examples[position] ?? [];
    const { causes, failures } = sweep;
    element.append(heading(page.headings[position]));
    const rows = causes
      .slice(0, ROWS_MAX)
      .map(({ cause, runs, example, message, checker, shrunk, "first-broken": rule }, index) =>
        make(
          "tr",
          {},
          make("th", { scope: "row" }, grouped(runs)),
          make(
            "td",
            {},
            `${message} (${checker}) `,
            ...(examples[index] ? [opener(examples[index], cause, example.seed)] : []),
          ),
          make("td", {}, rule ?? ""),
          make("td", {}, make("code", {}, shrunk ?? example.replay)),
        ),
      );
    const titles = ["runs", "an example", "broken rule", "run it again"].map((title) =>
      make("th", { scope: "col" }, title),
    );
    if (rows.length > 0) {
      element.append(
        make(
          "div",
          { class: "wide" },
          make(
            "table",
            {},
            make("thead", {}, make("tr", {}, ...titles)),
            make("tbody", {}, ...rows),
          ),
        ),
      );
    }
    const more = causes.length - rows.length;
    if (more > 0)
      element.append(make("p", { class: "note" }, `and ${counted(more, "more cause")}`));
    const reasons = Object.entries(sweep["unknown-because"]).map(
      ([why, { runs, "first-seed": seed }]) =>
        make("li", {}, `${why} (${counted(runs, "run")}, first seed ${seed})`),
    );
    if (reasons.length > 0) element.append(part("Not checked", true, make("ul", {}, ...reasons)));
    element.append(
      ...noticed(
        Object.entries(sweep.notices ?? {}).map(
          ([kind, runs]) => `${kind} (${counted(runs, "run")})`,
        ),
      ),
    );
    const checkers = Object.entries(sweep.checkers).map(([name, runs]) =>
      make("li", {}, `${name}: ${verdicts(runs)}`),
    );
    element.append(
      part(
        "The sweep in numbers",
        failures.length === 0 && !isComparison,
        figures(page.figures[position]),
        metricsTable(page.metrics[position]),
        make("h3", {}, "Checkers, in runs"),
        make("ul", {}, ...checkers),
        make("h3", {}, "Coverage, in runs"),
        coverage(sweep.coverage, "No coverage point was reached."),
        ...(sweep["never-reached"].length > 0
          ? [make("p", { class: "note" }, `Never reached: ${sweep["never-reached"].join(", ")}`)]
          : []),
      ),
    );
  }
  if (openFirst) {
    element.append(shownExample);
    openFirst();
  }
  if (!isComparison) element.append(plot);
}

/** The verdicts of a checker in all runs. @param {import("./data.js").CheckerRuns} runs */
function verdicts({ held, failed, "nothing-to-check": idle, why }) {
  const parts = [
    held > 0 ? `held in ${grouped(held)}` : "",
    failed > 0 ? `failed in ${grouped(failed)}` : "",
    idle > 0 ? `nothing to check in ${grouped(idle)} (${why})` : "",
  ];
  return parts.filter((part) => part !== "").join(", ");
}
