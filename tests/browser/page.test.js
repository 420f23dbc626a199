// What the pages of --report do in a browser. `run` starts this.

import assert from "node:assert/strict";
import { readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { before, test } from "node:test";
import { barriers } from "./accessibility.js";
import { browser, dataOf, file, folder, open, root, writePage } from "./browsers.js";

/** Each kind of page, and the command that writes it. The run of `power` has a million events. */
const PAGES = {
  vote: ["replay", "tests/browser/runs/durable-vote.json"],
  reads: ["replay", "tests/browser/runs/read-index.json"],
  power: ["run", "total-power-failure", "--set", "duration=75s"],
  coasts: ["run", "west-coast-partition", "--without", "majority-quorum"],
  calm: ["run", "patterns/09-generation-clock"],
  groups: ["run", "patterns/21-two-phase-commit", "--set", "duration=1s", "--set", "nemesis=[]"],
  check: ["check", "docs/examples/histories/register.edn", "--model", "register"],
  sweep: ["sweep", "west-coast-partition", "--without", "majority-quorum", "--seeds", "1"],
  causes: [
    ...[
      "sweep",
      "raft-kv/swarm",
      "--without",
      "idempotent-receiver",
      "--without",
      "majority-quorum",
      "--seeds",
      "1..=2",
    ],
    ...["--set", "duration=6s"],
  ],
  settings: ["sweep", "measurements/placement", "--seeds", "2", "--vary", "disk.sync=2ms,20ms"],
  compare: ["compare", "without/majority-quorum"],
  lesson: ["compare", "lessons/paxos"],
  steps: ["replay", "tests/browser/runs/steps.json"],
  shrink: ["shrink", "tests/browser/runs/pre-vote.json", "-o", join(folder, "shrunk.json")],
};

before(() => {
  for (const [name, command] of Object.entries(PAGES)) writePage(name, command);
});

test("the whole run can be seen, and what is left out can be written into a page of its own",
  async (context) => {
  const page = await open(context, "power");
  const { events, "length-ns": length } = dataOf("power").scene;
  assert.ok(events.at(-1)["at-ns"] > 0.9 * length, "the end of the run is there");
  await page.keyboard.press("v");
  await page.keyboard.press("End");
  await page.locator(".missing").last().click();
  assert.match(
    await page.locator(".details .command code").innerText(),
    /^elara run .* --report page\.html --at \d+\.\d+s$/,
  );
});

const current = (page) => page.locator(".row.current .words").innerText();

for (const name of Object.keys(PAGES)) {
  for (const width of [1280, 400]) {
    test(`${name} needs nothing but itself and fits into ${width} pixels`, async (context) => {
      const page = await open(context, name, width);
      assert.notEqual(await page.locator("h1").first().innerText(), "");
      await page.waitForTimeout(100);
      const wide = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth);
      assert.ok(wide <= 0, `${wide} pixels stand out`);
    });
  }
}

test("a run of a million events opens at once and is no large file", async (context) => {
  assert.ok(statSync(file("power")).size < 2e6);
  const page = await open(context, "power");
  // The time of the page's thread: what else the machine does does not count.
  const session = await page.context().newCDPSession(page);
  await session.send("Performance.enable", { timeDomain: "threadTicks" });
  // A busy machine can make one of them slow, but not all.
  const took = [];
  while (took.length < 3 && !took.some((seconds) => seconds > 0 && seconds < 3)) {
    await page.reload();
    await page.waitForSelector(".row.current");
    const { metrics } = await session.send("Performance.getMetrics");
    took.push(metrics.find(({ name }) => name === "ThreadTime").value);
  }
  assert.ok(took.at(-1) > 0 && took.at(-1) < 3, `${took} s`);
  const scene = dataOf("power").scene;
  const missing = scene.missing.reduce((sum, [, count]) => sum + count, 0);
  assert.ok(missing + scene.events.length > 1e6);
});

