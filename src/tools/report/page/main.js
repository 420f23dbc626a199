// The entry point of all pages. To show a page, call
//
//     show(element, data, hooks)
//
// Call it again to show new data: it first removes the old content of the element and its
// listeners.
//
// - `element` gets the page as its content. Its document needs `style.css`, whose rules all apply
//   to the class `elara`. `show` sets this class.
// - `data` is what `page.rs` embeds: `{ run, scene, animation, scenario }` for a run,
//   `{ sweep, examples }` for a sweep with a run of each cause, `{ compare, runs }` for two runs,
//   `{ check, operations }` for a recorded history. Without `scenario`, the page does not show the
//   scenario file.
// - `hooks` is optional, and so is each hook: `onEvent(event)` returns the buttons for the details
//   of this event, as `[{ label, act }]`. An event has its words and the fields that `--trace`
//   writes, for example `{ event: 17, kind: "sent", from: "e1", to: "w1", number: 3, ...
//   }`. `hasPlayer` says that the caller plays the animation itself, and `side` which of two runs
//   it has selected.
//
// These files are ES modules, so a server and the type checker can use them directly. For a page in
// one file, `page.rs` joins them to one script. So top-level names must be unique across all
// modules, and imports must not rename anything.

import { make } from "./dom.js";
import { runPage } from "./run.js";
import { checkPage, sweepPage } from "./others.js";
import { comparePage } from "./compare.js";

/**
 * @typedef {{ label: string, act: () => void }} Action
 * @typedef {{ onEvent?: (event: import("./data.js").Event) => Action[], hasPlayer?: boolean, side?:
 *   number }} Hooks
 */

/**
 * Removes the listeners of an element's old content.
 * @type {WeakMap<HTMLElement, AbortController>}
 */
const shown = new WeakMap();

/**
 * @param {HTMLElement} element
 * @param {import("./data.js").Page} data
 * @param {Hooks} [hooks]
 */
export function show(element, data, hooks = {}) {
  shown.get(element)?.abort();
  const ends = new AbortController();
  shown.set(element, ends);
  element.classList.add("elara");
  const content = make("div", { class: "page" });
  element.replaceChildren(content);
  if ("check" in data) checkPage(content, data);
  else if ("compare" in data) comparePage(content, data, hooks, ends.signal);
  else if ("sweep" in data) sweepPage(content, data, hooks, ends.signal);
  else {
    runPage(content, data, hooks, ends.signal);
    // The steps are all that such a page shows, so they get the keys that would scroll it.
    /** @type {HTMLElement | null} */
    const steps = content.querySelector(".steps");
    steps?.focus({ preventScroll: true });
  }
}
