// Functions that create elements, and that format times and numbers.

/**
 * @typedef {Record<string, string | number | boolean | undefined | ((event: any) => void)>}
 *   Attributes
 */

/**
 * Sets the attributes and the content of an element. If the value of an attribute is a function, it
 * listens to the event of that name.
 * @template {Element} T
 * @param {T} element
 * @param {Attributes} attributes
 * @param {(Node | string)[]} children
 * @returns {T}
 */
function furnish(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") element.addEventListener(name, value);
    else if (value !== undefined && value !== false)
      element.setAttribute(name, value === true ? "" : String(value));
  }
  element.append(...children);
  return element;
}

/**
 * @template {keyof HTMLElementTagNameMap} K
 * @param {K} tag
 * @param {Attributes} [attributes]
 * @param {(Node | string)[]} children
 */
export function make(tag, attributes = {}, ...children) {
  return furnish(document.createElement(tag), attributes, children);
}

/**
 * The same for SVG elements.
 * @template {keyof SVGElementTagNameMap} K
 * @param {K} tag
 * @param {Attributes} [attributes]
 * @param {(Node | string)[]} children
 */
export function draw(tag, attributes = {}, ...children) {
  return furnish(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);
}

/**
 * A moment of the run, in seconds. It is truncated, not rounded, as on the terminal.
 * @param {number} ns
 * @param {number} [digits]
 */
export function moment(ns, digits = 3) {
  const scale = 10 ** (9 - digits);
  return ((ns - (ns % scale)) / 1e9).toFixed(digits);
}

/** A duration with its unit. @param {number} ns */
export function span(ns) {
  if (ns === 0) return "0 s";
  const [size, unit] =
    ns >= 1e9 ? [1e9, "s"] : ns >= 1e6 ? [1e6, "ms"] : ns >= 1e3 ? [1e3, "µs"] : [1, "ns"];
  const scale = 10 ** Math.max(0, 2 - Math.floor(Math.log10(Math.max(1, ns / size))));
  return `${Math.floor((ns / size) * scale + 1e-6) / scale} ${unit}`;
}

/** A number with commas. @param {number} number */
export function grouped(number) {
  return number.toLocaleString("en");
}

/** A number with its noun. @param {number} number @param {string} noun */
export function counted(number, noun) {
  return `${grouped(number)} ${noun}${number === 1 ? "" : "s"}`;
}

/**
 * The name of a lane if it fits into a width in pixels, and else its label.
 * @param {{ name: string, label: string }} lane
 * @param {number} width
 */
export function nameWithin({ name, label }, width) {
  return name.length * 8 <= width ? name : label;
}

/** A word without the `s` of a plural, so that a search finds both forms. @param {string} word */
export function singular(word) {
  return word.replace(/(?<=[a-z]{3})s$/, "");
}

/** A text without its line breaks. @param {string} text */
export function oneLine(text) {
  return text.replace(/\s*\n\s*/g, " ");
}

/**
 * Binary search: the first index from which on `holds` is true, or `length` if there is none.
 * @param {number} length
 * @param {(index: number) => boolean} holds
 */
export function firstWhere(length, holds) {
  let [from, to] = [0, length];
  while (from < to) {
    const middle = (from + to) >> 1;
    if (holds(middle)) to = middle;
    else from = middle + 1;
  }
  return from;
}

/**
 * Capitalizes the first letter, unless it begins the name of a node, a client or a file.
 * @param {string} text
 */
export function sentence(text) {
  const isName = /^[a-z]+-?\d|^[\w-]+[./=]\S/.test(text);
  return isName ? text : text.charAt(0).toUpperCase() + text.slice(1);
}

/**
 * Whether a key is meant for a part of the page: the part has the focus, or it is in view and no
 * other part that takes keys has the focus. Keys that scroll the page need the focus.
 * @param {KeyboardEvent} event
 * @param {Element} part
 */
export function isKeyFor(event, part) {
  const { target, key } = event;
  if (!(target instanceof Element) || event.ctrlKey || event.metaKey || event.altKey) return false;
  if (target.closest("input:not([type=range], [type=checkbox]), textarea, select, dialog"))
    return false;
  if (part.contains(target)) return true;

  const scrolls = ["ArrowUp", "ArrowDown", "Home", "End"].includes(key);
  const { top, bottom } = part.getBoundingClientRect();
  const isInView = top < innerHeight && bottom > 0;
  return isInView && !scrolls && !target.closest(".player, main, .steps, .history");
}
