// The player of animations. `animation.rs` has laid out every frame; the player exchanges the
// shapes, and moves the dots of messages. With two animations it has a switch, which keeps the time
// of the run.

import { draw, firstWhere, isKeyFor, make, moment, sentence } from "./dom.js";
import { PANEL_WIDTH, drawDots } from "./dots.js";
import { clusterButtons, inspect } from "./inspector.js";

/**
 * @typedef {{ lane: number, name: string, "is-node": boolean, region: string | null, x: number,
 *   y: number }} Spot
 * @typedef {{ name: string, height: number, shapes: string[], changes: [number, number[]][] }}
 *   Panel
 * @typedef {{ "from-ns": number, "to-ns": number }} TimeSpan
 * @typedef {{ verdict: string, frames: { ms: number, ns: number }[], panels: Panel[],
 *   faults: [number, number, string][], places: Spot[], flights: Flight[], "is-lesson": boolean,
 *   captions: { frame: number, text: string, "is-wrong": boolean, "sets-scene": boolean }[],
 *   states: import("./data.js").StateChange[], "state-gaps-ns": number[][],
 *   roles: (TimeSpan & { lane: number, text: string })[],
 *   absences: (TimeSpan & { lane: number, text: string, "is-pause": boolean })[],
 *   cuts: (TimeSpan & { links: number[][] })[], "dead-links": number[][],
 *   "link-marks": { ends: number[], x: number, y: number }[] }} Animation
 * @typedef {{ from: number, to: number, ms: number[], ns: number[] | null, "is-lost": boolean,
 *   label: string, event: number, number: number, "in-flight-ns": number[], name: string,
 *   fields: [string, string][] }} Flight
 * @typedef {{ speed: number, selected: import("./inspector.js").Selected }} Choices
 * @typedef {object} PlayerOptions
 * @property {[string, string]} [labels] the names of two animations
 * @property {number} [side] the animation that is shown first
 * @property {number} [from] the time of the run at which it begins to play; without it, the last
 *   frame is shown
 * @property {Choices} [choices] those of the reader, which the next player can take over
 * @property {(side: number) => void} [onSwitch]
 * @property {(ns: number) => void} [onSeek] the reader has chosen a moment
 * @property {(action: import("./inspector.js").Action, ns: number) => void} [onAction] the reader
 *   acts, after all events up to this time
 * @property {HTMLElement} [exit] a button beside the caption
 */

const SPEEDS = [0.25, 0.5, 1, 2, 4];

/** The shapes of a panel in a frame. @param {Panel} panel @param {number} frame */
function shapesAt({ shapes, changes }, frame) {
  const latest = firstWhere(changes.length, (index) => changes[index][0] > frame) - 1;
  return changes[latest][1].map((index) => shapes[index]);
}

/**
 * For each shape, whether it is new. One that has only moved, as in a list that scrolls, is not.
 * @param {string[]} shapes
 * @param {string[]} earlier
 */
function areNew(shapes, earlier) {
  const look = (/** @type {string} */ shape) => shape.replace(/ (c?x|c?y|d|width|rx)="[^"]*"/g, "");
  const [now, before] = [new Set(shapes), new Set(earlier)];
  const moved = earlier.filter((shape) => !now.has(shape)).map(look);
  return shapes.map((shape) => {
    if (before.has(shape)) return false;
    const index = moved.indexOf(look(shape));
    if (index >= 0) moved.splice(index, 1);
    return index < 0;
  });
}

/**
 * Replaces the children of an element if they differ. A button that is replaced in each frame could
 * not be clicked.
 * @param {Element} parent
 * @param {Element[]} children
 */
function updateChildren(parent, children) {
  const old = [...parent.children];
  const isSame = (/** @type {Element} */ child, index = 0) => child.isEqualNode(old[index]);
  if (old.length === children.length && children.every(isSame)) return;
  const focused = old.findIndex((child) => child === document.activeElement);
  parent.replaceChildren(...children);
  /** @type {HTMLElement | undefined} */ (children[focused])?.focus();
}

/**
 * @param {Animation[]} animations one, or the two of a comparison
 * @param {PlayerOptions} options
 * @param {AbortSignal} signal stops it
 */
