// Browser tests of the playground. `run` starts this. They test the page that the program serves, or the file $PLAYGROUND.

import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, mkdtempSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { after, before, test } from "node:test";
import { pathToFileURL } from "node:url";
import { inflateSync } from "node:zlib";
import { chromium } from "playwright-core";

const file = process.env.PLAYGROUND;
const servers = [];
const address = file ? pathToFileURL(file).href : await serve([]);

/** Starts `elara playground`, and returns its address. */
async function serve(args, cwd) {
  servers.push(spawn(process.env.ELARA, ["playground", ...args], { cwd, stdio: ["ignore", "pipe", "inherit"] }));
  const [line] = await once(servers.at(-1).stdout, "data");
  // It must not keep this process alive.
  servers.at(-1).stdout.destroy();
  servers.at(-1).unref();
  return /http:\S+/.exec(line)[0];
}
process.on("exit", () => servers.forEach((server) => server.kill()));

/** @type {import("playwright-core").Browser} */
let browser;

before(async () => {
  browser = await chromium.launch({ executablePath: process.env.CHROMIUM, args: ["--no-sandbox", "--disable-gpu"] });
});
after(() => browser?.close());

/** Opens the playground, and sees at the end that it asked for nothing and complained of nothing. */
async function open(context, place = "", width = 1280, { site = address, ...options } = {}) {
  // Most of the processor time would go into animations that no test looks at.
  const page = await browser.newPage({ viewport: { width, height: 800 }, acceptDownloads: true, reducedMotion: "reduce", ...options });
  const trouble = [];
  page.on("console", (message) => trouble.push(message.text()));
  page.on("pageerror", (error) => trouble.push(error.stack));
  page.on("request", (request) => {
    if (!request.url().startsWith(site) && !request.url().startsWith("blob:")) trouble.push(`asks for ${request.url()}`);
  });
  context.after(async () => {
    await page.close();
    assert.deepEqual(trouble, []);
  });
  await page.goto(site + place);
  await settled(page);
  return page;
}

/** Waits until the run is shown. */
const settled = (page) => page.waitForSelector("body:not(.running)");
const verdict = (page) => page.locator("#stage .player").getAttribute("data-verdict");
const lever = (page) => page.locator("#stage .lever");
/** Drags the time to a share of the film. */
const drag = (page, share) => page.locator("#stage .track input").evaluate((slider, share) => {
  slider.value = slider.max * share;
  slider.dispatchEvent(new Event("input"));
}, share);
const openDetails = (page) => page.getByRole("heading", { name: "Every step of the run" }).click();

/** The digests of runs in the page, and on the command line. A run is a name and overrides. */
const inBrowser = (page, runs) => page.evaluate(async (runs) => {
  const digests = [];
  for (const [name, ...set] of runs) digests.push((await simulate({ want: "verdict", name, set })).digest);
  return digests;
}, runs);
const natively = (runs) => runs.map(([name, ...set]) => {
  const run = ["run", name, ...set.flatMap((option) => ["--set", option])];
  const { stdout } = spawnSync(process.env.ELARA, [...run, "--format", "json"], { maxBuffer: 1e9 });
  return JSON.parse(String(stdout)).digest;
});

test("the story of the two coasts fits the first screen, wide and narrow", async (context) => {
  for (const width of [1280, 400]) {
    const page = await open(context, "", width);
    assert.equal(await verdict(page), "ok");
    await drag(page, 0);
    const wide = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth);
    assert.ok(wide <= 0, `${wide} pixels stand out`);
    for (const place of [".lever", ".transport", "[data-name=cluster]", "[data-name=logs]", "[data-name=answers]"]) {
      const { y, height } = await page.locator(`#stage ${place}`).boundingBox();
      assert.ok(y + height <= 800, `${place} ends at ${y + height}, at a width of ${width}`);
    }
  }
});

if (file) test("the file has less than 4 MB", () => assert.ok(statSync(file).size < 4e6));

