// The legend: the keys, and the symbols of the picture. They use the same style sheet as the
// picture.

import { draw, make } from "./dom.js";

/** @type {[string, string][]} */
const KEYS = [
  ["↑ ↓ ← →", "the previous and the next event, once you have selected one"],
  ["Home End", "the first and the last event, likewise"],
  ["+ −", "more and less detail"],
  ["v", "back to the violation"],
  ["?", "this legend"],
];

/**
 * The shapes of each symbol, in a field of 44 by 20 pixels, and its meaning.
 * @type {[[string, string][], string][]}
 */
const SYMBOLS = [
  [
    [
      ["message", "M2,10H38"],
      ["message end", "M40,10l-8,-4v8Z"],
    ],
    "a message, from sender to receiver",
  ],
  [
    [
      ["message late", "M2,10H38"],
      ["message late end", "M40,10l-8,-4v8Z"],
    ],
    "a message that took much longer than usual",
  ],
  [
    [
      ["message twice", "M2,8H38M2,12H38"],
      ["message twice end", "M40,10l-8,-4v8Z"],
    ],
    "a message that arrived twice",
  ],
  [
    [
      ["message lost", "M2,10H26"],
      ["message lost end", "M22,6l8,8m0,-8l-8,8"],
    ],
    "a message that was lost",
  ],
  [
    [
      ["message cut", "M2,10H26"],
      ["message cut end", "M26,4v12M30,4v12"],
    ],
    "a message that was lost because the link was cut",
  ],
  [
    [
      ["message past", "M2,10H38"],
      ["message past end", "M40,10l-8,-4v8Z"],
    ],
    "a message that led to the current event",
  ],
  [
    [["role leader generation-1", "M14,1h15v18h-15Z"]],
    "a leader, with its generation (term); g1 marks that of group 1",
  ],
  [[["role candidate generation-1", "M14,1h15v18h-15Z"]], "a candidate"],
  [[["role follower generation-1", "M19,1h5v18h-5Z"]], "a follower"],
  [[["absence", "M14,1h15v18h-15Z"]], "a node that is down"],
  [[["absence paused", "M14,1h15v18h-15Z"]], "a node that is paused"],
  [
    [
      ["unsynced", "M22,1V16"],
      ["unsynced-end", "M19,16h6"],
    ],
    "written to disk; the bar is the sync that makes it durable",
  ],
  [
    [
      ["unsynced gone", "M22,1V14"],
      ["unsynced-end gone", "M18,11l8,8m0,-8l-8,8"],
    ],
    "written, never synced, and lost in a power failure",
  ],
  [[["fault", "M19,1h5v18h-5Z"]], "an active fault"],
];

export function help() {
  const keys = KEYS.map(([key, about]) =>
    make("div", {}, make("dt", {}, make("kbd", {}, key)), make("dd", {}, about)),
  );
  const symbols = SYMBOLS.map(([shapes, about]) => {
    const sample = draw(
      "svg",
      { width: 44, height: 20, "aria-hidden": "true" },
      ...shapes.map(([name, d]) => draw("path", { class: name, d })),
    );
    return make("div", {}, make("dt", {}, sample), make("dd", {}, about));
  });
  const close = make("button", { click: () => dialog.close() }, "Close");
  const dialog = make(
    "dialog",
    { "aria-label": "Keys and symbols" },
    make("h2", {}, "Keys"),
    make("dl", {}, ...keys),
    make("h2", {}, "Symbols"),
    make("dl", {}, ...symbols),
    make(
      "p",
      {},
      "Time runs downwards, but not to scale: important events get more room, " +
        "and ⋮ marks a long pause.",
    ),
    close,
  );
  return dialog;
}
