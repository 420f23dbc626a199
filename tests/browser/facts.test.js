// Each kind of page has the verdict and the numbers of its command's JSON, and shows names and
// values as they are. `run` starts this.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { pathToFileURL } from "node:url";
import { browser, file, folder, open, testInBoth, writePage } from "./browsers.js";

const grouped = (number) => number.toLocaleString("en");
const outcomes = ({ ok, fail, info }) =>
  `${grouped(ok)} ok, ${grouped(fail)} failed, ${grouped(info)} unknown`;

/** Writes a file of JSON lines, and returns its path. */
function input(name, ...lines) {
  writeFileSync(join(folder, name), lines.map((line) => JSON.stringify(line)).join("\n"));
  return join(folder, name);
}

/** A scenario of Raft with three nodes and three clients. */
const raft = (name, changes) =>
  input(`${name}.json`, {
    elara: 1,
    name,
    system: { kind: "raft-kv" },
    cluster: { nodes: 3 },
    workload: { clients: [{ count: 3 }], keys: 1, operations: { write: 1, read: 1, cas: 2 } },
    duration: "1s",
    ...changes,
  });

/** The figures on a page, by their names. */
async function figuresOf(page) {
  const rows = await page.locator(".figures > div").evaluateAll((all) =>
    all.map((row) => [...row.children].map((cell) => cell.textContent)));
  // The page of a sweep has the figures of an example after its own.
  return Object.fromEntries(rows.reverse());
}

const textOf = async (page, place) => (await page.locator(place).allTextContents()).join("\n");

async function assertRun(page, run) {
  const { events, operations, messages, digest } = await figuresOf(page);
  const { sent, delivered, lost, cut } = run.messages;
  assert.deepEqual([events, operations, digest], [
    grouped(run.events),
    outcomes(run.operations),
    run.digest,
  ]);
  assert.deepEqual(messages.match(/\d[\d,]*/g), [sent, delivered, lost, cut].map(grouped));
  assert.doesNotMatch(await textOf(page, ".note, .gist"), /\d events/, "a second count");

  // The animation opens at its end.
  const answers = await textOf(page, "[data-name=answers] text");
  const counts = (word) =>
    [...answers.matchAll(new RegExp(`([\\d,]+) ${word}`, "g"))].map(([, count]) =>
      Number(count.replaceAll(",", "")));
  const sum = (word) => counts(word).reduce((sum, count) => sum + count, 0);
  assert.ok(sum("acknowledged") > 0, answers);
  assert.deepEqual([sum("refused"), sum("lost")], [run["refused-writes"], run["lost-writes"] ?? 0]);
}

async function assertSweep(page, sweep) {
  const { Runs, Events, Faults } = await figuresOf(page);
  const { runs, ok, violations, unknown, events, stopped } = sweep;
  assert.deepEqual(Runs.match(/\d+/g), [runs, ok, violations, unknown].map(String));
  assert.equal(Events, grouped(events));
  assert.ok(Object.keys(sweep.faults).length > 0 && /\d/.test(Faults), Faults);

  const header = await page.locator("header").first().innerText();
  assert.match(header, /seeds 100 to \d+/);
  assert.equal(header.includes("Stopped early: the time is up"), stopped === "time");
}

async function assertComparison(page, { runs }) {
  const reports = runs.map(({ report }) => report);
  const numbers = {
    Operations: (run) => outcomes(run.operations),
    Messages: (run) => grouped(run.messages.sent),
    Events: (run) => grouped(run.events),
  };
  for (const [name, numberOf] of Object.entries(numbers)) {
    const row = page.locator(".pair tr", { has: page.getByRole("rowheader", { name }) });
    assert.deepEqual(await row.locator("td").allInnerTexts(), reports.map(numberOf));
  }
  const heads = await page.locator(".pair .head").evaluateAll((all) =>
    all.map((head) => head.classList[1]));
  assert.deepEqual(heads, reports.map((run) => run.verdict));
}

async function assertCheck(page, check) {
  assert.equal((await textOf(page, "h1")).toLowerCase(), check.summary.toLowerCase());
  for (const place of [".verdict", ".history [role=status]"])
    assert.ok((await textOf(page, place)).includes(`${check.operations} operations`), place);
}

async function assertCrashTest(page, report) {
  const figures = await figuresOf(page);
  assert.deepEqual(
    [figures["crash points"], figures["different states"], figures["failed states"]],
    [`${report.points.tested} of ${report.points.of}`, report.states, report["failed-states"]].map(
      String),
  );
}

async function assertRisks(page, report) {
  assert.match(await textOf(page, "h1"), /^Not checked: /);
  assert.deepEqual(await page.locator(".part p").allInnerTexts(), report["at-risk"]);
}

const SPLIT_BRAIN = "west-coast-partition --without majority-quorum".split(" ");
const SWEEP = ["sweep", "docs/examples/raft.json", "--set", "duration=2s", "--seeds"];
const shard = (number) => join(folder, `shard-${number}.json`);
const SAVE = ["crash-test", "--run", "echo 1 > 'a`b`  c'; sync .; echo saved"];

/** The command of each page, the test of its counts, and its verdict if JSON has another word. */
const KINDS = {
  calm: [() => ["run", raft("calm")], assertRun],
  coasts: [() => ["run", ...SPLIT_BRAIN], assertRun],
  sweep: [() => [...SWEEP, "100..100000", "--for", "2s"], assertSweep],
  merge: [() => ["merge", shard(1), shard(2)], assertSweep],
  compare: [() => ["compare", raft("pair"), "--without", "read-index"], assertComparison],
  check: [() => ["check", "docs/examples/histories/lin-kv.jsonl"], assertCheck],
  crashes: [() => [...SAVE, "--check", "! read x || test -s a*"], assertCrashTest],
  risks: [() => SAVE, assertRisks, "not checked"],
};

