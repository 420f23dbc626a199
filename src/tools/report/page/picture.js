// The picture: a lane for each node and client, arrows for messages, and a text for each event.
// Time runs downwards.
//
// Only the visible part is drawn. The content of the scroller has the height of the whole picture;
// one sheet in it stays in view, and is drawn again whenever the reader scrolls.

import { counted, draw, make, moment, nameWithin, oneLine, span } from "./dom.js";
import { said } from "./data.js";
import { MISSING, layout } from "./layout.js";
import { distance, sentMessages } from "./arrows.js";
import { bands } from "./bands.js";
import { FAULT, FAULTS_MAX, drawBands } from "./lanes.js";

/** @typedef {import("./data.js").Known} Known */
/** @typedef {import("./layout.js").View} View */
/** @typedef {import("./lanes.js").Frame} Frame */
/**
 * @typedef {{ select: (index: number) => void, node: (name: string) => void, open: (from: number,
 *   to: number) => void, missing: (ns: number) => void }} Actions
 */

/** The greatest distance, in pixels, between a message and a click that selects it. */
const NEAR = 7;
const ROOM_MIN = 240;
/** The greatest length of a lane's name, which is also in `style.css`. */
const HEAD = 80;
/** The height of a second line of text. */
const LINE = 13;
/** The maximal number of kinds of events in a summary. */
const KINDS_MAX = 3;

/**
 * @param {Known} known
 * @param {View} view
 * @param {Actions} actions
 */
