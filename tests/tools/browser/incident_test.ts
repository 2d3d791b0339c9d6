import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Browser, Page } from "playwright-core";
import { Axis } from "../../../src/tools/browser/incident/axis.ts";
import type { IncidentReport } from "../../../src/tools/incident/report/report.ts";
import { timeOfDay } from "../../../src/tools/incident/report/wording.ts";
import { incidentPage } from "../../../src/server/pages/incident_page.ts";
import { machineName } from "../../../src/tools/simulator/cluster/simulated_cluster.ts";
import { killedLeaderFile, reportOf, ReportWorld } from "../incident/report/report_world.ts";
import { assertAccessible } from "./kit/accessibility.ts";
import { describeInBrowser, type OpenedPage, type OpenOptions, openPage } from "./kit/browser.ts";
import { screenshot } from "./kit/screens.ts";

const killed = await reportOf(await killedLeaderFile());
const timeOf = (wanted: string): number =>
  killed.moments.findLast(({ kind }) => kind === wanted)!.atMs;

function open(
  browser: Browser,
  report: IncidentReport,
  options: OpenOptions = {},
): Promise<OpenedPage> {
  return openPage(browser, "incident", { ...options, fill: (text) => incidentPage(report, text) });
}

function isAt(page: Page, atMs: number): Promise<void> {
  return page.locator("output", { hasText: timeOfDay(killed.startsAtMs + atMs) }).waitFor();
}

function shows(page: Page, state: string): Promise<void> {
  return page.locator(".state", { hasText: state }).waitFor();
}

