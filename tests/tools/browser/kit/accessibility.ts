/**
 * Automated accessibility checks.
 *
 * @module
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import type { Page } from "playwright-core";
import { sliceOf } from "../../../kit/slice.ts";

const axe = readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");

/** Two views are enough, because colours hardly depend on the width. */
const views = [[360, "light"], [1440, "dark"]] as const;

/** Waits several frames, because a resize can cause more than one layout pass. */
const SETTLED = `(async () => {
  for (let frames = 0; frames < 4; frames += 1) await new Promise(requestAnimationFrame);
})()`;

/** Runs axe-core (about one second per view) and asserts that there is no horizontal scrolling. */
export async function assertAccessible(page: Page): Promise<void> {
  await page.evaluate(axe);
  for (const [width, colorScheme] of sliceOf(views, { oneIn: 2 })) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize({ width, height: 900 });
    await page.evaluate(SETTLED);
    // The script is a string because tests are compiled without DOM types.
    const faults = await page.evaluate(
      "axe.run().then(({ violations }) => violations.flatMap(({ id, nodes }) => " +
        "nodes.map(({ html }) => `${id}: ${html}`)))",
    );
    assert.deepEqual(faults, [], `${colorScheme}, ${width} pixels`);
    assert.equal(await page.evaluate("document.documentElement.scrollWidth"), width);
  }
}
