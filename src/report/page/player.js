// The player of films. `film.rs` has laid out every frame; the player exchanges the shapes, and moves the dots of messages.
// With two films it has a switch, which keeps the time of the run.

import { draw, firstWhere, make, moment, sentence } from "./dom.js";

/**
 * @typedef {{ name: string, "is-node": boolean, region: string | null, x: number, y: number }} Spot
 * @typedef {{ name: string, height: number, shapes: string[], changes: [number, number[]][] }} Panel
 * @typedef {{ verdict: string, frames: { ms: number, ns: number }[], panels: Panel[], faults: [number, number, string][],
 *   captions: { frame: number, text: string, "is-wrong": boolean }[], places: Spot[],
 *   flights: Flight[], "is-lesson": boolean }} Film
 * @typedef {{ from: number, to: number, ms: number[], ns: number[] | null, "is-lost": boolean, label: string,
 *   description: string }} Flight
 * @typedef {{ crash: string } | { nodes: string[] } | { regions: string[] } | { power: true }} Mischief
 * @typedef {object} PlayerOptions
 * @property {[string, string]} [labels] the names of two films
 * @property {number} [side] the film that is shown first
 * @property {number} [from] the time of the run at which it begins to play; without it, the last frame is shown
 * @property {(side: number) => void} [onSwitch]
 * @property {(ns: number) => void} [onSeek] the reader has chosen a moment
 * @property {(mischief: Mischief, ns: number) => void} [onMischief] makes nodes, links and the plug into buttons
 */

const PANEL_WIDTH = 400;
/** With more dots in the air, their labels would hide each other. */
const LABELS_MAX = 8;
/** The room for one letter of a label, in pixels. */
const LETTER_WIDTH = 5.8;
/** The distance between the middle of a node and a dot that leaves or reaches it, in pixels. */
const NODE_RADIUS = 38;

/**
 * @param {Film[]} films one, or the two of a comparison
 * @param {PlayerOptions} options
 * @param {AbortSignal} signal stops it
 */