test("it opens where the run went wrong, with what led to it in view", async (context) => {
  const page = await open(context, "vote");
  await page.waitForSelector(".row.current");
  const [box, frame] = await Promise.all(
    [".row.current", ".picture .scroller"].map((it) => page.locator(it).boundingBox()),
  );
  assert.ok(
    box.y >= frame.y && box.y + box.height <= frame.y + frame.height,
    "the wrong decision is in view",
  );
  assert.match(await current(page), /n3 votes for n2/);
  assert.match(
    await page.locator("header .wrong").innerText(),
    /^Mistake, at .* s: n3 votes for n2 .* had voted for n1 /,
  );
  const rows = await page.locator(".row.past").allInnerTexts();
  for (const voted of [
    "n2 sends RequestVote to n3",
    "n3 receives RequestVote from n2",
    "n3 votes for n2",
  ]) {
    assert.ok(
      rows.some((row) => row.includes(voted)),
      `${voted}: ${rows.join("\n")}`,
    );
  }
});

test("keys, buttons and the slider step through the events", async (context) => {
  const page = await open(context, "vote");
  await page.keyboard.press("v");
  assert.match(await current(page), /both lead generation 1/);
  await page.keyboard.press("ArrowUp");
  assert.match(await current(page), /n2 becomes leader of generation 1/);
  await page.keyboard.press("ArrowRight");
  assert.match(await current(page), /both lead generation 1/);
  await page.getByRole("button", { name: "The previous event" }).click();
  assert.match(await current(page), /n2 becomes leader of generation 1/);
  await page.keyboard.press("Home");
  const first = await page.locator(".details .when").innerText();
  assert.match(first, /^0\.000000 s/);
  await page.keyboard.press("End");
  const last = Number.parseFloat(await page.locator(".details .when").innerText());
  assert.ok(last > 0.36, `${last}`);
  await page.getByRole("slider", { name: "Moment" }).fill("0");
  assert.equal(await page.locator(".details .when").innerText(), first);
  await page.keyboard.press("v");
  assert.match(await current(page), /both lead generation 1/);
  const words = () => page.locator(".row").count();
  const few = await words();
  const height = () => page.locator(".picture .space").evaluate((space) => space.clientHeight);
  const low = await height();
  for (let times = 0; times < 6; times++) await page.keyboard.press("+");
  assert.ok((await height()) > 2 * low, "there is more detail");
  for (let times = 0; times < 12; times++) await page.keyboard.press("-");
  assert.ok((await words()) >= few, "what led to the violation keeps its words");
  await page.keyboard.press("?");
  assert.ok(await page.getByRole("dialog").isVisible());
});

test("one steps on behind the violation, through events without words too, and back",
  async (context) => {
  const page = await open(context, "vote");
  const time = async () => Number.parseFloat(await page.locator(".details .when").innerText());
  await page.keyboard.press("v");
  const violation = await time();
  await page.keyboard.press("ArrowDown");
  const next = await page.locator(".details .when").innerText();
  assert.match(next, /event \d+$/);
  await page.keyboard.press("ArrowDown");
  assert.notEqual(await page.locator(".details .when").innerText(), next);
  await page.keyboard.press("ArrowUp");
  assert.equal(await page.locator(".details .when").innerText(), next);
  await page.keyboard.press("v");
  assert.match(await current(page), /both lead generation 1/);
  await page.keyboard.press("End");
  assert.ok((await time()) > violation);
  const last = dataOf("vote").scene.events.at(-1).event;
  assert.match(await page.locator(".details .when").innerText(), new RegExp(`event ${last}$`));
});

test("each step of the zoom can be seen, and at its ends the buttons are off", async (context) => {
  const page = await open(context, "power");
  const height = () => page.locator(".picture .space").evaluate((space) => space.clientHeight);
  for (const name of ["More detail", "Less detail"]) {
    const button = page.getByRole("button", { name });
    for (let times = 0; await button.isEnabled(); times++) {
      assert.ok(times < 20, `${name} has no end`);
      const before = await height();
      await button.click();
      assert.ok(
        (await button.isDisabled()) || Math.abs((await height()) / before - 1) > 0.03,
        `${name}: ${before}`,
      );
    }
  }
  assert.match(await page.locator(".gist").first().innerText(), /^[\d,]+ lines: /);
});

