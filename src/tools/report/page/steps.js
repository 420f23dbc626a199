// The page of a counterexample: a sequence diagram with one row for each step, and below it the
// states of all nodes after the current step. `scene/steps.rs` describes its data.

import { draw, isKeyFor, make, moment, nameWithin } from "./dom.js";
import { fieldsAfter, isInGap } from "./state.js";

/** @typedef {import("./data.js").StepRow} StepRow */

/** The height of a line, and the width of all lanes and of one, in pixels. */
const STEP_HEIGHT = 28;
const LANES_WIDTH = 480;
const LANE_WIDTH_MIN = 64;
/** In a narrower window, the text of a step is below its arrows, and the row is this high. */
const WINDOW_WIDTH_MIN = 720;
const STACKED_HEIGHT = 64;
/** The margins of the page in such a window. */
const MARGINS = 40;

/** @typedef {{ laneWidth: number, rowHeight: number }} Grid */

/**
 * The diagram, the current step in full, and the states. It opens at the violation, which for
 * liveness is a last row with the final state.
 * @param {import("./data.js").Scene} scene
 * @param {import("./data.js").StepTable} table
 * @param {AbortSignal} signal removes the listener for keys
 */
export function stepsView(scene, { rows, states }, signal) {
  const nodes = scene.lanes.filter(({ group }) => !group);
  const names = nodes.map(({ name }) => name);
  const isStacked = innerWidth < WINDOW_WIDTH_MIN;
  const room = isStacked ? innerWidth - MARGINS : Math.min(LANES_WIDTH, innerWidth / 2);
  const laneWidth = Math.max(LANE_WIDTH_MIN, room / names.length);
  const rowHeight = isStacked ? STACKED_HEIGHT : STEP_HEIGHT;
  const grid = { laneWidth, rowHeight };
  const last = rows.length - 1;
  let current = last;

  const lines = rows.map((row, index) =>
    make(
      "li",
      { class: row.label || index === last ? "bad" : undefined, click: () => select(index) },
      make("b", {}, String(row.number ?? "end")),
      make("time", {}, `${moment(row["at-ns"])} s`),
      ...(row.repeats ? [make("em", { class: "repeats" }, "repeats")] : []),
      make("span", {}, row.action),
    ),
  );
  const drawings = rows.map((row, index) => stepDrawing(row, index, grid));
  const bands = rows.flatMap((_, index) => conditionBands(rows, index, grid));
  const width = laneWidth * names.length;
  const height = rowHeight * rows.length;
  const lanes = names.map((_, lane) =>
    draw("path", { class: "lane", d: `M${(lane + 0.5) * laneWidth} 0v${height}` }),
  );
  const heads = nodes.map((node) => make("b", { title: node.name }, nameWithin(node, laneWidth)));
  const diagram = make(
    "div",
    {
      class: isStacked ? "sequence stacked" : "sequence",
      tabindex: 0,
      style: `--lanes: ${width}px; --lane: ${laneWidth}px; --row: ${rowHeight}px`,
    },
    make("div", { class: "names" }, ...heads),
    draw("svg", { width, height, "aria-hidden": "true" }, ...bands, ...lanes, ...drawings),
    make("ol", {}, ...lines),
  );
  const text = make("p", { class: "current-step", "aria-live": "polite" });
  const table = make("div", { class: "states", tabindex: 0 });
  const attributes = { class: "steps", "aria-label": "The steps", tabindex: -1 };
  const element = make("section", attributes, diagram, text, table);

  /** @param {number} index */
  function select(index) {
    current = Math.max(0, Math.min(last, index));
    for (const [position, line] of lines.entries()) {
      line.setAttribute("aria-current", String(position === current));
      drawings[position].classList.toggle("chosen-step", position === current);
    }

    const { number, label, action, effects, conditions, "at-ns": ns } = rows[current];
    const sentence = effects.length > 0 ? `${action} ⇒ ${effects.join("; ")}.` : `${action}.`;
    const name = number === null ? "The end" : `Step ${number}`;
    const title = make("strong", {}, `${name}${label ? `, ${label}` : ""}: `);
    const lasting = conditions.map(({ lane, text }) => `${names[lane]} ${text}`).join("; ");
    text.replaceChildren(title, sentence, lasting && ` Meanwhile, ${lasting}.`);

    const isKnown = states.length > 0 && !isInGap(scene["state-gaps-ns"], ns);
    table.hidden = !isKnown;
    if (isKnown) table.replaceChildren(stateTable(names, states, current + 1));
    reveal();
  }

  /** Scrolls to the current row and to its first change, without moving the page. */
  function reveal() {
    const top = current * rowHeight;
    const lowest = top + rowHeight + 2 * STEP_HEIGHT - diagram.clientHeight;
    diagram.scrollTop = Math.max(lowest, Math.min(diagram.scrollTop, top - STEP_HEIGHT));
    const change = table.querySelector(".changed")?.closest("tr");
    if (change) table.scrollTop = change.offsetTop - 2 * STEP_HEIGHT;
  }

  /** @type {Record<string, () => number>} */
  const targets = {
    ArrowDown: () => current + 1,
    ArrowRight: () => current + 1,
    ArrowUp: () => current - 1,
    ArrowLeft: () => current - 1,
    Home: () => 0,
    End: () => last,
  };
  /** @param {KeyboardEvent} event */
  const onKey = (event) => {
    if (!targets[event.key] || !isKeyFor(event, element)) return;
    const before = current;
    select(targets[event.key]());
    // Beyond the first and the last step, the key scrolls the page.
    if (current !== before) event.preventDefault();
  };
  document.addEventListener("keydown", onKey, { signal });

  // The diagram has a height only when it is in the document.
  const resized = new ResizeObserver(reveal);
  resized.observe(diagram);
  signal.addEventListener("abort", () => resized.disconnect());

  select(last);
  return element;
}

