// Writes the pages of `--report`, and opens them in Chromium and in Firefox.
//
//     writePage("stale", ["check", "stale.edn", "--model", "register"]);
//     testInBoth("the verdict is there", async (open) => {
//       const page = await open("stale");
//       assert.equal(await page.locator(".verdict strong").innerText(), "violation");
//     });
//
// Playwright drives an unpatched Firefox through WebDriver BiDi. Later versions of Playwright than
// that of `package.json` may send commands that Debian's Firefox ESR does not know yet.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { Buffer } from "node:buffer";
import { after, test } from "node:test";
import { URL, fileURLToPath, pathToFileURL } from "node:url";
import { inflateSync } from "node:zlib";
import { chromium, firefox } from "playwright-core";

export const root = fileURLToPath(new URL("../..", import.meta.url));
/** A folder for the files of one test file. */
export const folder = mkdtempSync(join(tmpdir(), "elara-page-"));

/** The file of a page. @param {string} name */
export const file = (name) => join(folder, `${name}.html`);

/**
 * Runs elara in the root of the repository, with `--report`.
 * @param {string} name
 * @param {string[]} command
 * @param {number[]} [statuses] the exit codes that it may have
 * @returns the status and the output
 */
export function writePage(name, command, statuses = [0, 1]) {
  const options = { cwd: root, encoding: "utf8", maxBuffer: 1e9 };
  const result = spawnSync(process.env.ELARA, [...command, "--report", file(name)], options);
  assert.ok(statuses.includes(result.status), `${command.join(" ")}: ${result.stderr}`);
  return result;
}

/** The data in a page. @param {string} name */
export function dataOf(name) {
  const [, packed] = /id="data">(.*)<\/script>/.exec(readFileSync(file(name), "utf8"));
  return JSON.parse(inflateSync(Buffer.from(packed, "base64")).toString());
}

const LAUNCHERS = {
  Chromium: () =>
    chromium.launch({
      executablePath: process.env.CHROMIUM,
      args: ["--no-sandbox", "--disable-gpu"],
    }),
  Firefox: () =>
    firefox.launch({
      channel: "moz-firefox",
      executablePath: process.env.FIREFOX,
      // The pages are files, so it needs no network.
      firefoxUserPrefs: {
        "network.dns.disabled": true,
        "network.captive-portal-service.enabled": false,
      },
    }),
};
const launched = new Map();

/**
 * A browser. It starts when it is first needed.
 * @param {keyof LAUNCHERS} [kind]
 * @returns {Promise<import("playwright-core").Browser>}
 */
export function browser(kind = "Chromium") {
  if (!launched.has(kind)) launched.set(kind, LAUNCHERS[kind]());
  return launched.get(kind);
}

after(async () => {
  await Promise.allSettled([...launched.values()].map(async (it) => (await it).close()));
  rmSync(folder, { recursive: true });
});

/**
 * Opens a page, and sees at the end that it asked for nothing and complained of nothing.
 * @param {import("node:test").TestContext} context
 * @param {string} name
 * @param {number} [width]
 * @param {keyof LAUNCHERS} [kind]
 */
export async function open(context, name, width = 1280, kind = "Chromium") {
  const page = await (await browser(kind)).newPage({ viewport: { width, height: 900 } });
  const address = pathToFileURL(file(name)).href;
  const trouble = [];
  page.on("console", (message) => trouble.push(message.text()));
  page.on("pageerror", (error) => trouble.push(error.stack));
  page.on("request", (request) => {
    if (request.url() !== address && !request.url().startsWith("data:"))
      trouble.push(`asks for ${request.url()}`);
  });
  context.after(async () => {
    await page.close();
    assert.deepEqual(trouble, []);
  });
  await page.goto(address);
  await page.waitForSelector("h1");
  return page;
}

/**
 * A test for each browser.
 * @param {string} title
 * @param {(open: (name: string, width?: number) => ReturnType<typeof open>) => Promise<void>} body
 */
export function testInBoth(title, body) {
  for (const kind of Object.keys(LAUNCHERS))
    test(`${title} (${kind})`, (context) =>
      body((name, width) => open(context, name, width, kind)));
}
