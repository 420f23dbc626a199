// Finds the events of the page whose words have a text: messages with their content, notes and
// logs. If no event has the text, its words may come in any order, as those of a headline do.

import { make, singular } from "./dom.js";
import { said } from "./data.js";

/**
 * The indices of the events that a text finds.
 * @param {import("./data.js").Known} known
 * @param {string} text in lower case
 */
function eventsWith({ scene, events, detail, violation }, text) {
  const texts = events.map((event, index) => `${said(event)} ${detail(index)}`.toLowerCase());
  const exact = [...texts.keys()].filter((index) => texts[index].includes(text));
  if (exact.some((index) => index !== violation)) return exact;

  // The words of an event do not say that its operation turned out to be lost or wrong.
  const harms = new Map(scene.operations.map(({ events, harm }) => [events.at(-1), harm]));
  /** @param {string} text */
  const wordsOf = (text) => (text.match(/[\p{L}\d]+/gu) ?? []).map(singular);
  const wanted = wordsOf(text);
  return [...texts.keys()].filter((index) => {
    const harm = harms.get(events[index].event) ?? "";
    const words = wordsOf(`${texts[index]} ${harm === "lost" ? "acknowledged lost" : harm}`);
    const hasAll = wanted.length > 0 && wanted.every((word) => words.includes(word));
    return hasAll || exact.includes(index);
  });
}

/**
 * @param {import("./data.js").Known} known
 * @param {import("./layout.js").View} view
 * @param {(index: number) => void} select
 */
export function eventSearch(known, view, select) {
  const count = make("output", { "aria-live": "polite" });
  /** @param {boolean} isBackwards */
  const find = (isBackwards) => {
    const text = field.value.trim().toLowerCase();
    if (text === "") return;
    const found = eventsWith(known, text);
    const beyond = isBackwards
      ? found.findLast((it) => it < view.at)
      : found.find((it) => it > view.at);
    const next = beyond ?? found.at(isBackwards ? -1 : 0);
    count.textContent =
      next === undefined ? "not on this page" : `${found.indexOf(next) + 1} of ${found.length}`;
    if (next !== undefined) select(next);
  };
  const field = make("input", {
    type: "search",
    placeholder: "Search messages, notes and logs",
    "aria-label": "Search events",
    title: "Enter finds the next event, and Shift+Enter the previous one",
    input: () => (count.textContent = ""),
    keydown: (/** @type {KeyboardEvent} */ event) => event.key === "Enter" && find(event.shiftKey),
  });
  return make("div", { class: "search", role: "search" }, field, count);
}
