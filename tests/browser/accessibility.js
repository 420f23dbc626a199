// axe-core judges whether a page works without a mouse, or without seeing it well.

import axe from "axe-core";

/** The serious and the critical findings in both colour schemes, each with its first element. */
export async function barriers(page) {
  await page.evaluate(axe.source);
  const found = [];
  for (const colorScheme of ["light", "dark"]) {
    await page.emulateMedia({ colorScheme });
    const { violations } = await page.evaluate("axe.run({ resultTypes: ['violations'] })");
    for (const { id, impact, nodes } of violations) {
      if (impact === "serious" || impact === "critical")
        found.push(`${colorScheme}, ${id} at ${nodes[0].target}: ${nodes[0].failureSummary}`);
    }
  }
  return found;
}