test("a click on a stretch of routine shows its events one by one", async (context) => {
  const page = await open(context, "calm");
  const stretch = page.locator(".gist", { hasText: /^\d+ lines/ }).first();
  const many = Number.parseInt(await stretch.innerText());
  const height = () => page.locator(".picture .space").evaluate((space) => space.clientHeight);
  const before = await height();
  await stretch.click();
  assert.ok((await height()) > before + 10 * many, `${many} events`);
});

test("what is wrong is said twice beside the animation, and the checker's " +
  "evidence only to those who ask",
  async (context) => {
  const page = await open(context, "vote");
  await page.keyboard.press("v");
  const count = async (place) =>
    (await page.locator(place).innerText()).split("n1 and n2 both lead generation 1").length - 1;
  assert.deepEqual([await count("body"), await count(".player")], [3, 1]);
  const evidence = page.getByRole("button", { name: "n3 votes for n1" });
  const line = page.getByRole("button", { name: "0.304311s n3 votes for n1" });
  assert.ok((await evidence.count()) > 0 && !(await line.isVisible()));
  await page.getByText("Evidence of the checker").click();
  await line.click();
  assert.match(await current(page), /n3 votes for n1/);
});

test("what clients saw stands above the explanation if it proves the violation",
  async (context) => {
  const top = async (page, text) =>
    (await page.getByRole("heading", { name: text }).boundingBox()).y;
  const reads = await open(context, "reads");
  assert.ok((await top(reads, "What clients saw")) < (await top(reads, "What happened")));
  const vote = await open(context, "vote");
  assert.ok((await top(vote, "What clients saw")) > (await top(vote, "What happened")));
});

test("on a narrow screen a step of the explanation shows its event and the " +
  "beginning of its details",
  async (context) => {
  const page = await open(context, "vote", 400);
  await page
    .locator(".explanation")
    .getByRole("button", { name: "n3 votes for n1" })
    .first()
    .click();
  for (const place of [".row.current", ".details h3"]) {
    const box = await page.locator(place).boundingBox();
    assert.ok(box.y >= 0 && box.y + box.height <= 900, `${place} at ${box.y}`);
  }
});

test("an event shows its fields, its cause and its effects, and leads to them", async (context) => {
  const page = await open(context, "vote");
  const details = page.locator(".details");
  await page.keyboard.press("v");
  await page.locator(".row", { hasText: "n3 sends RequestVoteReply to n2" }).click();
  assert.match(await details.innerText(), /message\s+vote-reply/);
  assert.match(await details.innerText(), /n3 has written to its disk and not synced it since/);
  await details.getByRole("button", { name: "n3 receives RequestVote from n2" }).click();
  assert.match(await current(page), /n3 receives RequestVote from n2, 60 ms later/);
  await details.getByRole("button", { name: "n3 votes for n2" }).click();
  assert.match(await current(page), /n3 votes for n2/);
});

test("a node shows what it had claimed by then, and nothing once it stopped", async (context) => {
  const page = await open(context, "vote");
  const claims = page.locator(".claims");
  await page.locator(".row", { hasText: "n3 votes for n1" }).first().click();
  await page.locator(".heads").getByRole("button", { name: "n3" }).click();
  assert.match(await claims.innerText(), /votes for n1 in generation 1/);
  assert.equal(await page.locator(".picture .chosen").count(), 1, "its lane is marked");
  await page.keyboard.press("v");
  assert.match(await claims.innerText(), /votes for n2 in generation 1/);
  await page.locator(".row", { hasText: "n3 loses power" }).click();
  assert.match(await claims.innerText(), /It is down/);
});

