import assert from "node:assert/strict";
import { eventually } from "../../e2e/kit/eventually.ts";
import { assertAccessible } from "./kit/accessibility.ts";
import { describeInBrowser, openPage } from "./kit/browser.ts";

describeInBrowser("the drawings", (test) => {
  // Checking all samples takes half a minute. These two cover most of the elements.
  for (const fragment of ["election", "split"]) {
    test(`the page components pass the accessibility checks: ${fragment}`, async (browser) => {
      const { page, close } = await openPage(browser, "samples", { fragment });
      await assertAccessible(page);
      await close();
    });
  }

  test("the page components let the user move between nodes and select one by keyboard", async (browser) => {
    const { page, close } = await openPage(browser, "samples", { fragment: "election" });
    await page.keyboard.press("Tab");
    await page.keyboard.press("ArrowRight");
    await page.keyboard.press("ArrowRight");
    await page.keyboard.press("Enter");
    const name = "Node 3: candidate, term 4, voted for itself";
    await page.getByRole("button", { name, pressed: true }).waitFor();
    await page.keyboard.press("Space");
    await page.getByRole("button", { name, pressed: false }).waitFor();
    await close();
  });

  test("the page components are animated unless the user prefers reduced motion", async (browser) => {
    for (const isMoving of [true, false]) {
      const options = { fragment: "healthy~", isMoving };
      const { page, close } = await openPage(browser, "samples", options);
      // An animated message pauses during each second, so observe it over many frames.
      const places = `new Promise((resolve) => {
        const mark = document.querySelector(".flight");
        const seen = new Set();
        const endMs = ${isMoving ? "Infinity" : "performance.now() + 1_000"};
        requestAnimationFrame(function next() {
          seen.add(mark.style.transform);
          const isOver = seen.size > 1 || performance.now() > endMs;
          isOver ? resolve(seen.size) : requestAnimationFrame(next);
        });
      })`;
      assert.equal(await page.evaluate(places), isMoving ? 2 : 1);
      await close();
    }
  });

  test("the page components show the end of long logs, and let the user scroll back by keyboard", async (browser) => {
    const { page, close } = await openPage(browser, "samples", {
      fragment: "nine with",
      viewport: { width: 360, height: 900 },
    });
    const scrolled = () => page.evaluate("document.querySelector('.frame').scrollLeft");
    const end = await scrolled();
    assert(Number(end) > 0);
    await page.getByRole("group", { name: "Logs" }).press("ArrowLeft");
    const hasMoved = async () => Number(await scrolled()) < Number(end) || null;
    await eventually({ what: "the logs to scroll", look: hasMoved });
    await close();
  });
});
