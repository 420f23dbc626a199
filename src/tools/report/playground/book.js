// The book: its contents, and the text around the animation of a lesson.

import { make } from "../page/dom.js";
import { linkTo } from "./address.js";

/**
 * A scenario that is shown with a pattern, its `subject`, and without it. `part` is its list in the
 * contents.
 *
 * @typedef {{ name: string, part: string, scenario: string, title: string, subject: string, about:
 *   string, intro: string, naive: string, rule: string, file: string | null,
 *   chapter: number | null, publication: string | null }} Lesson
 */
/** @typedef {{ pattern: string, about: string }} Ablation */
/**
 * `src/tools/cli/playground/catalog.rs` writes it.
 *
 * @typedef {object} Catalog
 * @property {string} program the name of the program in commands
 * @property {string} first the lesson or scenario of the first screen
 * @property {string | null} own its text, if it is a user's file
 * @property {string | null} prepared the simulator's answer for it, on the static site
 * @property {Lesson[]} lessons
 * @property {{ name: string, about: string }[]} scenarios
 * @property {{ name: string, ablations: Ablation[] }[]} systems
 */

/** @param {string} id */
const piece = (id) => /** @type {any} */ (document.getElementById(id));

/** Formats the names between backticks as code. @param {string} text */
function marked(text) {
  return text.split("`").map((part, index) => (index % 2 === 1 ? make("code", {}, part) : part));
}

/** Lists the lessons: those of the book with their chapters. @param {Lesson[]} lessons */
export function contents(lessons) {
  for (const { name, part, title, about, chapter } of lessons) {
    piece(part).append(
      make(
        "li",
        {},
        make("small", {}, String(chapter ?? "")),
        make("a", { href: linkTo(name), title: about }, title),
      ),
    );
  }
  piece("contents").hidden = lessons.length === 0;
  // A narrow window has no room for them beside the lesson.
  const fold = () => (piece("contents").open = matchMedia("(min-width: 1000px)").matches);
  fold();
  piece("contents").onclick = (/** @type {{ target: Element }} */ { target }) => {
    if (!target.closest("a[href^='#']")) return;
    fold();
    scrollTo(0, 0);
  };
}

/**
 * Shows the text of a lesson, and the way to the next one. Without a lesson it shows nothing.
 *
 * @param {Lesson | undefined} lesson
 * @param {Catalog} catalog
 */
export function introduce(lesson, { lessons: all, program }) {
  document.body.classList.toggle("lesson", Boolean(lesson));
  piece("lesson").hidden = piece("moral").hidden = !lesson;
  for (const link of piece("contents").querySelectorAll("a")) {
    link.ariaCurrent = link.getAttribute("href") === linkTo(lesson?.name ?? "") ? "page" : null;
  }
  document.title = lesson
    ? `${lesson.title} · Patterns of Distributed Systems · elara`
    : `${program} playground`;
  if (!lesson) return;
  const at = all.indexOf(lesson);
  piece("name").textContent = lesson.title;
  /** @param {string} id @param {string} lead @param {string} text */
  const write = (id, lead, text) => {
    const parts = text
      .split(/\*(\w[\w -]*)\*/)
      .flatMap((part, index) => (index % 2 === 1 ? make("em", {}, part) : marked(part)));
    piece(id).replaceChildren(...(text ? [make("b", {}, lead), ...parts] : []));
  };
  // A scenario's `about` is plain text.
  if (lesson.intro) write("problem", "", lesson.intro);
  else piece("problem").textContent = lesson.about;
  write("naive", `Without ${lesson.subject}: `, lesson.naive);
  write("rule", "The rule: ", lesson.rule);
  const chapter = `Chapter ${lesson.chapter} of Unmesh Joshi, Patterns of Distributed Systems. `;
  const source = lesson.chapter
    ? chapter
    : lesson.publication
      ? `Source: ${lesson.publication}. `
      : "";
  const file = lesson.file ? `The pattern is the file \`${lesson.file}\`. ` : "";
  write(
    "sources",
    "",
    `${source}${file}This run on your machine: \`${program} compare ${lesson.scenario}\``,
  );
  /**
   * @param {string} id
   * @param {Lesson | undefined} other
   * @param {(title: Node) => (string | Node)[]} content
   */
  const link = (id, other, content) => {
    piece(id).replaceChildren(...(other ? content(make("span", {}, other.title)) : []));
    if (other) Object.assign(piece(id), { href: linkTo(other.name), ariaLabel: other.title });
    else piece(id).removeAttribute("href");
  };
  link("before", all[at - 1], (title) => ["← ", title]);
  link("after", all[at + 1], (title) => [title, " →"]);
}
