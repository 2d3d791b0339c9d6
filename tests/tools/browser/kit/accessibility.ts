/**
 * What keeps people out of a page, as far as a program finds it.
 *
 * @module
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import type { Page } from "playwright-core";
import { sliceOf } from "../../../kit/slice.ts";

const axe = readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");

/** A light telephone and a dark desk: colours hardly depend on the width. */
const views = [[360, "light"], [1440, "dark"]] as const;

/** What a new width changes is drawn in the next frame, and what follows from that in another. */
const SETTLED = `(async () => {
  for (let frames = 0; frames < 4; frames += 1) await new Promise(requestAnimationFrame);
})()`;

/** Asks axe-core, which takes a second for each view. The page may not scroll sideways. */
export async function assertOpenToAll(page: Page): Promise<void> {
  await page.evaluate(axe);
  for (const [width, colorScheme] of sliceOf(views, { oneIn: 2 })) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize({ width, height: 900 });
    await page.evaluate(SETTLED);
    // Text, for the types of a browser are not those of a test.
    const faults = await page.evaluate(
      "axe.run().then(({ violations }) => violations.flatMap(({ id, nodes }) => " +
        "nodes.map(({ html }) => `${id}: ${html}`)))",
    );
    assert.deepEqual(faults, [], `${colorScheme}, ${width} pixels`);
    assert.equal(await page.evaluate("document.documentElement.scrollWidth"), width);
  }
}