export function player(animations, options, signal) {
  const start = matchMedia("(prefers-reduced-motion: reduce)").matches ? undefined : options.from;
  let side = options.side ?? animations.length - 1;
  let [animation, at, isPlaying, request] = [animations[side], 0, false, 0];
  const choices = options.choices ?? { speed: 1, selected: {} };
  /** The drawing of each panel. @type {SVGSVGElement[]} */
  let views = [];
  /** The frames at which a step ends, in order. @type {number[]} */
  let stops = [];
  let drawnFrame = -1;
  /** The parts of the cluster that no label may hide. @type {import("./dots.js").Box[]} */
  let obstacles = [];
  const length = () => animation.frames[animation.frames.length - 1].ms;
  const frame = () =>
    Math.max(0, firstWhere(animation.frames.length, (it) => animation.frames[it].ms > at) - 1);
  /**
   * Converts between the animation's time and the run's.
   * @param {"ms" | "ns"} from
   * @param {"ms" | "ns"} to
   * @param {number} time
   */
  const converted = (from, to, time) => {
    const index = firstWhere(animation.frames.length, (it) => animation.frames[it][from] >= time);
    const [before, next] = [animation.frames[index - 1], animation.frames[index]];
    if (!before || !next) return (next ?? before)[to];
    return Math.round(
      before[to] + ((next[to] - before[to]) * (time - before[from])) / (next[from] - before[from]),
    );
  };

  const dots = draw("svg", { class: "dots", "aria-hidden": "true" });
  const caption = make("p", { class: "caption", role: "status" });
  const targets = make("div");
  const sections = ["title", "actions", "content"].map((name) => make("div", { class: name }));
  const inspector = make("section", { class: "inspector", "aria-label": "Selection" }, ...sections);
  const hint = "Click a node or a message. ← → step, space plays.";
  const speed = make(
    "select",
    { "aria-label": "Speed", change: () => (choices.speed = Number(speed.value)) },
    ...SPEEDS.map((value) =>
      make("option", { value, selected: value === choices.speed }, `${value}×`),
    ),
  );
  const sequel = make("button", { type: "button", class: "sequel", click: () => flip() });
  const counter = make("b");
  const [clock, marks, columns] = [
    make("time"),
    make("div", { class: "marks" }),
    [make("div"), make("div")],
  ];
  /** @param {string} label @param {string} shape @param {() => void} click */
  const button = (label, shape, click) => {
    const icon = draw("svg", { viewBox: "0 0 16 16" }, draw("path", { d: shape }));
    return make("button", { type: "button", title: label, "aria-label": label, click }, icon);
  };
  const toggle = button("Play", "", () => play(!isPlaying));
  const slider = make("input", {
    type: "range",
    step: "any",
    "aria-label": "Time",
    input: () => seek(Number(slider.value)),
  });

  const captionNow = () =>
    animation.captions.findLast((caption) => caption.frame <= frame() || caption["sets-scene"]);

  /** The end of the previous step. The animation rests on a caption for two frames. */
  const stepStart = () => {
    const isResting = animation.captions.some((caption) => caption.frame === frame() - 1);
    return stops.findLast((stop) => stop < frame() - Number(isResting)) ?? 0;
  };

  function paintPanels() {
    drawnFrame = frame();
    for (const [index, panel] of animation.panels.entries()) {
      const shapes = shapesAt(panel, drawnFrame);
      views[index].innerHTML = shapes.join("");
      areNew(shapes, shapesAt(panel, stepStart())).forEach((isNew, position) =>
        views[index].children[position]?.classList.toggle("changed", isNew),
      );
    }
    /** @type {NodeListOf<SVGGraphicsElement>} */
    const solid = views[0].querySelectorAll(":scope > :not(.region, .grid, .gap)");
    obstacles = [...solid].map((shape) => shape.getBBox());
  }

  function paintSelection() {
    const [{ onAction }, { selected }, now] = [options, choices, () => converted("ms", "ns", at)];
    /** @type {import("./inspector.js").Inspection} */
    const inspection = {
      animation,
      ns: now(),
      frame: frame(),
      since: stepStart(),
      selected,
      select,
    };
    inspection.act =
      onAction &&
      ((action) => {
        play(false);
        onAction(action, now());
      });
    updateChildren(targets, clusterButtons(inspection));
    inspect(inspection).forEach((content, index) => updateChildren(sections[index], content));
    inspector.hidden = !sections[0].hasChildNodes();
  }

  /** @param {import("./inspector.js").Selected} selected */
  function select(selected) {
    choices.selected = selected;
    // The buttons of another node look the same.
    for (const section of sections) section.replaceChildren();
    play(false);
    paintSelection();
  }

  function paint() {
    if (drawnFrame !== frame()) paintPanels();
    paintSelection();
    const latest = captionNow();
    const said = animation.captions.filter((it) => it.frame === latest?.frame).slice(-3);
    const sentences = said.map(({ text }) => sentence(text).replace(/[^?]$/, "$&."));
    const text = sentences.join(" ") || "Play or step forward to see what happens.";
    if (caption.textContent !== text) caption.textContent = text;
    caption.classList.toggle(
      "is-wrong",
      said.some((it) => it["is-wrong"]),
    );
    slider.value = String(at);
    slider.ariaValueText = clock.textContent = `${moment(converted("ms", "ns", at))} s`;
    const number = animation["is-lesson"] && latest ? animation.captions.indexOf(latest) + 1 : 0;
    counter.textContent = number > 0 ? `${number} / ${animation.captions.length}` : "";
    sequel.hidden = !(options.labels && side === 0 && number === animation.captions.length);
    const now = { ms: at, ns: converted("ms", "ns", at) };
    dots.replaceChildren(...(at < length() ? drawDots(animation, now, obstacles) : []));
  }

  /** A moving dot is replaced before a click on it could end. @param {Event} event */
  function onPointerDown({ target }) {
    const packet = target instanceof Element && target.closest(".packet");
    if (packet) select({ message: Number(packet.getAttribute("data-event")) });
  }

  /** @param {KeyboardEvent} event */
  function onKey(event) {
    const { target, key } = event;
    if (!(target instanceof Element) || !isKeyFor(event, element)) return;
    const presses = key === " " && target.closest("button, summary");
    const command = {
      ArrowRight: () => step(1),
      ArrowLeft: () => step(-1),
      " ": () => play(!isPlaying),
      Escape: () => select({}),
    }[key];
    if (presses || !command) return;
    event.preventDefault();
    command();
  }

  /**
   * After a click of the mouse, space must play, and not press that button again.
   * @param {MouseEvent} click
   */
  function onClick({ detail, target }) {
    if (detail > 0 && target !== speed) element.focus({ preventScroll: true });
  }

  /** @param {boolean} is */
  function play(is) {
    cancelAnimationFrame(request);
    isPlaying = is;
    toggle.title = toggle.ariaLabel = is ? "Pause" : "Play";
    toggle
      .querySelector("path")
      ?.setAttribute("d", is ? "M3 2h4v12H3zM9 2h4v12H9z" : "M4 2l10 6-10 6z");
    // A screen reader cannot keep up with the captions of a running animation.
    caption.ariaLive = is ? "off" : "polite";
    if (is && at >= length()) at = 0;
    let before = performance.now();
    const tick = () => {
      // A page in the background gets no frames, and goes on where it was.
      at = Math.min(length(), at + choices.speed * Math.min(100, performance.now() - before));
      before = performance.now();
      paint();
      if (at < length()) request = requestAnimationFrame(tick);
      else play(false);
    };
    if (is) request = requestAnimationFrame(tick);
  }

  /** @param {number} ms */
  function seek(ms) {
    at = ms;
    play(false);
    paint();
    options.onSeek?.(converted("ms", "ns", at));
  }

  /** @param {1 | -1} direction */
  function step(direction) {
    const next = stops.find((stop) => stop > frame()) ?? frame();
    seek(animation.frames[direction > 0 ? next : stepStart()].ms);
  }

  /**
   * Shows the animation of the current side.
   * @param {number | undefined} ns the time of the run; without it, the end
   */
  function load(ns, plays = true) {
    animation = animations[side];
    // A step of a lesson is a caption. Otherwise each change is one too.
    const changes = animation["is-lesson"]
      ? []
      : animation.panels.flatMap((panel) => panel.changes);
    stops = [...changes.map(([frame]) => frame), ...animation.captions.map(({ frame }) => frame)];
    stops.sort((one, other) => one - other);
    drawnFrame = -1;
    // Another run numbers its events differently.
    delete choices.selected.message;
    views = animation.panels.map(({ height }) =>
      draw("svg", { viewBox: `0 0 ${PANEL_WIDTH} ${height}` }),
    );
    const panels = animation.panels.map(({ name }, index) =>
      make("div", { class: "panel", "data-name": name }, views[index]),
    );
    const [cluster, ...others] = panels;
    dots.setAttribute("viewBox", `0 0 ${PANEL_WIDTH} ${animation.panels[0].height}`);
    cluster.append(dots, targets);
    // The storage of a single node has the right column to itself.
    const isSingle = animation.places.filter((place) => place["is-node"]).length === 1;
    const hasFiles = animation.panels.some(({ name }) => name === "files");
    const left = isSingle && hasFiles ? ["messages", "answers"] : ["messages"];
    const isLeft = (/** @type {HTMLElement} */ panel) => left.includes(panel.dataset.name ?? "");
    element.classList.toggle("single-node", isSingle);
    columns[0].replaceChildren(
      cluster,
      inspector,
      make("p", { class: "hint" }, hint),
      ...others.filter(isLeft),
    );
    columns[1].replaceChildren(...others.filter((panel) => !isLeft(panel)));
    lever.ariaChecked = String(side === 0);
    lever.textContent = sentence(options.labels?.[side] ?? "");
    sequel.textContent = `Now ${options.labels?.[1]} →`;
    /** @param {string} kind @param {string} title @param {number} from */
    const mark = (kind, title, from, to = from) =>
      make("i", {
        class: kind,
        title,
        style: `left: ${(from / length()) * 100}%; width: ${((to - from) / length()) * 100}%`,
      });
    marks.replaceChildren(
      ...animation.faults.map(([from, to, kind]) => mark("of-fault", kind, from, to)),
      ...animation.captions.map((it) =>
        mark(it["is-wrong"] ? "is-wrong" : "", it.text, animation.frames[it.frame].ms),
      ),
    );
    slider.max = String(length());
    element.dataset.verdict = animation.verdict;
    at = ns === undefined ? length() : converted("ns", "ms", ns);
    play(plays && at < length());
    paint();
  }

  /** Shows the other animation. */
  function flip() {
    // The two sides of a lesson have their own steps, until a visitor has changed it.
    const keepsTime = at < length() && (!animation["is-lesson"] || options.exit);
    const ns = keepsTime ? converted("ms", "ns", at) : undefined;
    side = 1 - side;
    // A lesson begins again. So does an animation that has ended, if it has played by itself
    // before.
    if (ns === undefined)
      load(start === undefined && !animation["is-lesson"] ? undefined : 0, start !== undefined);
    else load(ns, isPlaying);
    options.onSwitch?.(side);
  }

  const lever = make("button", { type: "button", class: "lever", role: "switch", click: flip });
  lever.ariaLabel = sentence(options.labels?.[0] ?? "");
  const transport = make(
    "div",
    { class: "transport" },
    button("The previous step", "M3 2h2v12H3zM14 2L6 8l8 6z", () => step(-1)),
    toggle,
    button("The next step", "M11 2h2v12h-2zM2 2l8 6-8 6z", () => step(1)),
    make("div", { class: "track" }, marks, slider),
    clock,
    speed,
  );
  const element = make(
    "section",
    { class: "player", "aria-label": "The run as an animation", tabindex: -1, click: onClick },
    make("div", { class: "console" }, ...(options.labels ? [lever] : []), transport),
    make("div", { class: "narration" }, counter, caption, sequel, options.exit ?? ""),
    make("div", { class: "panels", pointerdown: onPointerDown }, ...columns),
  );
  signal.addEventListener("abort", () => play(false));
  document.addEventListener("keydown", onKey, { signal, capture: true });
  // A lesson is read from its beginning.
  load(options.from || (start ?? (animation["is-lesson"] ? 0 : undefined)), start !== undefined);
  // Shapes can be measured only when the caller has put them into the page.
  queueMicrotask(() => {
    paintPanels();
    paint();
  });
  return element;
}
