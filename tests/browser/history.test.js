// The bars of a history, in both browsers. `run` starts this.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { before } from "node:test";
import { dataOf, folder, testInBoth, writePage } from "./browsers.js";

const HISTORIES = "docs/examples/histories";
const QUOTED = "a`b`  c`";

before(() => {
  const entries = [
    ["invoke", "write", "first"],
    ["ok", "write", "first"],
    ["invoke", "read", null],
    ["ok", "read", QUOTED],
  ].map(([type, f, value]) => JSON.stringify({ process: 0, type, f, value }));
  writeFileSync(join(folder, "quoted.jsonl"), entries.join("\n"));

  const operation = (f, asked, answered) => [
    JSON.stringify({ process: 0, type: "invoke", f, value: asked }),
    JSON.stringify({ process: 0, type: "ok", f, value: answered }),
  ];
  const pairs = Array.from({ length: 5000 }, (_, value) => [
    ...operation("write", value, value),
    ...operation("read", null, value),
  ]);
  const stale = [...pairs.flat(), ...operation("read", null, 4998)];
  writeFileSync(join(folder, "stale.jsonl"), stale.join("\n"));
  writePage("stale", ["check", join(folder, "stale.jsonl"), "--model", "register"]);

  const commands = {
    register: `check ${HISTORIES}/register.edn --model register`,
    keys: `check ${HISTORIES}/lin-kv.jsonl --model cas-register`,
    lists: `check ${HISTORIES}/list-append.edn --model list-append`,
    reads: "replay tests/browser/runs/read-index.json",
    steps: "replay tests/browser/runs/steps.json",
    // It has more operations than a page has room for.
    coasts: "run west-coast-partition --without majority-quorum --set workload.think=3ms",
  };
  for (const [name, command] of Object.entries(commands)) writePage(name, command.split(" "));
  writePage("quoted", ["check", join(folder, "quoted.jsonl"), "--model", "register"]);
  const node = "python3 docs/examples/programs/broadcast.py";
  writePage("instant", ["run", "--node", node, "-w", "broadcast", "--time-limit", "1"]);
  const careless = "python3 tests/programs/transactions.py late-reads";
  const workload = "-w txn-list-append --time-limit 1 --rate 200".split(" ");
  writePage("cycle", ["run", "--node", careless, ...workload]);
});

/** Scrolls the bars to a share of their width, and draws them at once. */
const scroll = (page, share) =>
  page.locator(".history .scroller").evaluate((scroller, share) => {
    scroller.scrollLeft = share * scroller.scrollWidth;
    scroller.dispatchEvent(new globalThis.Event("scroll"));
  }, share);

/** The bars in view, once they are drawn. */
async function bars(page) {
  await page.waitForSelector(".bars .bar");
  return page.locator(".bars .bar").evaluateAll((all) =>
    all.map((bar) => {
      const { left, right, width } = bar.getBoundingClientRect();
      const isWhole = bar.scrollWidth <= bar.clientWidth;
      return { left, right, width, isWhole, text: bar.textContent, title: bar.title };
    }));
}

testInBoth("a history opens at the operation that has no place", async (open) => {
  const page = await open("register", 390);
  const bad = await page.locator(".bars .bad").boundingBox();
  assert.ok(bad.x > 0 && bad.x + bad.width < 390);
  assert.equal(await page.locator(".bars .bad").innerText(), "read: 1");
  assert.match(
    await page.locator(".bars .info").getAttribute("title"),
    /p2 write 3\ninvoked at index \d+, info at index \d+/,
  );
  await page.getByRole("searchbox").fill("p1");
  assert.equal(await page.locator(".bars .bar").count(), 1);
});

testInBoth("a long history with one stale read opens at its only red bar", async (open) => {
  const page = await open("stale", 390);
  await page.waitForSelector(".bars .bar");
  assert.deepEqual(await page.locator(".bars .bad").allInnerTexts(), ["read: 4998"]);
  assert.ok((await page.locator(".bars .bar").count()) > 1);
});