test("a message flies within a second, and the switch answers within another", async (context) => {
  const page = await browser.newPage({ viewport: { width: 1280, height: 800 } });
  context.after(() => page.close());
  const session = await page.context().newCDPSession(page);
  // The time of the page's thread: what else the machine does does not count.
  await session.send("Performance.enable", { timeDomain: "threadTicks" });
  const used = async () => (await session.send("Performance.getMetrics")).metrics.find(({ name }) => name === "ThreadTime").value;
  await page.goto(address, { waitUntil: "commit" });
  await page.waitForSelector(".dots circle", { state: "attached" });
  const loaded = await used();
  assert.ok(loaded < 1, `${loaded} s of the thread`);
  // The film plays on while this test waits for the processor, so it is wound back to find its first message.
  const fliesEarly = await page.locator(".track input").evaluate((slider) => {
    for (let ms = 0; ms < 1000; ms += 20) {
      slider.value = ms;
      slider.dispatchEvent(new Event("input"));
      if (document.querySelector(".dots circle")) return true;
    }
    return false;
  });
  assert.ok(fliesEarly, "no message flies in the first second of the film");
  const before = await used();
  await lever(page).evaluate((lever) => lever.click());
  const took = (await used()) - before;
  assert.ok(took < 1 && (await verdict(page)) === "violation", `${took} s of the thread`);
});

test("without the pattern the West gets a leader too, and the lost writes turn red when the link is back", async (context) => {
  const page = await open(context);
  const count = (text) => page.locator("#stage [data-name=cluster] title", { hasText: text }).count();
  const red = () => page.locator("#stage .panel .lost").count();
  await drag(page, 0.6);
  assert.deepEqual([await count("is cut"), await count(": leader"), await red()], [6, 1, 0]);
  await lever(page).focus();
  await page.keyboard.press("Space");
  await drag(page, 0.6);
  assert.deepEqual([await count("is cut"), await count(": leader"), await red()], [6, 2, 0]);
  await drag(page, 1);
  assert.match(await page.locator("[data-name=answers]").textContent(), /writes 20 to key 0: acknowledged, but lost/);
});

test("a click on a link, a node or the plug is a fault of the scenario, and the film shows it", async (context) => {
  const page = await open(context, "", 1280, { reducedMotion: "no-preference" });
  const clicks = [
    ["Cut the link west – east", /partition/, /is cut/],
    ["Crash e1", /crash e1/, /e1: crash/],
    ["Take the power from all nodes", /power-failure all/, /replays its log/],
  ];
  for (const [name, fault, shown] of clicks) {
    const before = new URL(page.url()).hash;
    await drag(page, 0.12);
    await page.getByRole("button", { name }).click();
    await page.waitForFunction((before) => location.hash !== before, before);
    await settled(page);
    assert.match(await page.locator(".trouble").last().innerText(), fault);
    assert.match(await page.locator("#notice").innerText(), / at \d\.\d+ s\. In the end all checks passed/);
    const seen = await page.getByRole("button", { name: "The next step" }).evaluate((next, shown) => {
      const text = () => document.querySelector("#stage .panels").textContent;
      for (let steps = 0; !shown.test(text()) && steps < 80; steps++) next.click();
      return text();
    }, shown);
    assert.match(seen, shown);
  }
});

test("a fault in the quiet phase leaves the earlier ones as long as they were", async (context) => {
  const page = await open(context, "#without/heartbeat");
  await drag(page, 0.9);
  await page.getByRole("button", { name: "Crash n1" }).click();
  await page.waitForFunction(() => location.hash.includes("="));
  await settled(page);
  assert.match((await page.locator(".trouble").allInnerTexts()).join("; "), /; 1s: heal all; [\d.]+s: crash n1$/);
  await page.getByRole("switch", { name: "heartbeat" }).click();
  await settled(page);
  assert.equal(await verdict(page), "ok");
});

test("the switch keeps the time, and a film that is paused stays so", async (context) => {
  for (const reducedMotion of ["reduce", "no-preference"]) {
    const page = await open(context, "#adopt", 1280, { reducedMotion });
    const seconds = async () => parseFloat(await page.locator("#stage time").innerText());
    await drag(page, 0.3);
    const before = await seconds();
    await lever(page).click();
    assert.ok(Math.abs((await seconds()) - before) < 0.05);
    assert.ok(await page.getByRole("button", { name: "Play" }).isVisible());
  }
});