export function player(films, options, signal) {
  const start = matchMedia("(prefers-reduced-motion: reduce)").matches ? undefined : options.from;
  let side = options.side ?? films.length - 1;
  let [film, at, isPlaying, request] = [films[side], 0, false, 0];
  /** The drawing of each panel, and the position of the change that it shows. @type {{ svg: Element, shown: number }[]} */
  let views = [];
  const length = () => film.frames[film.frames.length - 1].ms;
  const frame = () => Math.max(0, firstWhere(film.frames.length, (it) => film.frames[it].ms > at) - 1);
  /** Converts between the film's time and the run's. @param {"ms" | "ns"} from @param {"ms" | "ns"} to @param {number} time */
  const converted = (from, to, time) => {
    const index = firstWhere(film.frames.length, (it) => film.frames[it][from] >= time);
    const [before, next] = [film.frames[index - 1], film.frames[index]];
    if (!before || !next) return (next ?? before)[to];
    return Math.round(before[to] + ((next[to] - before[to]) * (time - before[from])) / (next[from] - before[from]));
  };

  const dots = draw("svg", { class: "dots", "aria-hidden": true });
  const caption = make("p", { class: "caption", role: "status" });
  const opened = make("p", { class: "opened", role: "status" });
  const sequel = make("button", { type: "button", class: "sequel", click: () => flip() });
  const counter = make("b");
  const [clock, marks, columns] = [make("time"), make("div", { class: "marks" }), [make("div"), make("div")]];
  /** @param {string} label @param {string} shape @param {() => void} click */
  const button = (label, shape, click) => {
    const icon = draw("svg", { viewBox: "0 0 16 16" }, draw("path", { d: shape }));
    return make("button", { type: "button", title: label, "aria-label": label, click }, icon);
  };
  const toggle = button("Play", "", () => play(!isPlaying));
  const slider = make("input", { type: "range", step: "any", "aria-label": "Time", input: () => seek(Number(slider.value)) });

  /** The first step of a lesson sets the scene, so it is there from the beginning. */
  const captionNow = () => film.captions.findLast((it, index) => it.frame <= frame() || (film["is-lesson"] && index === 0));

  function paint() {
    const now = frame();
    film.panels.forEach(({ shapes, changes }, index) => {
      const shown = firstWhere(changes.length, (it) => changes[it][0] > now) - 1;
      if (views[index].shown !== shown) views[index].svg.innerHTML = changes[shown][1].map((it) => shapes[it]).join("");
      views[index].shown = shown;
    });
    const latest = captionNow();
    const said = film.captions.filter((it) => it.frame === latest?.frame).slice(-2);
    const text = said.map((it) => sentence(it.text).replace(/[^?]$/, "$&.")).join(" ");
    if (caption.textContent !== text) caption.textContent = text;
    caption.classList.toggle("is-wrong", said.some((it) => it["is-wrong"]));
    slider.value = String(at);
    slider.ariaValueText = clock.textContent = `${moment(converted("ms", "ns", at))} s`;
    const number = film["is-lesson"] && latest ? film.captions.indexOf(latest) + 1 : 0;
    counter.textContent = number > 0 ? `${number} / ${film.captions.length}` : "";
    sequel.hidden = !(options.labels && side === 0 && number === film.captions.length);
    const flying = film.flights.filter(({ ms }) => ms[0] <= at && at < Math.min(ms[1], length()));
    /** @type {{ x: number, y: number, half: number }[]} */
    const labels = [];
    dots.replaceChildren(...flying.map((flight) => dot(flight, flying.length <= LABELS_MAX ? labels : undefined)));
  }

  /**
   * A lost message gets half the way.
   *
   * @param {Flight} flight
   * @param {{ x: number, y: number, half: number }[]} [labels] the places of those that are drawn already; without it, no label
   */
  function dot({ from, to, ms, ns, label, description, "is-lost": isLost }, labels) {
    const [one, other] = [film.places[from], film.places[to]];
    const done = ns ? (converted("ms", "ns", at) - ns[0]) / (ns[1] - ns[0]) : (at - ms[0]) / (ms[1] - ms[0]);
    const [dx, dy] = [other.x - one.x, other.y - one.y];
    const edge = Math.min(0.4, NODE_RADIUS / Math.hypot(dx, dy));
    const isGone = isLost && done > 0.6;
    const share = edge + (1 - 2 * edge) * Math.min(isLost ? 0.6 : 1, done);
    const [x, y] = [one.x + dx * share, one.y + dy * share];
    const kind = isGone ? "is-lost" : one["is-node"] && other["is-node"] ? "" : "of-client";
    const heading = `translate(${x} ${y}) rotate(${(Math.atan2(dy, dx) * 180) / Math.PI})`;
    /** @type {Element[]} */
    const parts = [draw("circle", { cx: x, cy: y, r: 4 }), draw("path", { d: "M2 -3.5L10 0L2 3.5z", transform: heading })];
    const half = (label.length * LETTER_WIDTH) / 2;
    // The label leans towards the middle of the link, where it hides no node.
    const lean = Math.max(-half, Math.min(half, dx * (0.5 - share)));
    const place = { x: Math.max(half, Math.min(PANEL_WIDTH - half, x + lean)), y: y + (dy * (0.5 - share) > 0 ? 19 : -11), half };
    if (labels?.every((it) => Math.abs(it.y - place.y) > 11 || Math.abs(it.x - place.x) > it.half + half)) {
      labels.push(place);
      parts.push(draw("text", { x: place.x, y: place.y }, label));
    }
    return draw("g", { class: `packet ${kind}` }, draw("title", {}, description), ...parts);
  }

  /** Shows the content of a message. A moving dot is replaced before a click could end. @param {Event} event */
  function open({ target }) {
    const description = target instanceof Element && target.closest(".packet")?.querySelector("title")?.textContent;
    if (!description) return;
    play(false);
    opened.textContent = description;
  }

  /** @param {boolean} is */
  function play(is) {
    cancelAnimationFrame(request);
    isPlaying = is;
    opened.textContent = "";
    toggle.title = toggle.ariaLabel = is ? "Pause" : "Play";
    toggle.querySelector("path")?.setAttribute("d", is ? "M3 2h4v12H3zM9 2h4v12H9z" : "M4 2l10 6-10 6z");
    // A screen reader cannot keep up with the captions of a running film.
    caption.ariaLive = is ? "off" : "polite";
    if (is && at >= length()) at = 0;
    let before = performance.now();
    const tick = () => {
      // A page in the background gets no frames, and goes on where it was.
      at = Math.min(length(), at + Math.min(100, performance.now() - before));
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

  /** Goes to the next or the previous step of a lesson, or frame in which something changes. @param {1 | -1} by */
  function step(by) {
    const changes = film["is-lesson"] ? [] : film.panels.flatMap((panel) => panel.changes.map(([it]) => it));
    const all = [...changes, ...film.captions.map((it) => it.frame)].filter((it) => (it - frame()) * by > 0);
    seek(film.frames[all.length > 0 ? by * Math.min(...all.map((it) => it * by)) : frame()].ms);
  }

  /** The buttons on the cluster: nodes, links within a region or between regions, and the plug. @param {number} height */
  function targets(height) {
    const nodes = film.places.filter((it) => it["is-node"]);
    /** @param {Spot[]} spots @param {string} kind @param {string} label @param {Mischief} mischief @param {string[]} text */
    const target = (spots, kind, label, mischief, ...text) => {
      const mean = (/** @type {"x" | "y"} */ axis) => spots.reduce((sum, it) => sum + it[axis], 0) / spots.length;
      const [x, y] = [mean("x"), mean("y")];
      const style = spots.length > 0 ? `left: ${(x / PANEL_WIDTH) * 100}%; top: ${(y / height) * 100}%` : undefined;
      // After the end of the film, the fault goes into its first part, where something has happened and more will.
      const click = () => options.onMischief?.(mischief, converted("ms", "ns", at < length() ? at : length() / 3));
      const look = { class: `target ${kind}`, style, title: label, "aria-label": label };
      return make("button", { type: "button", ...look, click }, ...text);
    };
    const regions = [...new Set(nodes.flatMap((it) => it.region ?? []))];
    const links = nodes.flatMap((one, index) =>
      nodes.slice(index + 1).flatMap((other) => {
        if (regions.length === 2 && one.region && other.region && one.region !== other.region) return [];
        return [target([one, other], "cut", `Cut the link ${one.name} – ${other.name}`, { nodes: [one.name, other.name] }, "✂")];
      }),
    );
    // Under the links between the regions, where it hides no message.
    const gap = [{ ...nodes[0], x: PANEL_WIDTH / 2, y: height - 18 }];
    return [
      ...(regions.length === 2 ? [target(gap, "regions", `Cut the link ${regions.join(" – ")}`, { regions }, "✂ Cut")] : []),
      ...nodes.map((it) => target([it], "crash", `Crash ${it.name}`, { crash: it.name })),
      ...links,
      target([], "plug", "Take the power from all nodes", { power: true }, "Pull the plug"),
    ];
  }

  /** Shows the film of the current side. @param {number | undefined} ns the time of the run; without it, the end */
  function load(ns, plays = true) {
    film = films[side];
    views = film.panels.map(({ height }) => ({ svg: draw("svg", { viewBox: `0 0 ${PANEL_WIDTH} ${height}` }), shown: -1 }));
    const panels = film.panels.map(({ name }, index) => make("div", { class: "panel", "data-name": name }, views[index].svg));
    const [cluster, ...others] = panels;
    dots.setAttribute("viewBox", `0 0 ${PANEL_WIDTH} ${film.panels[0].height}`);
    cluster.append(dots, ...(options.onMischief ? targets(film.panels[0].height) : []));
    // The storage of a single node has the right column to itself.
    const isSingle = film.places.filter((place) => place["is-node"]).length === 1;
    const hasFiles = film.panels.some(({ name }) => name === "files");
    const left = isSingle && hasFiles ? ["messages", "answers"] : ["messages"];
    const isLeft = (/** @type {HTMLElement} */ panel) => left.includes(panel.dataset.name ?? "");
    element.classList.toggle("single-node", isSingle);
    columns[0].replaceChildren(cluster, opened, ...others.filter(isLeft));
    columns[1].replaceChildren(...others.filter((panel) => !isLeft(panel)));
    lever.ariaChecked = String(side === 0);
    lever.textContent = sentence(options.labels?.[side] ?? "");
    sequel.textContent = `Now ${options.labels?.[1]} →`;
    /** @param {string} kind @param {string} title @param {number} from */
    const mark = (kind, title, from, to = from) =>
      make("i", { class: kind, title, style: `left: ${(from / length()) * 100}%; width: ${((to - from) / length()) * 100}%` });
    marks.replaceChildren(
      ...film.faults.map(([from, to, kind]) => mark("of-fault", kind, from, to)),
      ...film.captions.map((it) => mark(it["is-wrong"] ? "is-wrong" : "", it.text, film.frames[it.frame].ms)),
    );
    slider.max = String(length());
    element.dataset.verdict = film.verdict;
    at = ns === undefined ? length() : converted("ns", "ms", ns);
    play(plays && at < length());
    paint();
  }

  /** Shows the other film. */
  function flip() {
    const ns = at < length() && !film["is-lesson"] ? converted("ms", "ns", at) : undefined;
    side = 1 - side;
    // A lesson begins again. So does a film that has ended, if it has played by itself before.
    if (ns === undefined) load(start === undefined && !film["is-lesson"] ? undefined : 0, start !== undefined);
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
  );
  const element = make(
    "section",
    { class: "player", "aria-label": "The run as an animation" },
    make("div", { class: "console" }, ...(options.labels ? [lever] : []), transport),
    make("div", { class: "narration" }, counter, caption, sequel),
    make("div", { class: "panels", pointerdown: open }, ...columns),
  );
  signal.addEventListener("abort", () => play(false));
  // A lesson is read from its beginning.
  load(start ?? (film["is-lesson"] ? 0 : undefined), start !== undefined);
  return element;
}
