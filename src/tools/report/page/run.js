// The page of a run. Its animation is at the top; below it, side by side, are the explanation, the
// picture, and the details of the current event. A counterexample that lists its messages opens
// with those steps instead.

import { counted, grouped, isKeyFor, make, moment } from "./dom.js";
import { knownOf } from "./data.js";
import { details } from "./details.js";
import { filter, offAtFirst } from "./filter.js";
import { copied, coverage, explanation, metricsTable, noticed, part } from "./head.js";
import { figures, plotImage, runHeading } from "./head.js";
import { help } from "./help.js";
import { historyView, keyWord, runBars, runGaps } from "./history.js";
import { ZOOM_MIN } from "./layout.js";
import { picture } from "./picture.js";
import { player } from "./player.js";
import { eventSearch } from "./search.js";
import { stepsView } from "./steps.js";

const ZOOM = 1.6;
const ZOOM_MAX = ZOOM ** 7;
/** A zoom is visible if it changes the height of the picture by at least this share. */
const VISIBLE = 0.04;

/**
 * @param {HTMLElement} element
 * @param {import("./data.js").RunPage} page
 * @param {import("./main.js").Hooks} hooks
 * @param {AbortSignal} signal removes the listeners that are outside of the element
 * @returns {void}
 */
export function runPage(element, page, hooks, signal) {
  const { scene } = page;
  if (!scene.steps?.rows.length || hooks.hasPlayer) return eventsPage(element, page, hooks, signal);

  const leaves = new AbortController();
  const showEvents = () => {
    leaves.abort();
    element.replaceChildren();
    const returns = new AbortController();
    eventsPage(element, page, hooks, AbortSignal.any([signal, returns.signal]));

    const showSteps = () => {
      returns.abort();
      element.replaceChildren();
      runPage(element, page, hooks, signal);
      /** @type {HTMLElement} */ (element.querySelector(".steps")).focus();
    };
    const back = make("button", { click: showSteps }, "Back to the steps");
    element.querySelector("header")?.after(make("p", { class: "note" }, back));
    back.scrollIntoView({ block: "nearest" });
  };
  const others = scene["also-violated"].map(([, text]) => `Also violated: ${text}.`);
  const contradiction = scene.contradiction ? [`${scene.contradiction}.`] : [];
  const remarks = [...contradiction, ...(scene.diagnosis ?? []), ...others];
  element.append(
    runHeading(page, knownOf(page)),
    stepsView(scene, scene.steps, AbortSignal.any([signal, leaves.signal])),
    ...remarks.map((remark) => make("p", {}, remark)),
    make(
      "p",
      { class: "note" },
      "← → move through the steps. ",
      make("button", { click: showEvents }, "Show all events"),
    ),
    ...(page.scenario ? [part("The scenario", false, make("pre", {}, page.scenario))] : []),
  );
}

