/**
 * The live page in a real browser, on a demo whose nodes are killed, paused and cut off: one
 * cluster for all of it.
 */
import { Buffer } from "node:buffer";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describeInBrowser, openLink } from "../tools/browser/kit/browser.ts";
import { eventually } from "./kit/eventually.ts";
import { findFreePorts } from "./kit/free_ports.ts";
import { startRaft } from "./kit/run_raft.ts";

describeInBrowser("the live page of raft demo", (test) => {
  test("shows at once what becomes of the nodes", async (browser) => {
    const directory = mkdtempSync(join(tmpdir(), "raft-e2e-page-"));
    // Another test has a demo on the usual ports. The nodes of one lie in steps of ten.
    const [port] = await findFreePorts(40);
    const words = ["demo", "--script", "-", "--port", String(port)];
    const demo = startRaft(words, { environment: { TMPDIR: directory } });
    const said = (pattern: RegExp): Promise<RegExpExecArray> => {
      const look = () => pattern.exec(Buffer.concat(demo.output.stdout).toString());
      return eventually({ what: String(pattern), look });
    };
    // The link comes before the story, and works from then on.
    const [link] = await said(/http:\S+(?=\n)/);
    const { page, close } = await openLink(browser, link);
    await said(/shrink .*\n/);
    const headline = async (pattern: RegExp): Promise<string> => {
      const heading = page.getByRole("heading", { level: 1, name: pattern });
      await heading.waitFor();
      return await heading.innerText();
    };
    const isWell = /Healthy: node.\d is the leader/;
    const leader = /\d/.exec(await headline(isWell))![0];
    // The token of the link opens what is not for everybody.
    await page.getByRole("heading", { name: "Events", exact: true }).waitFor();
    await page.getByRole("heading", { name: "Changed keys" }).waitFor();

    // By its id: on a busy machine another one may lead by now.
    demo.write(`kill ${leader}\n`);
    await headline(new RegExp(`Node (?!${leader})\\d is the leader, but node ${leader} is down`));
    demo.write(`restart ${leader}\n`);
    await headline(isWell);

    demo.write(`isolate ${leader}\n`);
    await headline(new RegExp(`is the leader, but node ${leader} is cut off`));
    await page.getByText(new RegExp(`voter ${leader} .* has no connection to it`, "i")).waitFor();
    demo.write("heal\n");
    await headline(isWell);

    demo.write(`pause ${leader}\n`);
    await headline(new RegExp(`is the leader, but node ${leader} is unreachable`));
    demo.write(`resume ${leader}\n`);
    await headline(isWell);

    await close();
    demo.signal("SIGTERM");
    await demo.ended;
    rmSync(directory, { recursive: true });
  });
});