test("each kind of page has the verdict and the counts of its JSON", async (context) => {
  for (const number of [1, 2])
    writePage("shard", [...SWEEP, "100..104", "--shard", `${number}/2`, "--out", shard(number)]);
  const withoutScripts = await (await browser()).newPage({ javaScriptEnabled: false });
  context.after(() => withoutScripts.close());

  for (const [name, [command, assertCounts, verdict]] of Object.entries(KINDS)) {
    await context.test(name, async (context) => {
      const report = JSON.parse(writePage(name, [...command(), "--format", "json"]).stdout);
      const expected = verdict ?? report.verdict ?? report.runs[1].report.verdict;
      const page = await open(context, name);
      assert.equal(await page.locator(".verdict strong").first().innerText(), expected);
      await assertCounts(page, report);

      await withoutScripts.goto(pathToFileURL(file(name)).href);
      assert.equal(await withoutScripts.locator(".verdict strong").last().innerText(), expected);
    });
  }
});

testInBoth("a crash test shows the name of a file with all its characters", async (open) => {
  writePage("names", [...SAVE, "--check", "! read x || test -s a*"]);
  const page = await open("names");
  assert.match(await page.locator(".conclusion").innerText(), /a`b` {2}c/);
  assert.match(await page.locator(".mistake ol").innerText(), /a`b` {2}c/);
});

testInBoth("a check opens at the failing key, and its values keep their spaces", async (open) => {
  const entries = [
    ["write", [5, "x"], [5, "x"]],
    ["write", [6, "a  b"], [6, "a  b"]],
    ["read", [6, null], [6, "a b"]],
  ].flatMap(([f, asked, answered]) => [
    { process: 0, type: "invoke", f, value: asked },
    { process: 0, type: "ok", f, value: answered },
  ]);
  const command = ["check", input("spaces.jsonl", ...entries), "--model", "register"];
  const { stdout } = writePage("spaces", command);
  const page = await open("spaces");
  for (const text of [stdout, await page.locator(".anomaly ul").innerText()])
    assert.match(text, /would\s+be\s+"a {2}b"/);

  assert.equal(await page.getByRole("searchbox").inputValue(), "k6");
  assert.deepEqual(await page.locator(".bars .bar").allInnerTexts(), [
    'write k6 "a  b"',
    'read k6: "a b"',
  ]);
  await page.getByRole("searchbox").fill("key 5");
  assert.deepEqual(await page.locator(".bars .bar").allInnerTexts(), ['write k5 "x"']);
});

test("nodes whose long names have a common prefix get different labels", async (context) => {
  const nodes = ["controller", "kafka-broker-eu-west-1a-0", "kafka-broker-eu-west-1a-1"];
  writePage("long-names", ["run", raft("long-names", { cluster: { nodes } })]);
  const page = await open(context, "long-names");
  await page.waitForSelector(".heads button");
  for (const place of ["[data-name=cluster] text", "[data-name=logs] text", ".heads button"]) {
    const names = (await page.locator(place).allTextContents()).filter((it) => /^ka/.test(it));
    assert.deepEqual(names, ["ka…a-0", "ka…a-1"], place);
  }
});

test("a shrunk stale read has the terminal's seed and count, and the node that answered",
  async (context) => {
  const stale = raft("stale", {
    network: { delay: { uniform: ["1ms", "5ms"] } },
    workload: { clients: [{ count: 3, routing: "roaming" }], keys: 1 },
    without: ["read-index"],
  });
  const record = join(folder, "stale-shrunk.json");
  const command = ["shrink", stale, "-o", record, "--format", "json"];
  const { after, explanation } = JSON.parse(writePage("shrunk", command).stdout);
  const [, node] = /(n\d) answers /.exec(explanation.join("\n"));
  writePage("replayed", ["replay", record]);

  for (const name of ["shrunk", "replayed"]) {
    const page = await open(context, name);
    await page.waitForSelector(".bars .bar");
    assert.match(await textOf(page, ".verdict"), /shrunk from seed 1 /);
    const count = await textOf(page, ".history [role=status]");
    assert.ok(count.includes(`has ${after.operations} before its final reads`), count);
    assert.equal(await textOf(page, ".nodes [aria-pressed=true]"), node);
    await page.keyboard.press("v");
    assert.equal(await textOf(page, ".nodes [aria-pressed=true]"), node);
  }
});

test("the times of the steps of a stall never decrease, and a phone can show them",
  async (context) => {
  writePage("stall", ["run", "tests/browser/runs/stall.json"]);
  const page = await open(context, "stall", 390);
  const assertInOrder = async (place) => {
    const times = (await page.locator(place).allInnerTexts()).map(Number.parseFloat);
    assert.ok(times.length > 10);
    assert.deepEqual(times, times.toSorted((one, other) => one - other));
  };
  await assertInOrder(".sequence time");
  const { x, width } = await page.locator(".sequence li span").last().boundingBox();
  assert.ok(width > 200 && x + width <= 390, `${width} pixels from ${x}`);

  await page.getByRole("button", { name: "Show all events" }).click();
  await assertInOrder(".explanation ol time");
});
