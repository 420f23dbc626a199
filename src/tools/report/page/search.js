// Finds the events of the page whose words have a text: messages with their content, notes and
// logs.

import { make } from "./dom.js";
import { said } from "./data.js";

/**
 * @param {import("./data.js").Known} known
 * @param {import("./layout.js").View} view
 * @param {(index: number) => void} select
 */
export function eventSearch({ events, detail }, view, select) {
  const count = make("output", { "aria-live": "polite" });
  /** @param {boolean} isBackwards */
  const find = (isBackwards) => {
    const text = field.value.trim().toLowerCase();
    if (text === "") return;
    const found = [...events.keys()].filter((index) =>
      `${said(events[index])} ${detail(index)}`.toLowerCase().includes(text),
    );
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