/** @type {typeof runPage} */
function eventsPage(element, page, hooks, signal) {
  const known = knownOf(page);
  const { events, focus, opening } = known;
  // At first, two chains of causes are marked: the one to the first mistake, and the one to the
  // violation.
  const past = new Set([...known.past(opening), ...known.past(focus)]);
  /** @type {import("./layout.js").View} */
  const view = {
    at: opening,
    past,
    zoom: 1,
    node: "",
    off: offAtFirst(known, past),
    opened: [0, 0],
    isNarrow: false,
  };

  const actions = {
    /** @param {number} index */
    select: (index) => {
      view.at = Math.max(0, Math.min(events.length - 1, index));
      view.past = known.past(view.at);
      drawing.update(view.at);
      drawing.reveal(view.at, false);
      showDetails();
      takeKeys();
    },
    /** @param {string} name */
    node: (name) => {
      view.node = view.node === name ? "" : name;
      drawing.update(view.at);
      showDetails();
      aside.querySelector(".chosen")?.scrollIntoView({ block: "nearest" });
    },
    /** @param {number} from @param {number} to */
    open: (from, to) => {
      view.opened = [from, to];
      actions.select(from);
    },
    /** @param {number} ns */
    missing: (ns) => {
      const command = `${page.run.replay} --report page.html --at ${moment(ns)}s`;
      aside.replaceChildren(
        make("h3", {}, "Events that are left out"),
        make(
          "p",
          {},
          "The page of a long run contains only the events around a few moments. " +
            "This command writes a page around this moment:",
        ),
        copied(command, "Show these events"),
      );
    },
  };
  const drawing = picture(known, view, actions);
  const onSeek = (/** @type {number} */ ns) =>
    drawing.reveal(Math.min(events.length - 1, known.after(ns)), true);
  /** @param {number} index */
  const show = (index) => {
    actions.select(index);
    // If the details are below the picture, their beginning must be visible too.
    middle.scrollIntoView({ block: aside.offsetLeft === middle.offsetLeft ? "start" : "nearest" });
  };
  /** @param {number} ns */
  const showMissing = (ns) => {
    actions.missing(ns);
    aside.scrollIntoView({ block: "nearest" });
  };
  const steps = explanation(known, show, showMissing);
  const aside = make("aside", {
    class: "details",
    "aria-label": "The current event",
    "aria-live": "polite",
  });

  /** Zooms until the change is visible, or to the limit. @param {number} factor */
  const zoom = (factor) => {
    const before = drawing.height();
    do {
      view.zoom = Math.max(ZOOM_MIN, Math.min(ZOOM_MAX, view.zoom * factor));
      drawing.update(view.at);
    } while (
      Math.abs(drawing.height() / before - 1) < VISIBLE &&
      view.zoom > ZOOM_MIN &&
      view.zoom < ZOOM_MAX
    );
    less.disabled = view.zoom === ZOOM_MIN;
    more.disabled = view.zoom === ZOOM_MAX;
  };
  /** @param {number} step */
  const go = (step) => actions.select(drawing.next(view.at, step));
  const ends = [
    () => actions.select(drawing.next(-1, 1)),
    () => actions.select(drawing.next(events.length, -1)),
  ];
  const dialog = help();
  const filters = filter(known, view.off, () => drawing.update(view.at));
  /** @param {boolean} isOpen */
  const openFilter = (isOpen) => {
    filters.hidden = !isOpen;
    toggle.setAttribute("aria-expanded", String(isOpen));
  };
  const toggle = make(
    "button",
    {
      "aria-expanded": "false",
      "aria-controls": "filter",
      click: () => openFilter(filters.hidden),
    },
    "Filter",
  );
  const slider = make("input", {
    type: "range",
    min: 0,
    max: Math.max(0, events.length - 1),
    "aria-label": "Moment",
    input: () => actions.select(drawing.next(Number(slider.value) - 1, 1)),
  });
  /** @param {string} text @param {string} title @param {() => void} click */
  const button = (text, title, click) =>
    make("button", { title, "aria-label": title, click }, text);
  const less = button("−", "Less detail", () => zoom(1 / ZOOM));
  const more = button("+", "More detail", () => zoom(ZOOM));
  const tools = make(
    "div",
    { class: "tools", role: "toolbar", "aria-label": "Moment, zoom and filter" },
    button("↑", "The previous event", () => go(-1)),
    button("↓", "The next event", () => go(1)),
    slider,
    less,
    more,
    toggle,
    make("button", { title: "Keys and symbols", click: () => dialog.showModal() }, "Legend"),
  );
  const middle = make(
    "section",
    {
      class: "middle",
      "aria-label": "What happened",
      keydown: (/** @type {KeyboardEvent} */ event) => event.key === "Escape" && openFilter(false),
    },
    tools,
    filters,
    eventSearch(known, view, actions.select),
    drawing.element,
  );

  const main = make("main", { tabindex: -1 }, steps, middle, aside);

  /** Once the reader has selected an event, the arrow keys move from there. */
  function takeKeys() {
    if (!main.contains(document.activeElement)) main.focus({ preventScroll: true });
  }

  function showDetails() {
    aside.replaceChildren(details(known, view, actions, hooks));
    slider.value = String(view.at);
    slider.setAttribute("aria-valuetext", `${moment(events[view.at]?.["at-ns"] ?? 0)} s`);
    for (const line of steps.querySelectorAll("button")) {
      const isCurrent = Number(line.dataset.index) === view.at;
      line.setAttribute("aria-current", String(isCurrent));
    }
  }

  /** @type {Record<string, () => void>} */
  const keys = {
    ArrowDown: () => go(1),
    ArrowRight: () => go(1),
    ArrowUp: () => go(-1),
    ArrowLeft: () => go(-1),
    Home: ends[0],
    End: ends[1],
    "+": () => zoom(ZOOM),
    "=": () => zoom(ZOOM),
    "-": () => zoom(1 / ZOOM),
    "?": () => dialog.showModal(),
    v: () => show(focus),
  };
  document.addEventListener(
    "keydown",
    (event) => {
      // The keys that the browser does not use work wherever the page is scrolled to.
      const part = event.key.length === 1 ? document.documentElement : main;
      if (!keys[event.key] || event.defaultPrevented || !isKeyFor(event, part)) return;
      event.preventDefault();
      keys[event.key]();
    },
    { signal },
  );

  const bars = runBars(known, show, showMissing);
  // At first, the history has only the operations on the key that the violation is about.
  const named = known.scene.operations.find(({ proves }) => proves === "named");
  const around = events[known.after(known.scene["around-ns"])]?.event ?? 0;
  const early = known.scene["operations-before-final-reads"];
  const remark = early === null ? "" : ` (the run has ${grouped(early)} before its final reads)`;
  const gaps = runGaps(known);
  const operations = historyView(bars, keyWord(named?.key), around, { gaps, remark });
  const seen = part("What clients saw", true, operations.element);
  // If clients saw the violation, their operations explain it best.
  const isOfClients = known.scene["is-seen"] && bars.some((bar) => bar.proof !== "");
  const points = page.run["never-reached"];
  const missing = points.length > 0 ? [make("p", {}, `Never reached: ${points.join(", ")}.`)] : [];
  element.append(
    runHeading(page, known, show),
    ...(hooks.hasPlayer ? [] : [player([page.animation], { onSeek }, signal)]),
    ...(isOfClients ? [seen] : []),
    main,
    ...(isOfClients ? [] : [seen]),
    ...noticed(
      (page.run.notices ?? []).map(
        (it) =>
          `${it.kind} (${it.machines.join(", ")}, ${counted(it.count, "time")}): ${it.reason}`,
      ),
    ),
    part(
      "The run in numbers",
      true,
      figures(page.figures),
      ...(page.scene.plot ? [plotImage(page.scene.plot, "Latency and throughput over time")] : []),
      metricsTable(page.metrics),
      make("h3", {}, "Coverage"),
      coverage(page.run.coverage, "No coverage point was reached."),
      ...missing,
    ),
    ...(page.scenario ? [part("The scenario", false, make("pre", {}, page.scenario))] : []),
    dialog,
  );
  /** Zooms out until everything that led to the violation is in view, if that is possible. */
  function openAtFocus() {
    const first = known.ranks.findIndex((rank, index) => rank === 3 || index === focus);
    while (!drawing.fits(first, focus) && view.zoom > ZOOM_MIN) zoom(1 / ZOOM);
    drawing.reveal(drawing.fits(opening, focus) ? focus : opening, true);
  }

  let width = 0;
  const resized = new ResizeObserver(() => {
    if (element.clientWidth === width) return;
    const isFirst = width === 0;
    width = element.clientWidth;
    // The picture comes last, because it takes the remaining height.
    operations.update();
    drawing.update(view.at);
    if (isFirst) openAtFocus();
  });
  resized.observe(element);
  signal.addEventListener("abort", () => resized.disconnect());
  showDetails();
}