describeInBrowser("the page of an incident", (test) => {
  test("the incident page opens at the fault, steps forward to the election, and creates a link to that moment", async (browser) => {
    const { page, close } = await open(browser, killed);
    await page.locator(".summary", { hasText: "node 1, the leader, ended without a" }).waitFor();
    await shows(page, "There is no leader. Node 1: unreachable.");
    await page.getByText("All events").click();
    await page.getByRole("button", { name: /started an election in term 3/ }).click();
    await page.keyboard.press("ArrowRight");
    await shows(page, "is the leader in term 3");
    await page.getByRole("button", { name: "Copy link to this moment" }).click();
    assert.equal(new URL(page.url()).hash, `#t=${timeOf("elected")}`);
    await page.getByRole("button", { name: "Previous event" }).click();
    await shows(page, "There is no leader");
    await page.reload();
    await shows(page, "is the leader in term 3");
    await assertAccessible(page);
    await close();
  });

  test("the incident page shows the headline and each event of the main episode once", async (browser) => {
    const { page, close } = await open(browser, killed);
    const text = await page.locator("main").innerText();
    const { sentences } = killed.episodes.find(({ isMain }) => isMain)!;
    for (const sentence of [killed.headline, ...sentences]) {
      assert.equal(text.split(sentence).length - 1, 1, sentence);
    }
    await close();
  });

  test("the incident page dates an outage by its own start", async (browser) => {
    const world = await ReportWorld.open();
    world.cluster.crash(world.other, "kill");
    await world.write(3_000);
    world.cluster.crash(world.first, "kill");
    await world.write(2_000);
    const report = await reportOf(await world.save());
    const [outageMs, episodeMs] = [report.outages[0]!.span[0], report.episodes.at(-1)!.span[0]];
    assert.ok(outageMs - episodeMs > 2_000);
    const { page, close } = await open(browser, report);
    const time = timeOfDay(report.startsAtMs + outageMs).slice(0, 8);
    assert.match(await page.locator(".headline").innerText(), new RegExp(`from ${time} UTC`));
    await close();
  });

  test("the incident page does not report a late vote as a split vote", async (browser) => {
    const world = await ReportWorld.open();
    const { cluster, world: { network } } = world;
    for (const node of cluster.nodes) cluster.crash(node, "kill");
    network.cut({ from: [machineName(1)], to: [machineName(2)] });
    // Nodes 1 and 2 both get the pre-vote of node 3, which then takes long to store its vote.
    const statusOf = (id: number) => world.node(id).running?.raft.status();
    for (const id of [1, 3]) cluster.start(world.node(id));
    await world.until(() => statusOf(1)?.role === "candidate");
    const { process } = world.first.machine.runtime!;
    process.pause();
    cluster.start(world.node(2));
    await world.until(() => statusOf(2)?.term === 3);
    world.node(3).machine.disk.stall(2_500);
    process.resume();
    await world.write(6_000);
    const { page, close } = await open(browser, await reportOf(await world.save()));
    const events = await page.locator(".moments li").allTextContents();
    const elections = events.filter((text) => text.includes("started an election in term 3"));
    assert.equal(elections.length, 2, events.join("\n"));
    assert.doesNotMatch(events.join("\n"), /split/);
    assert.match(elections.join("\n"), /the vote of node 3 arrived too late/);
    await close();
  });

  test("the focus in the incident's event list follows the highlight", async (browser) => {
    const { page, close } = await open(browser, killed);
    await page.getByText("All events").click();
    await page.getByRole("button", { name: /started an election in term 3/ }).click();
    await page.keyboard.press("ArrowRight");
    await shows(page, "is the leader in term 3");
    assert.equal(await page.locator(".moments [aria-current]:focus").count(), 1);
    await close();
  });

  test("the incident page shows the summary, the timeline and the cluster without scrolling", async (browser) => {
    const world = await ReportWorld.open({ nodeCount: 7 });
    for (let count = 0; count < 4; count += 1) {
      world.cluster.crash(world.cluster.leader!, "kill");
      await world.pass(1_500);
    }
    for (const report of [killed, await reportOf(await world.save())]) {
      const { page, close } = await open(browser, report);
      await page.locator(".ring .node").first().waitFor();
      await screenshot(page, `incident_${report.nodes.length}`);
      const { y: bottom } = (await page.locator(".time").boundingBox())!;
      assert.ok(bottom < 720);
      for (
        const part of [".headline", ".summary", ".timeline", ".timeline svg", ".cluster", ".ring"]
      ) {
        const { y, height } = (await page.locator(part).boundingBox())!;
        assert.ok(y >= 0 && y + height <= bottom, `${part} ends at ${y + height} of ${bottom}`);
      }
      await close();
    }
  });

  test("the incident page plays forwards and backwards across a recording gap of hours", async (browser) => {
    const durationMs = 1e7;
    const recorded = [...killed.recorded, [durationMs - 100, durationMs] as const];
    const options = { isMoving: true, fragment: `t=${killed.durationMs - 50}` };
    const { page, close } = await open(browser, { ...killed, durationMs, recorded }, options);
    await page.keyboard.press("p");
    await isAt(page, durationMs);
    await page.getByRole("button", { name: "Play", exact: true }).waitFor();
    await page.getByLabel("Speed").selectOption("60");
    await page.keyboard.press("b");
    await page.keyboard.press("p");
    await isAt(page, 0);
    await close();
  });

  test("the incident page escapes special characters in node names", async (browser) => {
    const name = "</script><b>$&é<!--";
    const nodes = killed.nodes.map((node) => ({ ...node, name }));
    const { page, close } = await open(browser, { ...killed, nodes });
    assert.deepEqual(await page.locator(".contents code").allTextContents(), [name, name, name]);
    await close();
  });
});

describe("Axis", () => {
  it("compresses long gaps, and maps positions back to times", () => {
    const axis = new Axis([[0, 1_000], [1_500, 3_000], [1e7, 1e7 + 1_000]]);
    assert.deepEqual([axis.length, axis.gaps], [6_000, [[3_000, 1e7]]]);
    const times = [0, 1_200, 3_000, 1e7, 1e7 + 500];
    assert.deepEqual(times.map((atMs) => axis.positionOf(atMs)), [0, 1_200, 3_000, 5_000, 5_500]);
    assert.deepEqual(times.map((atMs) => axis.timeAt(axis.positionOf(atMs))), times);
  });
});
