/**
 * Takes the README screenshot: the live page of `raft demo` after a leader kill and a few more
 * writes. Needs chromium and pngquant. The page uses the system font, which was Roboto for the
 * checked-in picture.
 *
 * Usage: npm run build && bun scripts/live_picture.ts [--port 7238] [--file docs/live.png]
 */
import { Buffer } from "node:buffer";
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { launchBrowser, openLink } from "../tests/tools/browser/kit/browser.ts";
import { eventually } from "../tests/e2e/kit/eventually.ts";
import { startRaft } from "../tests/e2e/kit/run_raft.ts";
import { findTool } from "../tests/kit/tools.ts";
import { readOptions, refuse } from "./command_line.ts";

/** About the width of a rendered README, at double resolution for high-density screens. */
const SCREEN = { viewport: { width: 1040, height: 900 }, deviceScaleFactor: 2 };
const WRITES = ["put color green", "put size large", "incr visits"];

const { port, file } = readOptions(import.meta.url, {
  port: { type: "string", default: "7238" },
  file: { type: "string", default: "docs/live.png" },
});
if (findTool("pngquant") === null) refuse("pngquant is not installed: apt-get install pngquant");
const browser = await launchBrowser();
const demo = startRaft(["demo", "--script", "-", "--port", port]);
try {
  const [, link] = await eventually({
    what: "the demo to tell its story",
    look() {
      if (!demo.isRunning) throw new Error(Buffer.concat(demo.output.stderr).toString());
      return /(http:\S+)[^]*shrink/.exec(Buffer.concat(demo.output.stdout).toString());
    },
  });
  const { page } = await openLink(browser, link!, SCREEN);
  await page.getByRole("heading", { name: "Healthy: node" }).waitFor();
  demo.write(["kill leader", ...WRITES, ""].join("\n"));
  // The extra entry is the new leader's no-op.
  await page.getByText(`${WRITES.length + 1} behind`).first().waitFor();
  await page.getByText(/^restart \d$/).waitFor();
  await page.waitForFunction("document.querySelectorAll('.flight').length > 4");
  const { y, height } = (await page.getByRole("region", { name: "To do" }).boundingBox())!;
  const clip = { x: 0, y: 0, width: SCREEN.viewport.width, height: y + height + 12 };
  // pngquant reduces the file to a third of its size.
  const input = await page.screenshot({ clip });
  const picture = execFileSync("pngquant", ["--nofs", "--strip", "--speed", "1", "-"], { input });
  writeFileSync(file, picture);
  console.log(`${file}: ${Math.round(picture.length / 1024)} KiB`);
} finally {
  demo.signal("SIGTERM");
  await Promise.all([demo.ended, browser.close()]);
}