test("nodes, kinds of events and types of messages can be left out", async (context) => {
  const page = await open(context, "vote");
  const votes = page.locator(".row", { hasText: "sends RequestVote to" });
  const lanes = page.locator(".heads button");
  const [before, many] = [await votes.count(), await lanes.count()];
  assert.ok(before > 0);
  // What is chosen stays in view.
  const chosen = () => page.locator(".row.current").boundingBox();
  const place = await chosen();
  await page.getByRole("button", { name: "Filter" }).click();
  assert.deepEqual(await chosen(), place, "the filter lies over the picture");
  assert.ok((await page.locator(".picture .unsynced").count()) > 0);
  await page.locator(".filter").getByLabel(/^disk/).uncheck();
  assert.equal(await page.locator(".picture .unsynced").count(), 0);
  await page.locator(".filter").getByLabel("n2").uncheck();
  assert.equal(await lanes.count(), many - 1);
  await page
    .locator(".filter")
    .getByLabel(/^vote\d/)
    .uncheck();
  assert.equal(await votes.count(), 0);
  await page
    .locator(".filter")
    .getByLabel(/^what nodes claim/)
    .uncheck();
  assert.equal(await page.locator(".row", { hasText: "n1 becomes leader" }).count(), 0);
});

test("a page begins with the animation at its end, which plays from its beginning",
  async (context) => {
  const page = await open(context, "reads");
  const { y, height } = await page.locator(".player").boundingBox();
  assert.ok(y + height <= 900, "it is on the first screen");
  const wrong = page.locator("[data-name=answers] rect.lost");
  assert.equal(await wrong.count(), 1);
  await page.getByRole("button", { name: "Play" }).click();
  await page.waitForSelector(".dots circle", { state: "attached" });
  await page.getByRole("button", { name: "Pause" }).click();
  assert.equal(await wrong.count(), 0);
});

test("the switch of a comparison chooses the animation and the run below it", async (context) => {
  const page = await open(context, "compare");
  const verdicts = () =>
    Promise.all([
      page.locator(".player").getAttribute("data-verdict"),
      page.locator(".verdict strong").innerText(),
    ]);
  assert.deepEqual(await verdicts(), ["violation", "violation"]);
  await page.getByRole("switch").click();
  assert.deepEqual(await verdicts(), ["ok", "ok"]);
});

test("a lesson goes step by step, names and opens its messages, and then goes on " +
  "without its pattern",
  async (context) => {
  const page = await open(context, "lesson");
  const [{ captions }, other] = dataOf("lesson").runs.map(({ animation }) => animation);
  const counter = page.locator(".narration b");
  const next = () => page.getByRole("button", { name: "The next step" }).click();
  assert.equal(await counter.innerText(), `1 / ${captions.length}`);
  const prepare = page.locator(".dots .packet", {
    has: page.locator("text", { hasText: /prepare/i }),
  });
  for (let step = 0; step < captions.length && (await prepare.count()) === 0; step += 1)
    await next();
  await prepare.first().locator("circle").last().click();
  assert.match(
    await page.locator(".inspector").innerText(),
    /^Prepare from n\d to n\d[^]*round \d/,
  );
  for (let step = 0; step < captions.length; step += 1) await next();
  await page.getByRole("button", { name: "Now without paxos" }).click();
  assert.equal(await counter.innerText(), `1 / ${other.captions.length}`);
  assert.equal(await page.locator(".player").getAttribute("data-verdict"), "violation");
});

test("the events follow the time of the animation", async (context) => {
  const page = await open(context, "power");
  await page.waitForSelector(".row.current");
  const scrolled = () =>
    page.locator(".picture .scroller").evaluate((scroller) => scroller.scrollTop);
  const before = await scrolled();
  await page.getByRole("slider", { name: "Time" }).press("Home");
  assert.ok((await scrolled()) < before);
});

