/** Opens the live page in a real browser, on a demo whose nodes are killed, paused and isolated. */
import { Buffer } from "node:buffer";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describeInBrowser, openLink } from "../tools/browser/kit/browser.ts";
import { eventually } from "./kit/eventually.ts";
import { findFreePorts } from "./kit/free_ports.ts";
import { startRaft } from "./kit/run_raft.ts";

describeInBrowser("the live page of raft demo", (test) => {
  test("shows node failures and recoveries as they happen", async (browser) => {
    const directory = mkdtempSync(join(tmpdir(), "raft-e2e-page-"));
    // Another test's demo uses the default ports. A demo spaces its nodes ten ports apart.
    const [port] = await findFreePorts(40);
    const words = ["demo", "--script", "-", "--port", String(port)];
    const demo = startRaft(words, { environment: { TMPDIR: directory } });
    const printed = (pattern: RegExp): Promise<RegExpExecArray> => {
      const look = () => pattern.exec(Buffer.concat(demo.output.stdout).toString());
      return eventually({ what: String(pattern), look });
    };
    // The demo prints a working link before the rest of its output.
    const [link] = await printed(/http:\S+(?=\n)/);
    const { page, close } = await openLink(browser, link);
    await printed(/shrink .*\n/);
    const headline = async (pattern: RegExp): Promise<string> => {
      const heading = page.getByRole("heading", { level: 1, name: pattern });
      await heading.waitFor();
      return await heading.innerText();
    };
    const healthy = /Healthy: node.\d is the leader/;
    const leader = /\d/.exec(await headline(healthy))![0];
    // The token in the link unlocks the restricted sections.
    await page.getByRole("heading", { name: "Events", exact: true }).waitFor();
    await page.getByRole("heading", { name: "Changed keys" }).waitFor();

    await page.getByRole("link", { name: "Keys", exact: true }).click();
    await page.locator(".level a").first().waitFor();
    await page.goBack();

    // Select the node by id, because on a busy machine the leader may have changed.
    demo.write(`kill ${leader}\n`);
    await headline(new RegExp(`Degraded: node ${leader} is unreachable`));
    demo.write(`restart ${leader}\n`);
    await headline(healthy);

    demo.write(`isolate ${leader}\n`);
    await headline(new RegExp(`Degraded: node ${leader} is cut off`));
    await page.getByText(new RegExp(`voter ${leader} .* has no connection to it`, "i")).waitFor();
    demo.write("heal\n");
    await headline(healthy);

    demo.write(`pause ${leader}\n`);
    await headline(new RegExp(`Degraded: node ${leader} is unreachable`));
    demo.write(`resume ${leader}\n`);
    await headline(healthy);

    await close();
    demo.signal("SIGTERM");
    await demo.ended;
    rmSync(directory, { recursive: true });
  });
});
