// Writes the data of the book: each lesson with its text, and the films of a run with its pattern and of one without it. So the
// page plays them at once, before the simulator has started. `build` runs this with the program that it has just built.

import { run } from "./wasi.js";

const { readFileSync, writeFileSync } = await import("node:fs");
const PAGE = "dev/page.json";

const program = new WebAssembly.Module(readFileSync(process.argv[2]));

/** Runs a command line, which must succeed. */
function elara(...args) {
  const { exit, out, err, written } = run(program, args, {});
  if (exit !== 0) throw new Error(`elara ${args.join(" ")}: ${err}`);
  return { out, page: written[PAGE] && JSON.parse(new TextDecoder().decode(written[PAGE])) };
}

const listed = JSON.parse(elara("list", "--format", "json").out);
const recorded = new Set(listed.filter(({ kind }) => kind === "scenario").map(({ name }) => name));
const patterns = listed.filter(({ kind, name }) => kind === "pattern" && recorded.has(`without/${name}`));

/** The lesson of a pattern in a scenario that has it switched off. */
function lesson({ name, title, about, problem, effect, rule, file, chapter, publication }, scenario) {
  const { runs } = elara("compare", scenario, "--quiet", "--report", PAGE).page;
  const { ablations } = listed.find(({ kind, name }) => kind === "system" && name === runs[1].run.system);
  const naive = ablations.find(({ pattern }) => pattern === name).about;
  // The page has no room for the films of the further patterns, so the simulator makes them when they are needed.
  const [films, digests] = [chapter ? runs.map(({ film }) => film) : [], runs.map(({ run }) => run.digest)];
  return { name, title, subject: title, about, problem, effect, naive, rule, file, chapter, publication, scenario, films, digests };
}

const first = {
  ...lesson(patterns.find(({ name }) => name === "majority-quorum"), "west-coast/9-short-split-brain"),
  name: "west-coast",
  title: "Two coasts, and one link",
  chapter: undefined,
  problem: "The link between the coasts is about to be cut. Watch the West, and then switch the pattern off.",
};
writeFileSync(process.argv[3], JSON.stringify([first, ...patterns.map((pattern) => lesson(pattern, `without/${pattern.name}`))]));
