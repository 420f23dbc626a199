// What the playground does in a browser. `run` starts this; `docs/playground/build` makes the file.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync, statSync } from "node:fs";
import { after, before, test } from "node:test";
import { pathToFileURL } from "node:url";
import { gunzipSync } from "node:zlib";
import { chromium } from "playwright-core";

const file = process.env.PLAYGROUND;
const address = pathToFileURL(file).href;

/** @type {import("playwright-core").Browser} */
let browser;

before(async () => {
  browser = await chromium.launch({ executablePath: process.env.CHROMIUM, args: ["--no-sandbox", "--disable-gpu"] });
});
after(() => browser?.close());

/** Opens the playground, and sees at the end that it asked for nothing and complained of nothing. */
async function open(context, place = "", width = 1280) {
  const page = await browser.newPage({ viewport: { width, height: 900 }, acceptDownloads: true });
  const trouble = [];
  page.on("console", (message) => trouble.push(message.text()));
  page.on("pageerror", (error) => trouble.push(error.stack));
  page.on("request", (request) => {
    if (!request.url().startsWith(address) && !request.url().startsWith("blob:")) trouble.push(`asks for ${request.url()}`);
  });
  context.after(async () => {
    await page.close();
    assert.deepEqual(trouble, []);
  });
  await page.goto(address + place);
  await settled(page);
  return page;
}

/** Waits until the run is shown. */
const settled = (page) => page.waitForSelector("body:not(.running)");
const verdict = (page) => page.locator(".verdict strong").innerText();

/** The digests of runs in the browser, and natively. */
const inBrowser = (page, runs) => page.evaluate(async (runs) => {
  const digests = [];
  for (const run of runs) digests.push(JSON.parse((await elara(...run, "--format", "json")).out).digest);
  return digests;
}, runs);
const natively = (runs) => runs.map((run) => {
  const { stdout } = spawnSync(process.env.ELARA, [...run, "--format", "json"], { maxBuffer: 1e9 });
  return JSON.parse(String(stdout)).digest;
});

for (const width of [1280, 400]) {
  test(`it shows a run at once, and fits into ${width} pixels`, async (context) => {
    const page = await open(context, "", width);
    assert.equal(await verdict(page), "violation");
    const wide = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth);
    assert.ok(wide <= 0, `${wide} pixels stand out`);
    assert.ok(statSync(file).size < 4e6);
  });
}

/** What the page shows before the simulator has started. */
function lessons() {
  const packed = /id="lessons">([^<]*)</.exec(readFileSync(file, "utf8"))[1];
  return JSON.parse(gunzipSync(Buffer.from(packed, "base64")));
}

test("the book has 30 patterns, and their pictures are those of the program's runs", () => {
  const all = lessons();
  assert.equal(all.filter(({ chapter }) => chapter).length, 30);
  const shown = all.map(({ page }) => page.compare.runs[1].report.digest);
  assert.deepEqual(shown, natively(all.map(({ name }) => ["run", `without/${name}`])));
  for (const { name, story, page } of all) {
    const [on, off] = page.compare.runs.map(({ report }) => report.verdict);
    assert.ok(on !== "violation" && off === "violation" && story !== "", name);
  }
});

test("the first picture needs less than a second", async (context) => {
  const page = await browser.newPage();
  context.after(() => page.close());
  const session = await page.context().newCDPSession(page);
  // The time of the page's thread: what else the machine does does not count.
  await session.send("Performance.enable", { timeDomain: "threadTicks" });
  const took = [];
  while (took.length < 3 && !took.some((seconds) => seconds < 1)) {
    await page.goto("about:blank");
    await page.goto(`${address}#heartbeat`, { waitUntil: "commit" });
    await page.waitForSelector(".pair img");
    const { metrics } = await session.send("Performance.getMetrics");
    took.push(metrics.find(({ name }) => name === "ThreadTime").value);
  }
  assert.ok(took.at(-1) < 1, `${took} s`);
});

test("without its fault, a pattern is not needed, and both runs say so", async (context) => {
  const page = await open(context, "#majority-quorum");
  const results = () => page.locator(".pair .head span").allInnerTexts();
  assert.match((await results())[1], /lost/);
  await page.locator(".trouble").first().click();
  await page.waitForFunction(() => !document.querySelector(".pair .head.violation"));
  await settled(page);
  assert.deepEqual(await results(), ["All checks passed.", "All checks passed."]);
  // The other run can be looked at as closely.
  await page.locator(".pair .head").first().click();
  assert.equal(await verdict(page), "ok");
});