test("the modules can be shown again with new data, and hooks add buttons to events", async () => {
  const page = await (await browser()).newPage();
  const modules = join(root, "src/tools/report/page");
  await page.route("http://elara.test/**", (route) => {
    const name = new URL(route.request().url()).pathname.slice(1);
    if (name === "")
      return route.fulfill({
        contentType: "text/html",
        body: "<!DOCTYPE html><div id=here></div>",
      });
    return route.fulfill({
      contentType: "text/javascript",
      body: readFileSync(join(modules, name), "utf8"),
    });
  });
  await page.goto("http://elara.test/");
  const dropped = await page.evaluate(async (data) => {
    const { show } = await import("http://elara.test/main.js");
    const here = document.getElementById("here");
    const found = [];
    const onEvent = (event) =>
      event.kind === "sent" ? [{ label: "Drop", act: () => found.push(event.message) }] : [];
    for (let times = 0; times < 2; times++) show(here, structuredClone(data), { onEvent });
    await new Promise((done) => setTimeout(done, 200));
    if (document.querySelectorAll("h1").length !== 1) return "the old page is still there";
    [...document.querySelectorAll(".row")]
      .find((row) => row.textContent.includes("sends RequestVoteReply"))
      .click();
    [...document.querySelectorAll(".details button")]
      .find((button) => button.textContent === "Drop")
      .click();
    return found;
  }, dataOf("vote"));
  assert.deepEqual(dropped, ["vote-reply"]);
  await page.close();
});

test("the page of a sweep opens an example of each cause", async (context) => {
  const page = await open(context, "causes");
  const causes = dataOf("causes").sweep.flatMap((sweep) => sweep.causes);
  const buttons = page.getByRole("button", { name: /^Show seed / });
  assert.ok(new Set(causes.map(({ cause }) => cause)).size > 1, "there are several causes");
  assert.equal(await buttons.count(), causes.length);
  for (const [index, group] of causes.entries()) {
    const { cause, example, message, shrunk, "first-broken": rule } = group;
    const replay = shrunk ?? example.replay;
    // The first one is open from the start.
    if (index > 0) await buttons.nth(index).click();
    assert.equal(
      await page.locator(".example > h2").textContent(),
      `An example of ${cause}: seed ${example.seed}`,
    );
    const headline = await page.locator(".example h1").textContent();
    // If the harm does not depend on the rule that the example stands for, the example is about
    // that rule.
    const expected =
      rule && headline.endsWith(`(${cause})`) ? rule.slice(`${cause}: `.length) : message;
    assert.ok(
      headline.toLowerCase().includes(expected.toLowerCase()),
      `${headline} is not ${expected}`,
    );
    assert.equal(await page.locator(".example header code").textContent(), replay);
    const origin = `${shrunk ? "shrunk from " : "· "}seed ${example.seed}`;
    assert.ok((await page.locator(".example .verdict").textContent()).includes(origin), origin);
    assert.ok(dataOf("causes").examples[0][index].animation.flights.length > 0, "it has messages");
    assert.equal(await page.locator(".example [data-name=answers]").count(), 1);
    assert.equal(await page.locator(".opens[aria-current=true]").count(), 1);
    assert.equal(await buttons.nth(index).getAttribute("aria-current"), "true");
  }
});

test("the pages of a run and of a sweep show their plot and their metrics", async (context) => {
  for (const name of ["power", "settings"]) {
    const page = await open(context, name);
    const plot = page.locator("img.plot");
    assert.equal(
      await plot.evaluate((image) => image.decode().then(() => image.naturalWidth)),
      900,
    );
    assert.ok(await plot.isVisible());
    assert.match(await page.locator("table.metrics").first().textContent(), /longest outage/);
  }
});

test("the search finds the content of messages, and the state shows what an event has changed",
  async (context) => {
  const page = await open(context, "reads");
  const { events, states } = dataOf("reads").scene;
  const search = page.getByRole("searchbox", { name: "Search events" });
  const { detail } = events.findLast((event) => event.kind === "sent" && event.detail);
  await search.fill(detail.toUpperCase());
  await search.press("Enter");
  assert.ok((await page.locator(".details").textContent()).includes(detail));
  await search.fill("no such words");
  await search.press("Enter");
  assert.equal(await page.locator(".search output").textContent(), "not on this page");

  const change = states.findLast(
    ({ event }) => events.find((it) => it.event === event).kind === "delivered",
  );
  await search.fill(events.find(({ event }) => event === change.event).clause);
  for (const _ of events) {
    await search.press("Enter");
    if ((await page.locator(".details .when").textContent()).endsWith(`event ${change.event}`))
      break;
  }
  const values = change.fields.map(([, value]) => value ?? "");
  assert.deepEqual((await page.locator(".fields ins").allTextContents()).sort(), values.sort());
  await page.locator(".nodes [aria-pressed=false]").first().click();
  assert.ok((await page.locator(".fields tr").count()) > 0);
  assert.equal(await page.locator(".fields ins").count(), 0);
});

