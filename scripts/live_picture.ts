/**
 * Takes the picture of the README: the live page of a real `raft demo`, just after its leader was
 * killed and some writes went on without it. It needs chromium and pngquant. The letters are
 * those of the system: Roboto in the picture that is checked in.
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

/** About as wide as a README is shown, with more points for screens that have them. */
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
  // The new leader has added an entry of its own.
  await page.getByText(`${WRITES.length + 1} behind`).first().waitFor();
  await page.getByText(/^restart \d$/).waitFor();
  await page.waitForFunction("document.querySelectorAll('.flight').length > 4");
  const { y, height } = (await page.getByRole("region", { name: "To do" }).boundingBox())!;
  const clip = { x: 0, y: 0, width: SCREEN.viewport.width, height: y + height + 12 };
  // With a palette it has a third of the bytes.
  const input = await page.screenshot({ clip });
  const picture = execFileSync("pngquant", ["--nofs", "--strip", "--speed", "1", "-"], { input });
  writeFileSync(file, picture);
  console.log(`${file}: ${Math.round(picture.length / 1024)} KiB`);
} finally {
  demo.signal("SIGTERM");
  await Promise.all([demo.ended, browser.close()]);
}