/**
 * A band on the lane of each node that is down, paused, cut off or stalled in a row. It has a label
 * where it begins.
 * @param {StepRow[]} rows
 * @param {number} index
 * @param {Grid} grid
 */
function conditionBands(rows, index, { laneWidth, rowHeight }) {
  const y = index * rowHeight;
  return rows[index].conditions.flatMap(({ lane, kind, text }, position, all) => {
    const x = (lane + 0.5) * laneWidth;
    const box = { x: x - 8, y, width: 16, height: rowHeight };
    const band = draw("rect", { class: `condition ${kind}`, ...box });

    const before = rows[index - 1]?.conditions ?? [];
    const isNew = !before.some((other) => other.lane === lane && other.text === text);
    const isFirst = all.findIndex((other) => other.lane === lane) === position;
    if (!isNew || !isFirst) return [band];
    return [band, draw("text", { x: x - 11, y: y + 12, "text-anchor": "end" }, kind)];
  });
}

/**
 * The arrows and the mark of one step.
 * @param {StepRow} row
 * @param {number} index
 * @param {Grid} grid
 */
function stepDrawing({ arrows, lane, mark }, index, { laneWidth, rowHeight }) {
  const xOf = (/** @type {number} */ lane) => (lane + 0.5) * laneWidth;
  const yOf = (/** @type {number} */ row) => row * rowHeight + STEP_HEIGHT / 2;
  const y = yOf(index);
  const group = draw("g");

  for (const { from, to, name, "is-lost": isLost, "sent-row": sentRow } of arrows) {
    // A message waits beside the lane of its sender, and crosses in the row of its arrival.
    const side = to < from ? -1 : 1;
    const start = xOf(from) + side * (5 + 3 * Math.min(4, Math.floor(index - sentRow - 0.5)));
    const end = xOf(to) - side * (isLost ? laneWidth / 4 : 5);
    const route = `M${xOf(from)} ${yOf(sentRow)}H${start}V${y + 5}H${end}`;
    const tip = isLost ? "m-4-4l8 8m0-8l-8 8" : `m${-6 * side}-4l${6 * side} 4l${-6 * side} 4`;
    group.append(draw("path", { class: isLost ? "arrow lost" : "arrow", d: route + tip }));
    if (arrows.every((other) => other.name === name && other.from === from)) {
      const anchor = side > 0 ? "end" : "start";
      group.append(draw("text", { x: end - 8 * side, y, "text-anchor": anchor }, name));
    }
  }

  if (lane !== null && (mark || arrows.length === 0)) {
    const x = xOf(lane);
    const shape = mark === "stop" ? "m-5-5l10 10m0-10l-10 10" : "m-4 0a4 4 0 1 0 8 0a4 4 0 1 0-8 0";
    const kind = mark === "stop" ? "stop" : "input";
    group.append(draw("path", { class: kind, d: `M${x} ${y}${shape}` }));
    if (mark) group.append(draw("text", { x: x + 9, y: y + 4 }, mark));
  }
  return group;
}

/**
 * A table with a column for each node, and a row for each field. Changed values are marked.
 * @param {string[]} names
 * @param {import("./data.js").StateChange[]} states
 * @param {number} step the number of the row after which the states are shown, from 1
 */
function stateTable(names, states, step) {
  const nodes = names.map((_, lane) => {
    const own = states.filter((change) => change.lane === lane);
    const { rows, earlier } = fieldsAfter(own, step);
    return { values: new Map(rows), earlier };
  });
  // The row `self` only names the type, unless a state has no fields.
  const paths = new Set(nodes.flatMap(({ values }) => [...values.keys()]));
  if (paths.size > 1) paths.delete("self");

  /** @param {string} path @param {(typeof nodes)[number]} node */
  const cell = (path, { values, earlier }) => {
    const value = values.get(path) ?? "";
    if (!earlier.has(path)) return make("td", {}, value);
    const old = make("del", {}, earlier.get(path) ?? "");
    return make("td", { class: "changed" }, old, " ", make("ins", {}, value));
  };
  const heads = names.map((name) => make("th", { scope: "col" }, name));
  const lines = [...paths].map((path) =>
    make("tr", {}, make("th", { scope: "row" }, path), ...nodes.map((node) => cell(path, node))),
  );
  const head = make("thead", {}, make("tr", {}, make("th", { scope: "col" }, "state"), ...heads));
  return make("table", { class: "fields" }, head, make("tbody", {}, ...lines));
}
