// The book: its contents, and the text around the film of a lesson.

import { make } from "../page/dom.js";
import { marked } from "../page/head.js";

/**
 * A pattern, with the films of a run with it and of one without it. `lessons.mjs` writes them.
 *
 * @typedef {{ name: string, title: string, subject: string, about: string, problem: string, effect: string, naive: string,
 *   rule: string, file: string | null, chapter?: number, publication?: string, scenario: string, digests: string[],
 *   films: import("../page/player.js").Film[] }} Lesson
 */

/** @param {string} id */
const piece = (id) => /** @type {any} */ (document.getElementById(id));

/** Lists the lessons: those of the book with their chapters. @param {Lesson[]} lessons */
export function contents(lessons) {
  /** @param {Lesson} lesson @param {string} number */
  const line = ({ name, title, about }, number) =>
    make("li", {}, make("small", {}, number), make("a", { href: `#${name}`, title: about }, title));
  const [book, others] = [lessons.filter((it) => it.chapter), lessons.filter((it) => it.publication)];
  piece("book").replaceChildren(...book.map((lesson) => line(lesson, String(lesson.chapter))));
  piece("others").replaceChildren(...others.map((lesson) => line(lesson, "")));
  // A narrow window has no room for them beside the lesson.
  piece("contents").open = matchMedia("(min-width: 1000px)").matches;
}

/**
 * Shows the text of a lesson, and the way to the next one. Without a lesson it shows nothing.
 *
 * @param {Lesson | undefined} lesson
 * @param {Lesson[]} all
 */
export function introduce(lesson, all) {
  document.body.classList.toggle("lesson", Boolean(lesson));
  piece("lesson").hidden = piece("moral").hidden = !lesson;
  for (const link of piece("contents").querySelectorAll("a")) {
    link.ariaCurrent = link.getAttribute("href") === `#${lesson?.name}` ? "page" : null;
  }
  document.title = lesson ? `${lesson.title} · Patterns of Distributed Systems · elara` : "elara playground";
  if (!lesson) return;
  const at = all.indexOf(lesson);
  piece("name").textContent = lesson.title;
  /** @param {string} id @param {string} lead @param {string} text */
  const write = (id, lead, text) => {
    const parts = text.split(/\*(\w[\w -]*)\*/).flatMap((part, index) => (index % 2 === 1 ? make("em", {}, part) : marked(part)));
    piece(id).replaceChildren(...(text ? [make("b", {}, lead), ...parts] : []));
  };
  write("problem", "", lesson.problem || lesson.about);
  write("effect", `With ${lesson.subject}: `, lesson.effect);
  write("naive", "Without it: ", lesson.naive);
  write("rule", "The rule: ", lesson.rule);
  const chapter = `Chapter ${lesson.chapter} of Unmesh Joshi, Patterns of Distributed Systems. `;
  const source = lesson.chapter ? chapter : lesson.publication ? `Source: ${lesson.publication}. ` : "";
  const file = lesson.file ? `The pattern is the file \`${lesson.file}\`. ` : "";
  write("sources", "", `${source}${file}This run on your machine: \`elara compare ${lesson.scenario}\``);
  /** @param {string} id @param {Lesson | undefined} other @param {(title: Node) => (string | Node)[]} content */
  const link = (id, other, content) => {
    piece(id).replaceChildren(...(other ? content(make("span", {}, other.title)) : []));
    if (other) Object.assign(piece(id), { href: `#${other.name}`, ariaLabel: other.title });
    else piece(id).removeAttribute("href");
  };
  link("before", all[at - 1], (title) => ["← ", title]);
  link("after", all[at + 1], (title) => [title, " →"]);
}
