// A page has the verdict and the first line of the terminal, in both browsers. The clusters are
// those whose other outputs `tests/starters/node/verdicts` compares. `run` starts this.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { file, folder, root, testInBoth } from "./browsers.js";

const TABLE = JSON.parse(readFileSync(join(root, "tests/starters/node/verdicts/table.json")));

/** Runs the program of the table's clusters. Returns its exit code and its first line. */
function run(command, page) {
  const words = [...command.split(" "), ...(page ? ["--report", file(page)] : [])];
  const { status, stdout } = spawnSync(process.env.VERDICTS, words, {
    cwd: folder,
    encoding: "utf8",
  });
  return { status, line: stdout.split("\n")[0] };
}

/** The first heading of a page. */
async function headingOf(page) {
  const header = page.locator("header").first();
  return {
    verdict: await header.locator(".verdict strong").innerText(),
    line: await header.locator("h1").innerText(),
    warnings: await header.locator(".warning").allInnerTexts(),
  };
}

testInBoth("a sweep and its merged shards have the verdict of each cluster", async (open) => {
  for (const { cluster, verdict, exit } of TABLE) {
    const sweep = `sweep ${cluster} --seeds 12 --no-shrink`;
    for (const shard of [1, 2]) run(`${sweep} --shard ${shard}/2 --out ${shard}.json`);

    for (const command of [sweep, "merge 1.json 2.json"]) {
      const { status, line } = run(command, cluster);
      const page = await open(cluster);
      const shown = await headingOf(page);
      await page.close();
      assert.deepEqual(
        [status, shown.verdict, shown.line],
        [exit, verdict.replace("-", " "), line],
        command,
      );
    }
  }
});

testInBoth("a sweep warns of what it has not tested, and of known failures", async (open) => {
  run("sweep some-known --seeds 12", "warnings");
  const { warnings } = await headingOf(await open("warnings"));
  assert.match(warnings.join("\n"), /^Known failure in \d+ runs: issue 1$/m);
  assert.match(warnings.join("\n"), /^Not tested: crashes, /m);
});

testInBoth("several sweeps begin with the worst verdict", async (open) => {
  const { status } = run("sweep passing unreached --seeds 2", "several");
  const { verdict, line } = await headingOf(await open("several"));
  assert.deepEqual(
    [status, verdict, line],
    [3, "unknown", "Unknown: 1 of 2 scenarios were not fully checked."],
  );
});

testInBoth("a run that does not repeat has not passed", async (open) => {
  const { status, line } = run("run leaking --check-determinism", "leaking-run");
  const page = await open("leaking-run");
  const shown = await headingOf(page);
  assert.deepEqual([status, shown.verdict, shown.line], [4, "not deterministic", line]);
  assert.match(shown.warnings[0], /the first event that differs is/);
  assert.doesNotMatch(await page.locator("body").innerText(), /All checks passed|· as expected/);
});