test("each step of a long run shows a state, and no label covers another", async (context) => {
  const page = await open(context, "coasts", 1366);
  const steps = await page.locator(".explanation button:has(.step)").all();
  assert.ok(steps.length > 5);

  for (const step of steps) {
    await step.click();
    const name = await step.innerText();
    assert.ok((await page.locator(".details .fields tr").count()) > 0, name);

    const boxes = await page.locator(".gist").evaluateAll((labels) =>
      labels.map((label) => label.getBoundingClientRect().toJSON()));
    boxes.sort((one, other) => one.top - other.top);
    for (let index = 1; index < boxes.length; index++)
      assert.ok(boxes[index - 1].bottom <= boxes[index].top + 1, `labels overlap at ${name}`);
  }
});

test("a click on the arrow of a message shows the message", async (context) => {
  const page = await open(context, "coasts");
  await page.waitForSelector(".row.current");
  await page.keyboard.press("+");
  // Scrolling draws the arrows anew, so one is found and measured in a single call.
  const { x, y, width, height } = await page.locator(".picture .scroller").evaluate((scroller) => {
    scroller.scrollIntoView();
    scroller.dispatchEvent(new globalThis.Event("scroll"));
    const { bottom } = scroller.querySelector(".row.current").getBoundingClientRect();
    const arrows = [...scroller.querySelectorAll(".message.past:not(.end)")];
    const boxes = arrows.map((arrow) => arrow.getBoundingClientRect().toJSON());
    return boxes.findLast((box) => box.top < bottom);
  });
  await page.mouse.click(x + width / 2, y + height / 2);
  assert.equal(await page.locator(".details h3").innerText(), "w1 sends RequestVoteReply to w2");
});

test("the words of the headline find their events and operations", async (context) => {
  const page = await open(context, "coasts");
  const search = page.getByRole("searchbox", { name: "Search events" });
  for (const text of ["lost write", "acknowledged writes lost"]) {
    await page.locator("main").press("Home");
    await search.fill(text);
    await search.press("Enter");
    assert.match(await page.locator(".details h3").innerText(), /acknowledgement of its write/);
  }

  const { operations } = dataOf("coasts").scene;
  const filters = {
    "key 6": ({ key }) => key === 6,
    "lost writes": ({ asked, harm }) => harm === "lost" && asked.startsWith("write "),
  };
  for (const [text, isWanted] of Object.entries(filters)) {
    await page.locator(".history input").fill(text);
    const count = operations.filter(isWanted).length.toLocaleString("en");
    const status = await page.locator(".history [role=status]").innerText();
    assert.ok(count !== "0" && status.startsWith(`${count} of `), `${text}: ${status}`);
  }
});

const currentStep = (page) => page.locator(".sequence [aria-current=true]");

test("a list of steps opens at the violation, with the states on the first screen",
  async (context) => {
  const page = await open(context, "steps");
  const { rows } = dataOf("steps").scene.steps;
  assert.equal(await page.locator(".sequence li").count(), rows.length);
  assert.equal(await currentStep(page).locator("b").first().innerText(), `${rows.at(-1).number}`);
  assert.ok((await page.locator(".sequence .arrow").count()) > 0);
  assert.equal(await page.locator("img.plot").count(), 0);

  await page.waitForTimeout(100);
  const [row, diagram, states] = await Promise.all(
    [currentStep(page), page.locator(".sequence"), page.locator(".states")].map((part) =>
      part.boundingBox()),
  );
  assert.ok(row.y >= diagram.y && row.y + row.height <= diagram.y + diagram.height);
  assert.ok(diagram.width > 1000 && states.y + 100 < 900);
});

