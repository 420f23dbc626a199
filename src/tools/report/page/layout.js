// The vertical position of each event in the picture. Time runs downwards, but not to scale:
// important events get more room.
//
// An important event gets a line of text, a routine event a few pixels, and a detail at most one
// pixel. A long pause gets one mark, whatever its length. Zooming in makes routine events tall
// enough for text. So the layout suits 200 events and 40,000.

import { firstWhere } from "./dom.js";
import { groupOf } from "./data.js";

/** @typedef {import("./data.js").Known} Known */
/**
 * The state of the view: `at` is the index of the current event, `past` are the events that led to
 * it, and `node` is the node whose claims are shown. `off` is filtered out, for example `lane n1`,
 * `group disks` or `message append`. `opened` is the stretch of routine events that the reader
 * opened.
 * @typedef {{ at: number, past: Set<number>, zoom: number, node: string, off: Set<string>, opened:
 *   [number, number], isNarrow: boolean }} View
 */

/**
 * The heights of events by rank, in pixels. The zoom does not change rank 3, because these events
 * explain the violation.
 */
const HEIGHTS = [1, 3, 21, 21];
const VIOLATION = 64;
/** The factor for heights in a narrow picture, where each text has two lines. */
const NARROW = 1.65;
/** An event has a text if it is at least this high. */
const WORDS_MIN = 15;
const HEIGHT_MAX = 25;
const SILENCE = 18;
/** The room for the note that says how many events are left out. */
export const MISSING = 20;
/** The smallest zoom. With it, a stretch of routine events is at most `ROUTINE` pixels high. */
export const ZOOM_MIN = 0.15;
const ROUTINE = 40;
/**
 * A stretch without texts has a summary if it is at least this high, and several if it is higher
 * than `NOTE_MAX`.
 */
const NOTE_MIN = 17;
const NOTE_MAX = 150;
/** The room above and below the events, for notes about events that are left out. */
const MARGIN = 28;

/**
 * @param {Known} known
 * @param {View} view
 */
export function layout(known, view) {
  const { events, ranks, violation } = known;
  /** @param {string} kind */
  const hidden = (kind) =>
    new Set(
      [...view.off].flatMap((key) =>
        key.startsWith(`${kind} `) ? key.slice(kind.length + 1) : [],
      ),
    );
  const [groups, names, types] = [hidden("group"), hidden("lane"), hidden("message")];
  /** Whether an event is shown. @param {import("./data.js").Event} event */
  const isShown = (event) =>
    !groups.has(groupOf(event)) && !names.has(event.on ?? "") && !types.has(event.message ?? "");
  const shown = Uint8Array.from(events, (event, index) =>
    Number(index === violation || index === view.at || isShown(event)),
  );
  const silent = silence(events, shown) / Math.min(1, view.zoom) ** 2;
  /** The height of an event that is not important. @param {number} index */
  const usual = (index) => Math.min(HEIGHT_MAX, HEIGHTS[ranks[index]] * view.zoom);
  const heights = Float64Array.from(events, (_, index) => {
    if (shown[index] === 0) return 0;
    if (index === violation) return view.isNarrow ? VIOLATION * NARROW : VIOLATION;
    const isOpened = index >= view.opened[0] && index < view.opened[1];
    const isImportant = ranks[index] === 3 || view.past.has(index) || index === view.at || isOpened;
    const height = isImportant ? HEIGHTS[3] : usual(index);
    return view.isNarrow && height >= WORDS_MIN ? height * NARROW : height;
  });
  gather(heights, ROUTINE * (view.zoom / ZOOM_MIN) ** 3);
  const tops = new Float64Array(events.length + 1);
  /** The long pauses, by the index of the event that ended them. @type {Map<number, number>} */
  const silences = new Map();
  let [top, before] = [MARGIN, -1];
  for (let index = 0; index < events.length; index++) {
    if (shown[index] === 1) {
      const gap = before < 0 ? 0 : events[index]["at-ns"] - events[before]["at-ns"];
      if (known.missing.has(index)) top += MISSING;
      else if (gap >= silent) {
        silences.set(index, gap);
        top += SILENCE;
      }
      before = index;
    }
    tops[index] = top;
    top += heights[index];
  }
  tops[events.length] = top;
  if (known.missing.has(events.length)) top += MISSING;
  // The events that have a text whichever event is current. Steps go from text to text, but before
  // the first and after the last of these events they stop at every event.
  /** @param {number} index */
  const hasText = (index) =>
    shown[index] === 1 && (ranks[index] === 3 || usual(index) >= WORDS_MIN);
  const firstText = events.findIndex((_, index) => hasText(index));
  const lastText = events.findLastIndex((_, index) => hasText(index));
  return {
    heights,
    silences,
    stretches: stretches(heights, shown, known.missing),
    height: top + MARGIN,
    /** The middle of an event's line. @param {number} index */
    middle: (index) => (index >= events.length ? top : tops[index] + heights[index] / 2),
    /** The first event whose lower edge is at this height or below. @param {number} y */
    below: (y) => firstWhere(events.length, (index) => tops[index] + heights[index] >= y),
    /** @param {number} index */
    hasWords: (index) => heights[index] >= WORDS_MIN,
    /** @param {number} index */
    isShown: (index) => shown[index] === 1,
    /** Whether a step to the next or previous event stops here. @param {number} index */
    isStop: (index) =>
      shown[index] === 1 && (heights[index] >= WORDS_MIN || index < firstText || index > lastText),
  };
}

/**
 * Limits the height of each stretch of routine events between two lines of text.
 * @param {Float64Array} heights
 * @param {number} most
 */
function gather(heights, most) {
  let [from, sum] = [0, 0];
  for (let index = 0; index <= heights.length; index++) {
    if (index < heights.length && heights[index] < WORDS_MIN) {
      sum += heights[index];
      continue;
    }
    if (sum > most) for (let it = from; it < index; it++) heights[it] *= most / sum;
    [from, sum] = [index + 1, 0];
  }
}

/**
 * The stretches of events that are too low for texts, but together high enough for a summary.
 * @param {Float64Array} heights
 * @param {Uint8Array} shown
 * @param {Known["missing"]} missing no stretch spans such a gap, which has a note of its own
 */
function stretches(heights, shown, missing) {
  /** @type {{ from: number, to: number }[]} */
  const found = [];
  let [from, sum] = [0, 0];
  for (let index = 0; index <= heights.length; index++) {
    const isEnd = index === heights.length || heights[index] >= WORDS_MIN;
    if (isEnd || sum >= NOTE_MAX || missing.has(index)) {
      if (sum >= NOTE_MIN) found.push({ from, to: index });
      [from, sum] = [isEnd ? index + 1 : index, 0];
    }
    if (!isEnd && shown[index] === 1) sum += heights[index];
  }
  return found;
}

/** @typedef {ReturnType<typeof layout>} Layout */

/**
 * The shortest pause that is marked: longer than 95% of all pauses, and at least 0.5% of the whole
 * time.
 * @param {import("./data.js").Event[]} events
 * @param {Uint8Array} shown
 */
function silence(events, shown) {
  const times = events.filter((_, index) => shown[index] === 1).map((event) => event["at-ns"]);
  const gaps = times
    .slice(1)
    .map((at, index) => at - times[index])
    .sort((one, other) => one - other);
  const whole = (times.at(-1) ?? 0) - (times[0] ?? 0);
  return Math.max(1, whole / 200, gaps[Math.floor(gaps.length * 0.95)] ?? 0);
}
