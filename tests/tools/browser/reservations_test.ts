/** Tests the page of examples/reservations against its real server. */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import type { Page } from "playwright-core";
import { eventually } from "../../e2e/kit/eventually.ts";
import { findFreePorts } from "../../e2e/kit/free_ports.ts";
import { OwnProcess } from "../../e2e/kit/own_process.ts";
import { assertAccessible } from "./kit/accessibility.ts";
import { describeInBrowser, openLink } from "./kit/browser.ts";

const SERVER = fileURLToPath(new URL("../../../examples/reservations/server.ts", import.meta.url));

const seat = (page: Page, name: string) => page.getByRole("button", { name });

describeInBrowser("the reservations page", (test) => {
  test("books a seat despite a lost response, and stays live across a restart", async (browser) => {
    const folder = mkdtempSync(join(tmpdir(), "raft-reservations-"));
    const logPath = join(folder, "log");
    const [port, nodePort] = await findFreePorts(2);
    const url = `http://127.0.0.1:${port}/`;
    const command = [process.execPath, SERVER, `--port=${port}`, `--nodes=127.0.0.1:${nodePort}`];
    const start = () => new OwnProcess({ command, folder, logPath, environment: {} });
    let server = start();
    try {
      await eventually({
        what: "the server to listen",
        look: () => {
          const log = readFileSync(logPath, "utf8");
          assert.ok(server.isRunning, log);
          return log.includes(url) || null;
        },
      });
      const [ann, bob] = [await openLink(browser, url), await openLink(browser, url)];
      let attempts = 0;
      await ann.page.route("**/hold", async (route) => {
        // The default hold could expire on a busy machine.
        const postData = { ...route.request().postDataJSON(), seconds: 600 };
        await route.continue({ postData });
      });
      await ann.page.route("**/confirm", async (route) => {
        if ((attempts += 1) > 1) return await route.continue();
        const request = route.request();
        await fetch(request.url(), {
          method: "POST",
          headers: request.headers(),
          body: request.postData(),
        });
        await route.abort();
      });
      await seat(ann.page, "B3 free").click();
      assert.ok(await seat(bob.page, "B3 held").isDisabled());
      await ann.page.getByLabel("Email").fill("ann@example.com");
      await assertAccessible(ann.page);
      await ann.page.keyboard.press("Enter");
      await ann.page.getByText("You have booked seat B3").waitFor();
      await seat(bob.page, "B3 mailed").waitFor();

      await bob.page.route("**/seats", (route) => route.fulfill({ status: 502 }), { times: 1 });
      await server.kill();
      await bob.page.getByText("Reconnecting").waitFor();
      server = start();
      await bob.page.getByText("Live.").waitFor();
      await bob.page.route(
        "**/hold",
        (route) => route.continue({ postData: { seat: "A1", seconds: 1 } }),
      );
      await seat(bob.page, "A1 free").click();
      await bob.page.getByRole("status").getByText("A1").waitFor();
      // After a later change has appeared, "free" cannot be the state from before the hold.
      await seat(ann.page, "C5 free").click();
      await seat(bob.page, "C5 held").waitFor();
      await seat(bob.page, "A1 free").waitFor();
      for (const one of [ann, bob]) await one.close(/Failed to load resource/);
    } finally {
      await server.kill();
      rmSync(folder, { recursive: true });
    }
  });
});