test("keys and clicks move through the steps, and each marks what it has changed",
  async (context) => {
  const page = await open(context, "steps");
  const { rows, states } = dataOf("steps").scene.steps;
  const title = () => page.locator(".current-step strong").innerText();

  await page.keyboard.press("Home");
  await page.keyboard.press("ArrowUp");
  let marks = 0;
  for (const [index, { number }] of rows.entries()) {
    assert.match(await title(), new RegExp(`^Step ${number}[,:]`));
    const changes = states.filter(({ event }) => event === index + 1);
    const values = changes.flatMap(({ fields }) => fields.map(([, value]) => value ?? ""));
    for (const shown of await page.locator(".states ins").allTextContents()) {
      assert.ok(values.includes(shown), `step ${number} marks ${shown}`);
      marks += 1;
    }
    await page.keyboard.press("ArrowDown");
  }
  assert.ok(marks > 0);

  await page.locator(".sequence li").nth(1).click();
  await page.keyboard.press("ArrowLeft");
  assert.match(await title(), /^Step 1[,:]/);
});

test("the events of a list of steps are one click away, and so is the way back",
  async (context) => {
  const page = await open(context, "steps");
  await page.getByRole("button", { name: "Show all events" }).click();
  await page.waitForSelector(".row.current");
  assert.equal(await page.locator(".sequence").count(), 0);
  assert.equal(await page.locator("h1").count(), 1);

  await page.getByRole("button", { name: "Back to the steps" }).click();
  assert.equal(await page.locator(".picture").count(), 0);
  await page.keyboard.press("Home");
  assert.match(await page.locator(".current-step strong").innerText(), /^Step 1[,:]/);
});

test("space and the arrows work the player without a click, as its hint says", async (context) => {
  const page = await open(context, "reads");
  const slider = page.getByRole("slider", { name: "Time" });
  const end = Number(await slider.inputValue());
  await page.keyboard.press("ArrowLeft");
  assert.ok(Number(await slider.inputValue()) < end);
  await slider.fill("0");
  await slider.blur();
  await page.keyboard.press("Space");
  await page.getByRole("button", { name: "Pause" }).waitFor();
  assert.equal(await page.evaluate(() => scrollY), 0);
});

test("the key for down scrolls a page to its end, unless the reader has selected an event",
  async (context) => {
  const page = await open(context, "causes");
  await page.evaluate(() => addEventListener("keydown", (event) => (window.last = event)));
  const isTaken = async () => {
    await page.keyboard.press("ArrowDown");
    return page.evaluate(() => window.last.defaultPrevented);
  };
  assert.equal(await isTaken(), false);
  await page.waitForFunction(() => scrollY > 0);
  await page.locator(".picture").scrollIntoViewIfNeeded();
  assert.equal(await isTaken(), false);
  await page.locator(".row").first().click();
  assert.equal(await isTaken(), true);
});

test("each other violation of a long run leads to its own event", async (context) => {
  const page = await open(context, "coasts");
  const others = dataOf("coasts").scene["also-violated"];
  assert.ok(others.length > 5);
  for (const [, text, event] of others) {
    await page.locator(".explanation button", { hasText: text }).click();
    assert.match(await page.locator(".details .when").innerText(), new RegExp(`event ${event}$`));
  }
  assert.match(await page.locator(".explanation .note").innerText(), /^This page has [\d,]+ of /);
});

test("axe-core finds nothing serious in any kind of page", async (context) => {
  const found = [];
  for (const name of ["vote", "check", "sweep", "settings", "lesson", "shrink", "steps"]) {
    const page = await open(context, name);
    found.push(...(await barriers(page)).map((barrier) => `${name}: ${barrier}`));
  }
  assert.deepEqual(found, []);
});
