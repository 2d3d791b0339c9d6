/** Opens the live page of the binary in a real browser. */
import { Buffer } from "node:buffer";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { newSecret } from "../../src/wire/security/cluster_secret.ts";
import { describeInBrowser, openLink } from "../tools/browser/kit/browser.ts";
import { eventually } from "./kit/eventually.ts";
import { findFreePorts } from "./kit/free_ports.ts";
import { assertExit, runRaft, startRaft } from "./kit/run_raft.ts";
import { plainVariables } from "./kit/tls_everywhere.ts";

describeInBrowser("the live page of the binary", (test) => {
  test("works with a cluster secret and --http-tls", async (browser) => {
    const folder = mkdtempSync(join(tmpdir(), "raft-e2e-page-"));
    const token = "a-token-of-many-characters";
    writeFileSync(join(folder, "token"), token);
    const [listen, http] = (await findFreePorts(2)).map((port) => `127.0.0.1:${port}`);
    const environment = { ...plainVariables, RAFT_SECRET: newSecret() };
    const node = startRaft([
      ...["start", "--id", "1", "--bootstrap", "--listen", listen!],
      ...["--http", http!, "--http-tls", "--http-token", "token"],
    ], { folder, environment });
    try {
      assertExit(await runRaft(["wait", "leader", "-e", listen!], { environment }), 0);
      assertExit(await runRaft(["put", "color", "blue", "-e", listen!], { environment }), 0);
      // The browser does not know the certificate authority that the secret defines.
      const { page, close } = await openLink(browser, `https://${http}/`, {
        ignoreHTTPSErrors: true,
      });
      await page.getByRole("heading", { name: "Healthy" }).waitFor();
      await page.getByLabel("Token").fill(token);
      await page.keyboard.press("Enter");
      await page.getByRole("region", { name: "Changed keys" }).getByText("color").waitFor();
      await page.getByText(/\b1 key/).waitFor();
      await page.getByRole("link", { name: "Keys", exact: true }).click();
      await page.getByRole("link", { name: "color" }).click();
      await page.getByRole("region", { name: "Key", exact: true }).getByText("blue").waitFor();
      await close();
    } finally {
      node.signal("SIGTERM");
      await node.ended;
      rmSync(folder, { recursive: true });
    }
  });

  test("shows the node failures and recoveries of raft demo as they happen", async (browser) => {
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