testInBoth("two bars overlap only if their operations were concurrent", async (open) => {
  for (const name of ["reads", "steps"]) {
    const page = await open(name);
    if (name === "steps") await page.getByRole("button", { name: "Show all events" }).click();
    await page.locator(".history input").fill("");
    await scroll(page, 0);
    const shown = await bars(page);
    const operations = dataOf(name).scene.operations.slice(0, shown.length);
    assert.ok(shown.length > 2);

    for (const [index, earlier] of operations.entries()) {
      for (let later = index + 1; later < operations.length; later++) {
        const gap = shown[later].left - shown[index].right;
        const isBefore = earlier.events[1] < operations[later].events[0];
        assert.ok(isBefore ? gap >= 8 : gap < 0, `${name}: ${gap} pixels after ${earlier.asked}`);
      }
    }
  }
});

testInBoth("an operation that takes no time has a bar that can be read", async (open) => {
  const { operations } = dataOf("instant").scene;
  assert.ok(operations.some((it) => it["from-ns"] === it["to-ns"]));
  const page = await open("instant");
  const [first] = await bars(page);
  assert.ok(first.width > 100 && first.isWhole, JSON.stringify(first));
});

testInBoth("the filter finds a key by its name, with or without its marks", async (open) => {
  const page = await open("keys");
  const { operations } = dataOf("keys");
  const count = operations.filter(({ label }) => label.includes('k"x"')).length;
  assert.ok(count > 0);
  for (const [word, expected] of [["x", count], ['"x"', count], ['k"x"', count], ["x(", 0]]) {
    await page.getByRole("searchbox").fill(word);
    const status = await page.locator(".history [role=status]").innerText();
    assert.equal(Number.parseInt(status), expected, word);
  }
});

testInBoth("each transaction of the evidence has a bar with its name", async (open) => {
  const page = await open("lists");
  const evidence = await page.locator(".anomaly").innerText();
  const named = [...evidence.matchAll(/(T\d+) of process (\d+)/g)];
  assert.equal(named.length, 2);
  const shown = await bars(page);
  for (const [, name, process] of named) {
    const bar = shown.find(({ text }) => text.startsWith(`${name}: `));
    assert.ok(bar?.title.startsWith(`p${process} `), name);
  }
});

testInBoth("each transaction of an explanation has a bar with its name", async (open) => {
  const page = await open("cycle");
  const steps = await page.locator(".explanation ol").innerText();
  const named = [...steps.matchAll(/(c\d+) \((T\d+)\)/g)];
  assert.ok(named.length > 1, steps);
  for (const [, client, name] of named) {
    await page.locator(".history input").fill(name);
    const [bar, ...others] = await bars(page);
    assert.ok(bar.text.startsWith(`${name}: `) && bar.title.startsWith(`${client} `), name);
    assert.deepEqual(others, []);
  }
});

testInBoth("the headline has each character of a value", async (open) => {
  const page = await open("quoted");
  const headline = await page.locator("h1").innerText();
  assert.ok(headline.includes(QUOTED), headline);
});

testInBoth("a long history says what it leaves out, and each bar answers a click", async (open) => {
  const page = await open("coasts");
  const { run, scene } = dataOf("coasts");
  const total = run.operations.ok + run.operations.fail + run.operations.info;
  const omitted = (total - scene.operations.length).toLocaleString("en");
  assert.match(
    await page.locator(".history .note").innerText(),
    new RegExp(`^This page leaves out ${omitted} of ${total.toLocaleString("en")} operations, `),
  );

  await page.locator(".bars .bad").first().click();
  assert.match(await page.locator(".details h3").innerText(), /^c\d+ gets the acknowledgement/);

  // The middle of the partition is far from all steps.
  await page.locator(".history input").fill("c0 write");
  await scroll(page, 0.5);
  await page.locator(".bars .bad").nth(1).click();
  assert.match(await page.locator(".details .command code").innerText(), / --at \d+\.\d+s$/);
});