export function picture(known, view, actions) {
  const { events, lanes, scene, violation } = known;
  const lasting = bands(known);
  const messages = sentMessages(known);
  const drawing = draw("svg", { "aria-hidden": "true" });
  const rows = make("div", { class: "rows" });
  const sheet = make("div", { class: "sheet" }, rows, drawing);
  const space = make("div", { class: "space" }, sheet);
  const heads = make("div", { class: "heads", role: "group", "aria-label": "Nodes and clients" });
  const scroller = make(
    "div",
    {
      class: "scroller",
      tabindex: 0,
      role: "listbox",
      "aria-label": "What happened, in the order of time",
      scroll: () => refresh(),
    },
    space,
  );
  const element = make("div", { class: "picture" }, heads, scroller);
  let plan = layout(known, view);
  let shape = measure();

  function measure() {
    const width = scroller.clientWidth || 600;
    const shown = scene.lanes
      .map((_, lane) => lane)
      .filter((lane) => !view.off.has(`lane ${scene.lanes[lane].name}`));
    const time = width < 480 ? 44 : 66;
    const columns = Math.min(
      FAULTS_MAX,
      1 + Math.max(-1, ...lasting.faults.map((fault) => fault.lane)),
    );
    const start = time + columns * FAULT + 4;
    const room = Math.max(17, Math.min(46, (width * 0.43 - start) / Math.max(1, shown.length)));
    const order = new Map(shown.map((lane, position) => [lane, start + (position + 0.5) * room]));
    return { width, time, room, order, text: start + shown.length * room + 6 };
  }

  /** @param {string | undefined} name */
  const across = (name) => shape.order.get(lanes.get(name ?? "") ?? -1);

  /** The part of the picture that is drawn. @returns {Frame} */
  function frameNow() {
    const top = scroller.scrollTop;
    const height = scroller.clientHeight;
    const first = plan.below(top - 30);
    const last = Math.min(events.length - 1, plan.below(top + height + 30));
    /** @param {number} it */
    const y = (it) => Math.max(-40, Math.min(height + 40, plan.middle(it) - top));
    return { first, last, y, height };
  }

  function refresh() {
    const top = scroller.scrollTop;
    const frame = frameNow();
    const { height } = frame;
    const behind = drawBands(frame, { known, view, lasting, shape, across });
    drawing.replaceChildren(...behind, ...drawMessages(frame), ...drawMarks(frame));
    rows.replaceChildren(...drawRows(frame, top));
    drawing.setAttribute("viewBox", `0 0 ${shape.width} ${height}`);
    drawing.setAttribute("width", String(shape.width));
    drawing.setAttribute("height", String(height));
    scroller.setAttribute("aria-activedescendant", `event-${events[view.at]?.event}`);
  }

  /** The visible messages, with their coordinates. @param {Frame} frame */
  function inView({ first, last, y }) {
    const found = [];
    const until = messages.all.length;
    for (let it = messages.from(first); it < until && messages.all[it].start <= last; it++) {
      const message = messages.all[it];
      if (message.end < first || !plan.isShown(message.start)) continue;
      const [x1, x2] = [shape.order.get(message.from), shape.order.get(message.to)];
      if (x1 !== undefined && x2 !== undefined)
        found.push({ message, x1, x2, y1: y(message.start), y2: y(message.end) });
    }
    return found;
  }

  /** @param {Frame} frame */
  function drawMessages(frame) {
    let [faint, before] = ["", -Infinity];
    const strong = [];
    for (const { message, x1, x2, y1, y2 } of inView(frame)) {
      const isPast =
        view.past.has(message.end) || message.start === view.at || message.end === view.at;
      const isRoutine = !isPast && !plan.hasWords(message.start);
      const isLost = message.kind === "lost" || message.kind === "cut";
      // The arrow ends just before the mark of the delivery.
      const share = isLost ? 0.55 : Math.max(0, 1 - 5 / (Math.hypot(x2 - x1, y2 - y1) || 1));
      const [x, y] = [x1 + (x2 - x1) * share, y1 + (y2 - y1) * share];
      if (isRoutine) {
        // Two lines on the same pixel look like one.
        if (Math.abs(y1 - before) < 1) continue;
        before = y1;
        faint += `M${x1},${y1}L${x},${y}${isLost ? "m-2,-2l4,4m0,-4l-4,4" : ""}`;
        continue;
      }
      const isVain = isLost && violation >= 0 && known.ranks[message.start] === 3;
      const name = `message ${message.kind}${isPast ? " past" : ""}${isVain ? " vain" : ""}`;
      strong.push(draw("path", { class: name, d: `M${x1},${y1}L${x},${y}` }));
      if (message.kind === "twice")
        strong.push(draw("path", { class: name, d: `M${x1},${y1 + 4}L${x},${y + 4}` }));
      const turn = (Math.atan2(y - y1, x - x1) * 180) / Math.PI;
      const form =
        { lost: "M-4,-4L4,4M4,-4L-4,4", cut: "M0,-6V6M4,-6V6" }[message.kind] ?? "M0,0L-8,-4V4Z";
      strong.push(
        draw("path", {
          class: `${name} end`,
          d: form,
          transform: `translate(${x},${y}) rotate(${turn})`,
        }),
      );
    }
    return [draw("path", { class: "message faint", d: faint }), ...strong];
  }

  /** @param {Frame} frame */
  function drawMarks({ first, last, y, height }) {
    const marks = [];
    for (let it = first; it <= last; it++) {
      const x = across(events[it].on);
      if (x === undefined || !plan.hasWords(it)) continue;
      const isPast = view.past.has(it);
      marks.push(
        draw("circle", {
          class: isPast ? "mark past" : "mark",
          cx: x,
          cy: y(it),
          r: isPast ? 4.5 : 3,
        }),
      );
    }
    return marks;
  }

  /** @param {Frame} frame @param {number} top */
  function drawRows({ first, last }, top) {
    const inView = plan.stretches.filter((stretch) => stretch.from <= last && stretch.to > first);
    const found = inView.map(({ from, to }) => {
      const y = (plan.middle(from) + plan.middle(to - 1)) / 2 - top - 8;
      const text = gist(events.slice(from, to).filter((_, it) => plan.isShown(from + it)));
      const style = `top:${y}px;left:${shape.text}px`;
      return make(
        "div",
        { class: "gist", style, title: `Show all ${text}`, click: () => actions.open(from, to) },
        text,
      );
    });
    for (const [index, count] of known.missing) {
      if (index < first || index > last + 1) continue;
      // The note is above the next event, or below the last one.
      const isEnd = index === events.length;
      const near = isEnd ? index - 1 : index;
      const half = plan.heights[near] / 2;
      const y = plan.middle(near) - top + (isEnd ? half : -half - MISSING);
      const ns = isEnd ? scene["length-ns"] : events[index]["at-ns"];
      const style = `top:${y}px;left:${shape.text}px`;
      const text = `${counted(count, "trace line")} left out`;
      found.push(
        make("div", { class: "gist missing", style, click: () => actions.missing(ns) }, text),
      );
    }
    let before = "";
    for (let it = first; it <= last; it++) {
      const event = events[it];
      const middle = plan.middle(it) - top;
      const silence = plan.silences.get(it);
      if (silence !== undefined) {
        const y = middle - plan.heights[it] / 2 - 17;
        found.push(
          make(
            "div",
            { class: "silence", style: `top:${y}px;width:${shape.time - 6}px` },
            `⋮ ${span(silence)}`,
          ),
        );
      }
      if (!plan.hasWords(it)) continue;
      const time = moment(event["at-ns"], shape.time < 60 ? 3 : 4);
      const more = known.detail(it);
      const step = known.steps.get(event.event);
      const isPast = view.past.has(it);
      const row = make(
        "div",
        {
          class: classes({
            row: true,
            narrow: view.isNarrow,
            past: isPast || known.ranks[it] === 3,
            current: it === view.at,
            violation: it === violation,
            // If the space below is empty, the text may have a second line.
            roomy: !view.isNarrow && it !== violation && isFree(it),
          }),
          id: `event-${event.event}`,
          role: "option",
          "aria-selected": String(it === view.at),
          style:
            `top:${middle - plan.heights[it] / 2}px;height:${plan.heights[it]}px;` +
            `padding-left:${shape.text}px`,
          click: () => actions.select(it),
        },
        make("time", { style: `width:${shape.time - 8}px` }, time === before ? "" : time),
      );
      const isWrong = step !== undefined && known.explanation[step - 1]["is-wrong"];
      const badge = {
        class: isWrong ? "step bad" : "step",
        title: `Step ${step} of the explanation`,
      };
      if (step !== undefined) row.append(make("span", badge, String(step)));
      const words = [
        make("b", {}, event.subject ?? event.on ?? ""),
        ` ${oneLine(event.clause)} `,
        make("small", {}, oneLine(more)),
      ];
      row.append(
        make(
          "span",
          { class: "words", title: more ? `${said(event)}: ${more}` : said(event) },
          ...words,
        ),
      );
      found.push(row);
      before = time;
    }
    return found;
  }

  /** Whether there is room for a second line of text below an event. @param {number} index */
  function isFree(index) {
    const end = plan.middle(index) + plan.heights[index] / 2;
    const next = plan.below(end + LINE);
    for (let it = index + 1; it <= next && it < events.length; it++)
      if (plan.hasWords(it)) return false;
    return !plan.stretches.some(({ from, to }) => from <= next && to > index);
  }

  /**
   * Selects the message whose arrow is near a click. The rows are below the arrows, and get all
   * other clicks on them.
   * @param {MouseEvent} click
   */
  function onClick(click) {
    const box = drawing.getBoundingClientRect();
    const [x, y] = [click.clientX - box.left, click.clientY - box.top];
    const top = scroller.scrollTop;
    const under = Math.min(events.length - 1, plan.below(y + top));
    const fromMark = Math.hypot((across(events[under]?.on) ?? 0) - x, plan.middle(under) - top - y);
    const isOnMark = plan.hasWords(under) && fromMark < NEAR;

    const near = inView(frameNow()).map((it) => ({ ...it, far: distance(it, x, y) }));
    const [best] = near.sort((one, other) => one.far - other.far);
    if (best && best.far < NEAR && !isOnMark) {
      click.stopPropagation();
      actions.select(best.message.start);
    } else if (click.target === space) actions.select(under);
  }
  space.addEventListener("click", onClick, { capture: true });

  function drawHeads() {
    const longest = Math.max(...scene.lanes.map((lane) => nameWithin(lane, HEAD).length)) * 8;
    const isLong = longest + 4 > shape.room;
    heads.className = isLong ? "heads long" : "heads";
    heads.style.height = isLong ? `${Math.min(HEAD + 4, longest + 10)}px` : "";
    const current = lasting.roles.filter((band) => band.from <= view.at && band.to > view.at);
    heads.replaceChildren(
      ...[...shape.order].map(([lane, x]) => {
        const { name } = scene.lanes[lane];
        const roles = current.filter((band) => band.lane === lane);
        return make(
          "button",
          {
            class: roles.map(({ role }) => role).join(" "),
            style:
              `left:${x}px;width:${shape.room - 2}px;` +
              `font-size:${Math.min(12, shape.room * 0.6)}px`,
            "aria-pressed": String(view.node === name),
            title: [name, ...roles.map(({ text }) => text)].join("\n"),
            click: () => actions.node(name),
          },
          nameWithin(scene.lanes[lane], HEAD),
        );
      }),
    );
  }

  /**
   * Draws everything again, and keeps `anchor` where it is on the screen.
   * @param {number} anchor
   */
  function update(anchor) {
    const before = plan.middle(anchor) - scroller.scrollTop;
    fill();
    view.isNarrow = scroller.clientWidth < 480;
    plan = layout(known, view);
    shape = measure();
    space.style.height = `${plan.height}px`;
    scroller.scrollTop = plan.middle(anchor) - before;
    drawHeads();
    refresh();
  }

  /**
   * Sets the height of the picture. It ends at the lower edge of the window, unless it would be too
   * small. If the details are below the picture, their beginning stays visible.
   */
  function fill() {
    const column = element.parentElement;
    const all = column?.parentElement;
    if (!column || !all) return;
    const above = scroller.getBoundingClientRect().top - column.getBoundingClientRect().top;
    if (column.clientWidth > all.clientWidth * 0.9) {
      scroller.style.height = `${Math.max(ROOM_MIN, innerHeight * 0.75 - above)}px`;
      return;
    }
    // The column is sticky, so its position depends on the scrolling; that of its parent does not.
    const room = innerHeight - all.getBoundingClientRect().top - scrollY - above - 14;
    scroller.style.height = `${room > ROOM_MIN ? room : Math.max(ROOM_MIN, innerHeight * 0.75)}px`;
  }

  /**
   * Brings an event into view.
   * @param {number} at
   * @param {boolean} always scroll even if it is in view
   */
  function reveal(at, always) {
    const [y, height] = [plan.middle(at) - scroller.scrollTop, scroller.clientHeight];
    // The lower part of the picture may be below the window.
    const seen = innerHeight - scroller.getBoundingClientRect().top;
    const room = seen > 100 ? Math.min(seen, height) : height;
    if (always || y < 12 || y > height - 12)
      scroller.scrollTop = plan.middle(at) - room * (always ? 0.84 : 0.6);
  }

  /**
   * Whether two events and everything between them fit into the view.
   * @param {number} from
   * @param {number} to
   */
  const fits = (from, to) => plan.middle(to) - plan.middle(from) < scroller.clientHeight * 0.85;

  return {
    element,
    update,
    reveal,
    fits,
    /** The height of the whole picture. */
    height: () => plan.height,
    /**
     * The next event to stop at in a direction; the same if there is none.
     * @param {number} at
     * @param {number} step
     */
    next: (at, step) => {
      for (let it = at + step; it >= 0 && it < events.length; it += step)
        if (plan.isStop(it)) return it;
      return Math.max(0, Math.min(events.length - 1, at));
    },
  };
}

/**
 * A summary of many events: their number, and the most common kinds.
 * @param {import("./data.js").Event[]} all
 */
function gist(all) {
  /** @type {Map<string, number>} */
  const counts = new Map();
  for (const event of all) {
    const kind = event.message ?? event.kind;
    counts.set(kind, (counts.get(kind) ?? 0) + 1);
  }
  const kinds = [...counts].sort(([, one], [, other]) => other - one).map(([kind]) => kind);
  const more = kinds.length > KINDS_MAX ? ", …" : "";
  return `${counted(all.length, "line")}: ${kinds.slice(0, KINDS_MAX).join(", ")}${more}`;
}

/**
 * The value of a `class` attribute: the names whose condition is true.
 * @param {Record<string, boolean>} all
 */
function classes(all) {
  return Object.keys(all)
    .filter((name) => all[name])
    .join(" ");
}
