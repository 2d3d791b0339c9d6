/**
 * Takes the README screenshot: the live page of a healthy `raft demo` after a minute of
 * writes. Needs chromium and pngquant. The page uses the system font, which was DejaVu Sans for the
 * checked-in picture.
 *
 * Usage: npm run build && bun scripts/reference/live_picture.ts [--port 7238] [--file docs/live.png]
 */
import { Buffer } from "node:buffer";
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import { launchBrowser, openLink } from "../../tests/tools/browser/kit/browser.ts";
import { eventually } from "../../tests/e2e/kit/eventually.ts";
import { startRaft } from "../../tests/e2e/kit/run_raft.ts";
import { findTool } from "../../tests/kit/tools.ts";
import { readOptions, refuse } from "../command_line.ts";

/** About the width of a rendered README, at double resolution for high-density screens. */
const SCREEN = { viewport: { width: 1120, height: 900 }, deviceScaleFactor: 2 };
const LOAD_MS = 75_000;

const { port, file } = readOptions(import.meta.url, {
  port: { type: "string", default: "7238" },
  file: { type: "string", default: "docs/live.png" },
});
if (findTool("pngquant") === null) refuse("pngquant is not installed: apt-get install pngquant");
const browser = await launchBrowser();
const demo = startRaft(["demo", "--script", "-", "--port", port]);
try {
  const [, link] = await eventually({
    what: "the demo to finish its introduction",
    look() {
      if (!demo.isRunning) throw new Error(Buffer.concat(demo.output.stderr).toString());
      return /(http:\S+)[^]*shrink/.exec(Buffer.concat(demo.output.stdout).toString());
    },
  });
  const { page } = await openLink(browser, link!, SCREEN);
  await page.getByRole("heading", { name: "Healthy: node" }).waitFor();
  demo.write("quota set 1MiB\n");
  for (let elapsedMs = 0; elapsedMs < LOAD_MS; elapsedMs += 100) {
    const count = Math.round(3 + 2 * Math.sin(elapsedMs / 10_000));
    for (let at = 0; at < count; at += 1) {
      demo.write(`put orders/${(elapsedMs / 20 + at) % 120} paid\n`);
    }
    await setTimeout(100);
  }
  await page.getByRole("heading", { name: "Healthy: node" }).waitFor();
  await page.waitForFunction("document.querySelectorAll('.flight').length > 4");
  let bottom = 0;
  for (const name of ["The last hour", "The cluster"]) {
    const { y, height } = (await page.getByRole("region", { name }).boundingBox())!;
    bottom = Math.max(bottom, y + height);
  }
  const clip = { x: 0, y: 0, width: SCREEN.viewport.width, height: bottom + 10 };
  // pngquant reduces the file to a third of its size.
  const input = await page.screenshot({ clip });
  const picture = execFileSync("pngquant", ["--nofs", "--strip", "--speed", "1", "-"], { input });
  writeFileSync(file, picture);
  console.log(`${file}: ${Math.round(picture.length / 1024)} KiB`);
} finally {
  demo.signal("SIGTERM");
  await Promise.all([demo.ended, browser.close()]);
}