test("a run that ends while the visitor types takes no letter away", async (context) => {
  const page = await open(context, "#without/majority-quorum");
  await page.getByRole("button", { name: "Edit as text" }).click();
  await page.locator("textarea").evaluate((input) => {
    input.focus();
    input.selectionStart = input.selectionEnd = input.value.indexOf('"about": "') + '"about": "'.length;
  });
  // A short run could end before the next letter, so it starts with that letter.
  await page.evaluate(() => {
    const [{ postMessage }, { fetch }] = [Worker.prototype, window];
    const typed = new Promise((resolve) => addEventListener("input", ({ data }) => data === "b" && resolve()));
    Worker.prototype.postMessage = function (message) { typed.then(() => postMessage.call(this, message)); };
    window.fetch = (...args) => typed.then(() => fetch(...args));
  });
  await page.keyboard.type("A");
  await page.waitForSelector("body.running");
  let typed = "A";
  for (; await page.locator("body.running").count(); typed += "b") await page.keyboard.type("b", { delay: 100 });
  assert.ok((await page.locator("textarea").inputValue()).includes(`"about": "${typed}`));
});

test("with reduced motion nothing moves by itself, and a lesson waits at its first step", async (context) => {
  const page = await open(context, "#write-ahead-log~off", 400);
  assert.ok(await page.getByRole("button", { name: "Play" }).isVisible());
  assert.match(await page.locator(".narration b").innerText(), /^1 /);
  await drag(page, 1);
  assert.match(await page.locator("[data-name=answers]").textContent(), /wrong: nil/);
});

