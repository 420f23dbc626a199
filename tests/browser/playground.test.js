// Browser tests of the playground. `run` starts this. They test the page that the program serves,
// or the file $PLAYGROUND.

import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, readFileSync, readdirSync, statSync } from "node:fs";
import { test } from "node:test";
import { pathToFileURL } from "node:url";
import { inflateSync } from "node:zlib";
import { barriers } from "./accessibility.js";
import { browser as launch, folder } from "./browsers.js";

const file = process.env.PLAYGROUND;
const servers = [];
const address = file ? pathToFileURL(file).href : await serve([]);

/** Starts `elara playground`, and returns its address. */
async function serve(args, cwd) {
  servers.push(
    spawn(process.env.ELARA, ["playground", ...args], {
      cwd,
      stdio: ["ignore", "pipe", "inherit"],
    }),
  );
  const [line] = await once(servers.at(-1).stdout, "data");
  // It must not keep this process alive.
  servers.at(-1).stdout.destroy();
  servers.at(-1).unref();
  return /http:\S+/.exec(line)[0];
}
process.on("exit", () => servers.forEach((server) => server.kill()));

const browser = await launch();

/**
 * Opens the playground, and sees at the end that it asked for nothing and complained of nothing.
 */
async function open(context, place = "", width = 1280, { site = address, ...options } = {}) {
  // Most of the processor time would go into animations that no test looks at.
  const page = await browser.newPage({
    viewport: { width, height: 800 },
    acceptDownloads: true,
    reducedMotion: "reduce",
    ...options,
  });
  const trouble = [];
  page.on("console", (message) => trouble.push(message.text()));
  page.on("pageerror", (error) => trouble.push(error.stack));
  page.on("request", (request) => {
    if (!request.url().startsWith(site) && !request.url().startsWith("blob:"))
      trouble.push(`asks for ${request.url()}`);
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
/** Drags the time to a share of the animation. */
const drag = (page, share) =>
  page.locator("#stage .track input").evaluate((slider, share) => {
    slider.value = slider.max * share;
    slider.dispatchEvent(new Event("input"));
  }, share);
const openDetails = (page) => page.getByRole("heading", { name: "Every step of the run" }).click();

/** The digests of runs in the page, and on the command line. A run is a name and overrides. */
const inBrowser = (page, runs) =>
  page.evaluate(async (runs) => {
    const digests = [];
    for (const [name, ...set] of runs)
      digests.push((await simulate({ want: "verdict", name, set })).digest);
    return digests;
  }, runs);
const natively = (runs) =>
  runs.map(([name, ...set]) => {
    const run = ["run", name, ...set.flatMap((option) => ["--set", option])];
    const { stdout } = spawnSync(process.env.ELARA, [...run, "--format", "json"], {
      maxBuffer: 1e9,
    });
    return JSON.parse(String(stdout)).digest;
  });

test("the story of the two coasts fits the first screen, wide and narrow", async (context) => {
  for (const width of [1280, 400]) {
    const page = await open(context, "", width);
    assert.equal(await verdict(page), "ok");
    await drag(page, 0);
    const wide = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth);
    assert.ok(wide <= 0, `${wide} pixels stand out`);
    for (const place of [
      ".lever",
      ".transport",
      "[data-name=cluster]",
      "[data-name=logs]",
      "[data-name=answers]",
    ]) {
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
  const used = async () =>
    (await session.send("Performance.getMetrics")).metrics.find(({ name }) => name === "ThreadTime")
      .value;
  await page.goto(address, { waitUntil: "commit" });
  await page.waitForSelector(".dots circle", { state: "attached" });
  const loaded = await used();
  assert.ok(loaded < 1, `${loaded} s of the thread`);
  // The animation plays on while this test waits for the processor, so it is wound back to find its
  // first message.
  const fliesEarly = await page.locator(".track input").evaluate((slider) => {
    for (let ms = 0; ms < 1000; ms += 20) {
      slider.value = ms;
      slider.dispatchEvent(new Event("input"));
      if (document.querySelector(".dots circle")) return true;
    }
    return false;
  });
  assert.ok(fliesEarly, "no message flies in the first second of the animation");
  const before = await used();
  await lever(page).evaluate((lever) => lever.click());
  const took = (await used()) - before;
  assert.ok(took < 1 && (await verdict(page)) === "violation", `${took} s of the thread`);
});

test("without the pattern the West gets a leader too, and the lost writes turn " +
  "red when the link is back",
  async (context) => {
  const page = await open(context);
  const count = (text) =>
    page.locator("#stage [data-name=cluster] title", { hasText: text }).count();
  const red = () => page.locator("#stage .panel .lost").count();
  await drag(page, 0.6);
  assert.deepEqual([await count("is cut"), await count(": leader"), await red()], [6, 1, 0]);
  await lever(page).focus();
  await page.keyboard.press("Space");
  await drag(page, 0.6);
  assert.deepEqual([await count("is cut"), await count(": leader"), await red()], [6, 2, 0]);
  await drag(page, 1);
  assert.match(
    await page.locator("[data-name=answers]").textContent(),
    /writes 20 to key 0: acknowledged, but lost/,
  );
});

const button = (page, name) => page.getByRole("button", { name, exact: true });
const caption = (page) => page.locator("#stage .caption").innerText();
const panelText = (page, name) => page.locator(`#stage [data-name=${name}]`).textContent();
const fieldNames = (page) => page.locator(".inspector th").allInnerTexts();

async function press(page, key, times = 1) {
  for (let count = 0; count < times; count++) await page.keyboard.press(key);
}

/** Clicks a button that changes the run, and waits for the new one. */
async function act(page, target) {
  const before = page.url();
  await target.click();
  await settled(page);
  assert.deepEqual(await page.locator("#notice.wrong").allInnerTexts(), []);
  assert.notEqual(page.url(), before);
}

/** The labels that overlap another one, leave their panel or end in an ellipsis, in any step. */
const badLabels = (page) =>
  page.evaluate(() => {
    const [next, slider] = ["[title='The next step']", ".track input"].map((selector) =>
      document.querySelector(`#stage ${selector}`),
    );
    const overlap = (one, other) =>
      Math.min(one.right, other.right) - Math.max(one.left, other.left) > 1 &&
      Math.min(one.bottom, other.bottom) - Math.max(one.top, other.top) > one.height / 3;
    const bad = new Set();
    for (let before = ""; slider.value !== before; next.click()) {
      before = slider.value;
      for (const panel of document.querySelectorAll("#stage .panel")) {
        const frame = panel.getBoundingClientRect();
        const labels = [...panel.querySelectorAll("text, .plug, .regions")].map((label) => ({
          text: label.textContent,
          box: label.getBoundingClientRect(),
        }));
        for (const [index, { text, box }] of labels.entries()) {
          const other = labels.slice(0, index).find((label) => overlap(box, label.box));
          if (other) bad.add(`"${text}" overlaps "${other.text}"`);
          const isOutside = box.left < frame.left - 1 || box.right > frame.right + 1;
          if (isOutside || /\S…$/.test(text)) bad.add(`"${text}" is cut off`);
        }
      }
    }
    return [...bad];
  });

test("a visitor inspects the leader, crashes it, restarts it, and returns", async (context) => {
  const page = await open(context, "#replicated-log");
  await press(page, "ArrowRight", 3);
  const step = await caption(page);
  assert.match(await page.locator("[data-name=memory] rect.changed").textContent(), /k0=10/);
  await button(page, "Select n1").click();
  assert.match(await page.locator(".inspector").innerText(), /n1: leader[^]*index 2 index 3/);
  assert.equal(new URL(page.url()).hash, "#replicated-log", "looking changes nothing");

  await act(page, button(page, "Crash"));
  assert.equal(await caption(page), "n1 crashes.");
  assert.match(await panelText(page, "messages"), /AppendEntries \[10\] after #2/);
  await press(page, "ArrowLeft");
  assert.equal(await caption(page), step);
  assert.match(await panelText(page, "logs"), /n1: committed through index 3/);
  await drag(page, 1);
  assert.match(await panelText(page, "cluster"), /n[23]: leader/);
  await act(page, button(page, "Restart"));
  assert.deepEqual([await caption(page), await verdict(page)], ["n1 restarts.", "ok"]);

  const download = page.waitForEvent("download");
  await button(page, "Save scenario").click();
  const request = { want: "verdict", name: "x", text: await page.locator("textarea").inputValue() };
  const shown = await page.evaluate(
    (request) => simulate({ ...request, set: ["without=[]"] }),
    request,
  );
  assert.deepEqual(natively([[await (await download).path()]]), [shown.digest]);
  await act(page, button(page, "Back to the lesson"));
  assert.equal(await page.locator(".narration b").innerText(), "1 / 8");
});

test("a message opens as a table of Raft's fields, and can be dropped in flight",
  async (context) => {
  const page = await open(context, "#replicated-log");
  await press(page, "ArrowRight", 2);
  await page.locator(".dots .reach").first().click({ force: true });
  const fields = ["term", "prevLogIndex", "prevLogTerm", "entries", "leaderCommit"];
  assert.deepEqual(await fieldNames(page), fields);
  await act(page, button(page, "Drop"));
  assert.equal(await caption(page), "AppendEntries from n1 to n2 is lost.");
  await page.locator("[data-name=messages] .packet").first().click();
  assert.deepEqual(await fieldNames(page), ["term", "lastLogIndex", "lastLogTerm"]);
  assert.equal(await button(page, "Drop").count(), 0);
});

test("each other action is a click, and the caption says what it did", async (context) => {
  const page = await open(context, "#west-coast", 400);
  await button(page, "Select e1").click();
  for (const [name, expected] of [
    ["Cut the link west – east", /^The links e1–w1, .* are cut/],
    ["Heal the link west – east", /are healed/],
    ["Send a write", /^c0 writes \d+/],
    ["Send a read", /^c1 reads/],
    ["Pause", /^e1 is paused/],
    ["Resume", /^e1 resumes/],
    ["Isolate", /e1–e2, .* are cut/],
    ["Heal the link w1 – e1", /^The link e1–w1 is healed/],
    ["Reconnect", /are healed/],
    ["Cut power", /^e1 loses power/],
    ["Pull the plug of all nodes", /lose power/],
  ]) {
    await act(page, button(page, name));
    assert.match(await caption(page), expected);
    assert.equal(await verdict(page), "ok");
  }
});

const clock = (page) => page.locator("#stage time").innerText();

/** Selects a node, and takes an action on it. */
async function actOn(page, node, action) {
  await press(page, "Escape");
  await button(page, `Select ${node}`).click();
  await act(page, button(page, action));
}

/** The caption that is shown, and the one after each press of the arrow key until the end. */
async function remainingCaptions(page) {
  const time = () => page.locator("#stage .track input").inputValue();
  const captions = [];
  for (let before = ""; before !== (await time()); await press(page, "ArrowRight")) {
    before = await time();
    captions.push(await caption(page));
  }
  return captions;
}

test("a write to a crashed node gets no answer, and the client tries the new leader",
  async (context) => {
  const page = await open(context, "#west-coast");
  await drag(page, 1);
  await actOn(page, "e1", "Crash");
  await drag(page, 1);
  const [, leader] = /([ew]\d): leader/.exec(await panelText(page, "cluster"));
  await actOn(page, "e1", "Send a write");

  const captions = await remainingCaptions(page);
  assert.match(captions[0], /^c0 writes .*: it asks e1\.$/);
  assert.match(captions[1], /^e1 does not answer in time, so c0 tries/);
  assert.match(captions.at(-2), new RegExp(`^${leader} answers: c0 gets the acknowledgement`));
  assert.match(captions.at(-1), new RegExp(`succeeded at ${leader}. You sent it to e1, which did`));
});

test("a read returns the visitor's write, and not a later one of the lesson", async (context) => {
  const page = await open(context, "#heartbeat");
  await drag(page, 1);
  await actOn(page, "n3", "Send a write");
  assert.match(await caption(page), /^c0 writes 40 /);
  await drag(page, 1);
  await actOn(page, "n3", "Send a read");
  await drag(page, 1);
  assert.match(await caption(page), /was answered by n3: 40\./);
  assert.doesNotMatch(await panelText(page, "answers"), /writes 30/);
});

test("an action happens at the time that is shown, also long after the faults", async (context) => {
  const page = await open(context, "#heartbeat~off");
  await press(page, "ArrowRight", 4);
  await act(page, page.locator(".plug"));
  await drag(page, 1);
  const shown = await clock(page);
  assert.ok(parseFloat(shown) > 100, shown);
  await actOn(page, "n2", "Crash");
  assert.equal(await clock(page), shown);
  assert.match(await caption(page), /n2 crashes/);
});

test("checks that pass without the lesson's fault say that it was cancelled", async (context) => {
  const page = await open(context, "#west-coast~off");
  await actOn(page, "e1", "Send a read");
  await drag(page, 1);
  assert.match(await caption(page), /cancelled the rest of the lesson, .* fault.*all checks pass/);
});

test("a crash during a partition is followed until the election after it", async (context) => {
  const page = await open(context, "#west-coast");
  await press(page, "ArrowRight", 4);
  assert.match(await caption(page), /^The West misses its leader/);
  await actOn(page, "e1", "Crash");
  assert.match((await remainingCaptions(page)).join(" "), /are healed.* becomes leader/);
});

test("with another seed, each step of a lesson has its own caption", async (context) => {
  for (const name of ["west-coast", "lamport-clock"]) {
    const page = await open(context, `#${name}`);
    await act(page, button(page, "the next seed"));
    await page.locator("#stage .player").focus();
    await press(page, "ArrowRight");
    const captions = await remainingCaptions(page);
    const isStale = (text, index) => text === captions[index - 1] || text.startsWith("Play or");
    assert.deepEqual(captions.filter(isStale), []);
    assert.match(captions.join(" "), /writes 20 .* reads key 0/);
  }
});

test("space plays, also after a click on a button, and at the chosen speed", async (context) => {
  const page = await open(context, "#paxos");
  await page.clock.install({ time: 0 });
  await page.clock.pauseAt(60_000);
  await page.getByLabel("Speed").selectOption("4");
  await button(page, "Select n1").click();
  await press(page, "Space");
  await page.clock.runFor(500);
  await press(page, "Space");
  await page.clock.runFor(500);
  const played = Number(await page.locator("#stage .track input").inputValue());
  assert.ok(Math.abs(played - 4 * 500) < 200, `${played} ms`);
});

// `tests/long/exploring/branches.rs` has 500 such sequences, without a browser.
test("labels have room in each lesson, and random clicks give no error", async (context) => {
  const page = await open(context, "#west-coast");
  const names = readdirSync("../../scenarios/lessons").map((name) => name.replace(".json", ""));
  const clickEvery = process.env.ELARA_EFFORT === "nightly" ? 3 : 12;
  let state = 1;
  const below = (limit) => (state = (state * 48271) % 2147483647) % limit;
  const anyOf = async (all) => all.nth(below(await all.count()));
  const problems = [];
  for (const [index, name] of names.entries()) {
    await page.setViewportSize({ width: index % 2 === 0 ? 1280 : 390, height: 800 });
    await page.goto(`${address}#${name}~off`);
    await page.waitForSelector(`[aria-current][href="#${name}"]`, { state: "attached" });
    await settled(page);
    const labels = [...(await badLabels(page)), ...(await coveredLinks(page))];
    await lever(page).click();
    problems.push(...[...labels, ...(await badLabels(page))].map((label) => `${name}: ${label}`));
    for (let count = index % clickEvery === 0 ? 1 + below(5) : 0; count > 0; count--) {
      await drag(page, below(101) / 100);
      await press(page, "Escape");
      await (await anyOf(page.locator(".target.node"))).click();
      await act(page, await anyOf(page.locator(".inspector .actions button, .plug:enabled")));
      assert.notEqual(await verdict(page), "violation", name);
    }
  }
  assert.deepEqual(problems, []);
});

test("the switch keeps the time, and an animation that is paused stays so", async (context) => {
  for (const reducedMotion of ["reduce", "no-preference"]) {
    const page = await open(context, "#heartbeat", 1280, { reducedMotion });
    // Until a visitor changes it, each side of a lesson begins at its first step.
    await act(page, page.locator(".plug"));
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
    input.selectionStart = input.selectionEnd =
      input.value.indexOf('"about": "') + '"about": "'.length;
  });
  // A short run could end before the next letter, so it starts with that letter.
  await page.evaluate(() => {
    const [{ postMessage }, { fetch }] = [Worker.prototype, window];
    const typed = new Promise((resolve) =>
      addEventListener("input", ({ data }) => data === "b" && resolve()),
    );
    Worker.prototype.postMessage = function (message) {
      typed.then(() => postMessage.call(this, message));
    };
    window.fetch = (...args) => typed.then(() => fetch(...args));
  });
  await page.keyboard.type("A");
  await page.waitForSelector("body.running");
  let typed = "A";
  for (; await page.locator("body.running").count(); typed += "b")
    await page.keyboard.type("b", { delay: 100 });
  assert.ok((await page.locator("textarea").inputValue()).includes(`"about": "${typed}`));
});

test("with reduced motion nothing moves by itself, and a lesson waits at its first step",
  async (context) => {
  const page = await open(context, "#write-ahead-log~off", 400);
  assert.ok(await page.getByRole("button", { name: "Play" }).isVisible());
  assert.match(await page.locator(".narration b").innerText(), /^1 /);
  await drag(page, 1);
  assert.match(await page.locator("[data-name=answers]").textContent(), /wrong: nil/);
});

test("the book has 30 patterns, and each lesson passes with its pattern and fails without it",
  async (context) => {
  const page = await open(context, "#durable-vote");
  const { lessons } = JSON.parse(
    inflateSync(Buffer.from(await page.locator("#catalog").textContent(), "base64")),
  );
  assert.equal(await page.locator("#book a").count(), 30);
  const written = lessons.filter(({ publication }) => !publication);
  for (const { name, title, intro, naive, rule } of written) {
    assert.ok(title && [intro, naive, rule].every((text) => text.length > 20), name);
  }
  // The tests in Rust run all of them natively.
  for (const { name, scenario } of file ? written : written.slice(-1)) {
    const animations = await page.evaluate(async (name) => {
      const { runs } = await simulate({ want: "comparison", name });
      return JSON.stringify(runs.map(({ animation }) => animation));
    }, scenario);
    assert.deepEqual(
      JSON.parse(animations).map(({ verdict }) => verdict),
      ["ok", "violation"],
      name,
    );
    assert.doesNotMatch(animations, /Some\(|None\b|\.\.=|::/, `${name} shows Rust`);
  }
});

test("a lesson opens with its pattern at work, though the visitor leaves the first one at once",
  async (context) => {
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

test("a user's file opens and can be changed, and the page tells when the server is gone",
  async (context) => {
  const name = "my 100%=~.json";
  copyFileSync("../../scenarios/without/durable-vote.json", `${folder}/${name}`);
  const page = await open(context, "", 1280, { site: await serve([name], folder) });
  assert.equal(await verdict(page), "violation");
  await page.getByRole("switch", { name: "durable-vote" }).click();
  await settled(page);
  await page.reload();
  await settled(page);
  assert.equal(await verdict(page), "ok");
  await page.getByRole("button", { name: "Start over" }).click();
  await settled(page);
  assert.deepEqual(
    [await verdict(page), await page.locator("#scenario").inputValue()],
    ["violation", name],
  );
  // The browser logs the request that fails.
  page.removeAllListeners("console");
  servers.at(-1).kill();
  await once(servers.at(-1), "exit");
  await page.getByRole("button", { name: "the next seed" }).click();
  await page.getByText("The simulator does not answer").waitFor();
});

test("a user's lesson opens with the run of its file, and follows an edit of its captions",
  async (context) => {
  const page = await open(context, "", 1280, {
    site: await serve(["heartbeat.json"], "../../scenarios/lessons"),
  });
  assert.equal(await verdict(page), "violation");
  await lever(page).click();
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
  assert.deepEqual(await page.locator(".pair .head span").allInnerTexts(), [
    "All checks passed.",
    "All checks passed.",
  ]);
});

test("a pattern that is switched on again prevents the bug, and the way back undoes that",
  async (context) => {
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
  for (let times = 0; times < 200 && (await reply.count()) === 0; times++)
    await page.keyboard.press("ArrowUp");
  await reply.click();
  await page.getByRole("button", { name: "Lose this message" }).click();
  await settled(page);
  assert.equal(await verdict(page), "ok");
  const [trouble, link] = [page.locator(".trouble").last(), new URL(page.url()).hash];
  assert.match(await trouble.innerText(), /message 0 from n3 to n[12]: lost/);

  const other = await open(context, link);
  assert.equal(await verdict(other), "ok");
  assert.equal(
    await other.locator("textarea").inputValue(),
    await page.locator("textarea").inputValue(),
  );
});

test("the saved scenario is the same run for the program", async (context) => {
  const page = await open(context, "#without/durable-vote");
  const seed = BigInt(await page.locator("#seed").inputValue());
  await page.getByRole("button", { name: "the next seed" }).click();
  await settled(page);
  const download = page.waitForEvent("download");
  await page.getByRole("button", { name: "Save scenario" }).click();
  const saved = await (await download).path();
  assert.deepEqual(
    natively([[saved]]),
    await inBrowser(page, [["without/durable-vote", `seed=${seed + 1n}`]]),
  );
});

test("a lesson whose text has the pattern on again shows one run, with all that can be changed",
  async (context) => {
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

test("a text with a mistake can be neither saved nor shared", async (context) => {
  const page = await open(context, "#durable-vote");
  const areDisabled = () =>
    Promise.all(["Save scenario", "Copy link"].map((name) => button(page, name).isDisabled()));
  await button(page, "Edit as text").click();
  const text = await page.locator("textarea").inputValue();
  await page.locator("textarea").fill(text.replace('"duration"', '"duratoin"'));
  await page.waitForSelector("#mistake:visible");
  assert.deepEqual(await areDisabled(), [true, true]);

  // The click waits until the new text has run.
  await page.locator("textarea").fill(text.replace(/"seed": \d+/, '"seed": 5'));
  const download = page.waitForEvent("download");
  await button(page, "Save scenario").click();
  assert.equal(JSON.parse(readFileSync(await (await download).path(), "utf8")).seed, 5);

  // A mistake in another field leaves the text as it was.
  await page.locator("#seed").fill("no seed");
  await page.locator("#seed").press("Enter");
  await page.waitForSelector("#notice.wrong");
  assert.deepEqual(await areDisabled(), [false, false]);
});

test("a run that was saved with the switch off opens with it off", async (context) => {
  const page = await open(context, "#heartbeat~off");
  await act(page, page.locator(".plug"));
  const download = page.waitForEvent("download");
  await button(page, "Save scenario").click();
  await (await download).saveAs(`${folder}/saved.json`);

  const again = await open(context, "", 1280, { site: await serve(["saved.json"], folder) });
  assert.equal(await lever(again).getAttribute("aria-checked"), "false");
  assert.equal(await verdict(again), await verdict(page));
});

test("an address without a run leaves nothing to save, and nothing of the run before",
  async (context) => {
  const page = await open(context, "#west-coast");
  await page.evaluate(() => (location.hash = "#raft"));
  await page.waitForSelector("#notice.wrong");
  assert.ok(await button(page, "Save scenario").isDisabled());
  assert.equal(await page.locator(".trouble").count(), 0);
  await page.goBack();
  await page.waitForSelector("#stage .player");
  assert.ok(await button(page, "Save scenario").isEnabled());
});

test("a changed run says why it lacks the lesson's captions, which return with the old run",
  async (context) => {
  const page = await open(context, "#heartbeat");
  const first = await caption(page);
  const expectCaptions = async (hasThem) => {
    await page.waitForSelector("#uncaptioned", { state: hasThem ? "hidden" : "visible" });
    await settled(page);
    assert.equal((await caption(page)) === first, hasThem);
  };
  await act(page, button(page, "the next seed"));
  await expectCaptions(false);
  await act(page, button(page, "the seed before"));
  await expectCaptions(true);

  await button(page, "Edit as text").click();
  const text = await page.locator("textarea").inputValue();
  const edited = text.replace(/"heartbeat": "\w+"/, '"heartbeat": "77ms"');
  assert.notEqual(edited, text);
  await page.locator("textarea").fill(edited);
  await expectCaptions(false);
  assert.equal(await page.locator("textarea").inputValue(), edited);
  const shared = await open(context, new URL(page.url()).hash);
  assert.ok(await shared.locator("#uncaptioned").isVisible());
  await page.locator("textarea").fill(text);
  await expectCaptions(true);
});

test("on a narrow screen, a lesson that is chosen from the list is in view", async (context) => {
  const page = await open(context, "", 390);
  await page.locator("#contents summary").click();
  await page.getByRole("link", { name: "pre-vote", exact: true }).click();
  await page.getByRole("heading", { name: "pre-vote" }).waitFor();
  await settled(page);
  const { y, height } = await page.locator("#stage [data-name=cluster]").boundingBox();
  assert.ok(y > 0 && y + height <= 800, `the cluster is at ${y}`);
});

test("a click on the cross of a link heals that link, though links cross there",
  async (context) => {
  const page = await open(context, "#gossip-dissemination");
  await press(page, "ArrowRight", 6);
  const title = page.locator("[data-name=cluster] title", { hasText: "between n1 and n4 is cut" });
  const cross = title.locator("xpath=../following-sibling::*[1]");
  const { x, y, width, height } = await cross.boundingBox();
  await act(page, { click: () => page.mouse.click(x + width / 2, y + height / 2) });
  assert.match(await caption(page), /^The link n1–n4 is healed/);
});

/** The buttons of links whose middle belongs to another element. */
const coveredLinks = (page) =>
  page.locator(".target.cut").evaluateAll((buttons) =>
    buttons.flatMap((button) => {
      button.scrollIntoView({ block: "center" });
      const { x, y, width, height } = button.getBoundingClientRect();
      // A message in flight may pass over it.
      const all = document.elementsFromPoint(x + width / 2, y + height / 2);
      const top = all.find((element) => !element.closest(".dots"));
      return top === button ? [] : [`"${button.title}" is covered`];
    }));

// WebAssembly is another platform, while the server is the program itself.
if (file)
  test("a hundred seeds give the digests that the program gives", async (context) => {
    const page = await open(context, "#durable-vote");
    const runs = Array.from({ length: 100 }, (_, seed) => ["patterns/11-paxos", `seed=${seed}`]);
    assert.deepEqual(await inBrowser(page, runs), natively(runs));
  });

test("axe-core finds nothing serious in a lesson with a selected node", async (context) => {
  const page = await open(context, "#west-coast");
  await page.locator(".target.node").first().click();
  assert.deepEqual(await barriers(page), []);
});