test("gossip shows who knows the news, and since when", async (context) => {
  const page = await open(context, "#gossip-dissemination");
  const [on, off] = await Promise.all([0, 1].map((side) => page.locator(`.side-${side} .news time`).allInnerTexts()));
  assert.ok(on.length > 2 && !on.includes("never") && off.includes("never"), `${on} | ${off}`);
});

test("the log of a store shows which file has lost something, and clocks show two orders", async (context) => {
  const page = await open(context, "#write-ahead-log");
  const lost = (side) => page.locator(`.side-${side} .files .lost`).count();
  assert.deepEqual([await lost(0), await lost(1)], [0, 1]);
  await page.goto(`${address}#lamport-clock`);
  await page.waitForSelector(".side-1 .orders");
  const crossed = (side) => page.locator(`.side-${side} .orders .crossed`).count();
  assert.deepEqual([await crossed(0), await crossed(1)], [0, 2]);
  await page.goto(`${address}#hybrid-clock`);
  await page.getByText("Two orders of timestamps").last().waitFor();
  assert.deepEqual([await crossed(0), await crossed(1)], [0, 2]);
});

test("a pattern that is switched on again prevents the bug, and the way back undoes that", async (context) => {
  const page = await open(context, "#without/majority-quorum");
  await page.getByRole("switch", { name: "majority-quorum" }).click();
  await settled(page);
  assert.equal(await verdict(page), "ok");
  await page.reload();
  await settled(page);
  assert.equal(await verdict(page), "ok");
  await page.getByRole("button", { name: "Undo" }).click();
  await page.waitForSelector(".violation");
});

test("a lost vote is one leader less, and the link shows the same to others", async (context) => {
  const page = await open(context, "#without/durable-vote");
  assert.equal(await verdict(page), "violation");
  await page.keyboard.press("v");
  // The list has rows only for what is in view.
  const reply = page.locator(".row", { hasText: "n3 sends message vote-reply to" }).first();
  for (let times = 0; times < 200 && (await reply.count()) === 0; times++) await page.keyboard.press("ArrowUp");
  await reply.click();
  await page.getByRole("button", { name: "Lose this message" }).click();
  await settled(page);
  assert.equal(await verdict(page), "ok");
  const [trouble, link] = [page.locator(".trouble").last(), new URL(page.url()).hash];
  assert.match(await trouble.innerText(), /message 0 from n3 to n[12]: lost/);

  const other = await open(context, link);
  assert.equal(await verdict(other), "ok");
  assert.equal(await other.locator("textarea").inputValue(), await page.locator("textarea").inputValue());
});

test("the saved scenario is the same run for the program", async (context) => {
  const page = await open(context, "#patterns/08-majority-quorum");
  await page.getByRole("button", { name: "the next seed" }).click();
  await settled(page);
  const download = page.waitForEvent("download");
  await page.getByRole("button", { name: "Save scenario" }).click();
  const saved = await (await download).path();
  assert.deepEqual(natively([["run", saved]]), await inBrowser(page, [["run", "patterns/08-majority-quorum", "--seed", "2"]]));
});

test("a lesson whose text has the pattern on again shows one run, with all that can be changed", async (context) => {
  const page = await open(context, "#majority-quorum");
  await page.getByRole("button", { name: "Edit as text" }).click();
  const text = JSON.parse(await page.locator("textarea").inputValue());
  await page.locator("textarea").fill(JSON.stringify({ ...text, without: [], expect: "ok" }));
  await page.waitForFunction(() => !document.querySelector(".pair"));
  await settled(page);
  assert.equal(await verdict(page), "ok");
  assert.ok(await page.locator("#seed").isVisible());
});

test("what is wrong with the text is shown under its line", async (context) => {
  const page = await open(context);
  await page.getByRole("button", { name: "Edit as text" }).click();
  const text = await page.locator("textarea").inputValue();
  await page.locator("textarea").fill(text.replace('"duration"', '"duratoin"'));
  await page.waitForSelector("#mistake:visible");
  assert.match(await page.locator("#mistake").innerText(), /^ {2}▲ .*did you mean `duration`/);
  await page.locator("textarea").fill(text.replace('"seed": 1', '"seed": 5'));
  await page.waitForSelector("#mistake", { state: "hidden" });
  await settled(page);
  assert.equal(await page.locator("#seed").inputValue(), "5");
});

test("a hundred seeds give the digests that the program gives", async (context) => {
  const page = await open(context);
  const runs = Array.from({ length: 100 }, (_, seed) => ["run", "patterns/11-paxos", "--seed", String(seed)]);
  assert.deepEqual(await inBrowser(page, runs), natively(runs));
});