test("the book has 30 patterns, and each lesson passes with its pattern and fails without it", async (context) => {
  const page = await open(context, "#durable-vote");
  const { lessons } = JSON.parse(inflateSync(Buffer.from(await page.locator("#catalog").textContent(), "base64")));
  assert.equal(await page.locator("#book a").count(), 30);
  const written = lessons.filter(({ publication }) => !publication);
  for (const { name, title, intro, naive, rule } of written) {
    assert.ok(title && [intro, naive, rule].every((text) => text.length > 20), name);
  }
  // The tests in Rust run all of them natively.
  for (const { name, scenario } of file ? written : written.slice(-1)) {
    const films = await page.evaluate(async (name) => {
      const { runs } = await simulate({ want: "comparison", name });
      return JSON.stringify(runs.map(({ film }) => film));
    }, scenario);
    assert.deepEqual(JSON.parse(films).map(({ verdict }) => verdict), ["ok", "violation"], name);
    assert.doesNotMatch(films, /Some\(|None\b|\.\.=|::/, `${name} shows Rust`);
  }
});

test("a lesson opens with its pattern at work, though the visitor leaves the first one at once", async (context) => {
  const page = await browser.newPage({ reducedMotion: "reduce" });
  context.after(() => page.close());
  await page.goto(address);
  await page.getByRole("link", { name: "pre-vote", exact: true }).click();
  await page.getByRole("heading", { name: "pre-vote" }).waitFor();
  await settled(page);
  assert.equal(await verdict(page), "ok");
  await lever(page).click();
  await page.waitForFunction(() => location.hash.endsWith("~off"));
  await page.reload();
  await settled(page);
  assert.equal(await verdict(page), "violation");
});

test("a user's file opens and can be changed, and the page tells when the server is gone", async (context) => {
  const [folder, name] = [mkdtempSync(`${tmpdir()}/elara-`), "my 100%=~.json"];
  copyFileSync("../../scenarios/without/durable-vote.json", `${folder}/${name}`);
  context.after(() => rmSync(folder, { recursive: true }));
  const page = await open(context, "", 1280, { site: await serve([name], folder) });
  assert.equal(await verdict(page), "violation");
  await page.getByRole("switch", { name: "durable-vote" }).click();
  await settled(page);
  await page.reload();
  await settled(page);
  assert.equal(await verdict(page), "ok");
  await page.getByRole("button", { name: "Start over" }).click();
  await settled(page);
  assert.deepEqual([await verdict(page), await page.locator("#scenario").inputValue()], ["violation", name]);
  // The browser logs the request that fails.
  page.removeAllListeners("console");
  servers.at(-1).kill();
  await once(servers.at(-1), "exit");
  await page.getByRole("button", { name: "the next seed" }).click();
  await page.getByText("The simulator does not answer").waitFor();
});

test("a user's lesson opens with its pattern at work, and follows an edit of its captions", async (context) => {
  const page = await open(context, "", 1280, { site: await serve(["heartbeat.json"], "../../scenarios/lessons") });
  await page.waitForSelector("#stage .player[data-verdict=ok]");
  await page.getByRole("button", { name: "Edit as text" }).click();
  const text = await page.locator("textarea").inputValue();
  await page.locator("textarea").fill(text.replace('"caption": "', '"caption": "Edited. '));
  await page.locator(".narration", { hasText: "Edited." }).waitFor();
});

test("without its fault, a pattern is not needed, and both runs say so", async (context) => {
  const page = await open(context, "#majority-quorum~off");
  await page.locator(".trouble").first().click();
  await page.waitForSelector("#stage .player[data-verdict=ok]");
  await settled(page);
  await openDetails(page);
  await page.waitForSelector(".pair");
  assert.deepEqual(await page.locator(".pair .head span").allInnerTexts(), ["All checks passed.", "All checks passed."]);
});

test("a pattern that is switched on again prevents the bug, and the way back undoes that", async (context) => {
  const page = await open(context, "#without/majority-quorum");
  await page.getByRole("switch", { name: "majority-quorum" }).press("Enter");
  await settled(page);
  assert.equal(await page.locator(":focus").innerText(), "majority-quorum");
  assert.equal(await verdict(page), "ok");
  await page.reload();
  await settled(page);
  assert.equal(await verdict(page), "ok");
  await page.getByRole("button", { name: "Undo" }).click();
  await page.waitForSelector("#stage .player[data-verdict=violation]");
});

test("a lost vote is one leader less, and the link shows the same to others", async (context) => {
  const page = await open(context, "#without/durable-vote");
  assert.equal(await verdict(page), "violation");
  await openDetails(page);
  await page.waitForSelector(".row.current");
  await page.keyboard.press("v");
  // The list has rows only for what is in view.
  const reply = page.locator(".row", { hasText: "n3 sends RequestVoteReply to" }).first();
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
  const page = await open(context, "#without/durable-vote");
  const seed = BigInt(await page.locator("#seed").inputValue());
  await page.getByRole("button", { name: "the next seed" }).click();
  await settled(page);
  const download = page.waitForEvent("download");
  await page.getByRole("button", { name: "Save scenario" }).click();
  const saved = await (await download).path();
  assert.deepEqual(natively([[saved]]), await inBrowser(page, [["without/durable-vote", `seed=${seed + 1n}`]]));
});

test("a lesson whose text has the pattern on again shows one run, with all that can be changed", async (context) => {
  const page = await open(context, "#durable-vote");
  await page.getByRole("button", { name: "Edit as text" }).click();
  const text = JSON.parse(await page.locator("textarea").inputValue());
  await page.locator("textarea").fill(JSON.stringify({ ...text, without: [], expect: "ok" }));
  await page.waitForFunction(() => !document.querySelector(".lever"));
  await settled(page);
  assert.equal(await verdict(page), "ok");
  assert.ok(await page.locator("#seed").isVisible());
  await page.getByRole("button", { name: "the next seed" }).click();
  await settled(page);
  assert.equal(await lever(page).count(), 0);
});

test("what is wrong with the text is shown under its line", async (context) => {
  const page = await open(context, "#durable-vote");
  await page.getByRole("button", { name: "Edit as text" }).click();
  const text = await page.locator("textarea").inputValue();
  await page.locator("textarea").fill(text.replace('"duration"', '"duratoin"'));
  await page.waitForSelector("#mistake:visible");
  assert.match(await page.locator("#mistake").innerText(), /^ {2}▲ .*did you mean `duration`/);
  await page.locator("textarea").fill(text.replace(/"seed": \d+/, '"seed": 5'));
  await page.waitForSelector("#mistake", { state: "hidden" });
  await settled(page);
  assert.equal(await page.locator("#seed").inputValue(), "5");
});

// WebAssembly is another platform, while the server is the program itself.
if (file) test("a hundred seeds give the digests that the program gives", async (context) => {
  const page = await open(context, "#durable-vote");
  const runs = Array.from({ length: 100 }, (_, seed) => ["patterns/11-paxos", `seed=${seed}`]);
  assert.deepEqual(await inBrowser(page, runs), natively(runs));
});
