import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Browser, Locator, Page } from "playwright-core";
import { KeyValueClient, KeyValueStore } from "../../../mod.ts";
import { ClusterWatcher } from "../../../src/server/pages/feeds/cluster_watcher.ts";
import type { LiveView } from "../../../src/wire/pages/live_view.ts";
import { figuresOf } from "../../../src/tools/browser/live/figures.ts";
import { situationOf } from "../../../src/tools/browser/live/situation.ts";
import { ClusterWorld } from "../../kit/cluster_world.ts";
import { sliceOf } from "../../kit/slice.ts";
import { assertAccessible } from "./kit/accessibility.ts";
import {
  describeInBrowser,
  type OpenedPage,
  openLink,
  type OpenOptions,
  openPage,
} from "./kit/browser.ts";
import { MockCluster } from "./kit/live_views.ts";
import { PageCluster, TOKEN } from "./kit/page_cluster.ts";
import { SCREENS, screenshot } from "./kit/screens.ts";

function withSql(view: LiveView): LiveView {
  const members = view.members.map(({ status, activity, ...member }) => ({
    ...member,
    status: { ...status!, runsSql: true as const },
    activity: { ...activity!, usage: { ...activity!.usage!, store: null, databaseBytes: 3 << 20 } },
  }));
  return { ...view, members, changes: null };
}

function withoutKeys(view: LiveView): LiveView {
  const members = view.members.map(({ activity, ...member }) => ({
    ...member,
    activity: { ...activity!, usage: { ...activity!.usage!, store: null } },
  }));
  return { ...view, members, changes: null };
}

describe("the key figures", () => {
  const valuesOf = (view: LiveView) => figuresOf(view).map(({ value, tone }) => [value, tone]);

  it("are highlighted according to the health findings", () => {
    const view = new MockCluster().view();
    const findings = ([["store_full", "critical"], ["backup_late", "warning"]] as const)
      .map(([code, severity]) => ({ code, severity, nodes: [], message: "", actions: [] }));
    assert.deepEqual(valuesOf({ ...view, health: { ...view.health, findings } }), [
      ["1", null],
      ["512 MiB", "alarm"],
      ["47 GiB", null],
      ["12 min ago", "warning"],
    ]);
  });

  it("show the size of a SQL database", () => {
    const view = new MockCluster().view();
    assert.deepEqual(valuesOf(withSql(view))[1], ["3 MiB", null]);
  });

  it("omit the size in an old snapshot, and the backups that a restarted node has forgotten", () => {
    const cluster = new MockCluster();
    cluster.setDown([2, 3]);
    cluster.elect(null);
    const view = cluster.view();
    const members = view.members.map(({ status, ...member }) => ({
      ...member,
      status: status && { ...status, commitIndex: 900, appliedIndex: 900 },
    }));
    const [, size, , backup] = figuresOf({ ...view, members, backup: { ageMs: null, everyMs: 1 } });
    assert.deepEqual([size!.value, backup!.value], ["Unknown", "Unknown"]);
    const { backup: _, ...unscheduled } = view;
    assert.equal(figuresOf(unscheduled)[3]!.value, "Unknown");
  });

  it("advise --backup only on the page of a node, because other commands lack that flag", () => {
    const { backup: _, ...view } = new MockCluster().view();
    assert.match(figuresOf(view)[3]!.detail, /--backup/);
    for (const command of ["dev", "demo"] as const) {
      assert.doesNotMatch(figuresOf({ ...view, command })[3]!.detail, /--backup/);
    }
  });

  it("are unknown if the nodes are too old to report them", () => {
    const { backup: _, members, ...view } = new MockCluster().view();
    const old = members.map((member) => ({ ...member, activity: null }));
    assert.deepEqual(valuesOf({ ...view, members: old }).map(([value]) => value), [
      "1",
      "Unknown",
      "Unknown",
      "Not scheduled",
    ]);
  });
});

async function open(
  browser: Browser,
  cluster: MockCluster,
  options: OpenOptions = {},
): Promise<OpenedPage> {
  const answers = (path: string) => cluster.respond(path);
  const opened = await openPage(browser, "live", { answers, ...options });
  await opened.page.getByRole("heading", { name: "Healthy" }).waitFor();
  return opened;
}

async function assertOnScreen(page: Page, part: Locator): Promise<void> {
  const { x, y, width, height } = (await part.boundingBox())!;
  const screen = page.viewportSize()!;
  assert.ok(x >= 0 && x + width <= screen.width && y + height <= screen.height, String(part));
}

const styleOf = (page: Page, selector: string, property: string): Promise<string> =>
  page.evaluate(`getComputedStyle(document.querySelector("${selector}")).${property}`);

interface Hang {
  /** The role of the node that serves the page. */
  readonly server: "leader" | "follower";
  readonly paused: "the other voters" | "the leader";
  readonly lastHeadline: string;
}

const HANGS: readonly Hang[] = [
  { server: "leader", paused: "the other voters", lastHeadline: "No quorum" },
  { server: "follower", paused: "the other voters", lastHeadline: "No quorum" },
  { server: "follower", paused: "the leader", lastHeadline: "Degraded" },
];

/** Pauses simulated nodes, and returns the views of the next 5 s in which they do not respond. */
async function viewsDuring(hang: Hang): Promise<LiveView[]> {
  const world = new ClusterWorld(1, { nodeCount: 3 });
  await world.until(() => world.cluster.leader !== null, { what: "a leader" });
  const leader = world.cluster.leader!;
  const server = hang.server === "leader" ? leader : world.others(leader)[0]!;
  const { id, running, machine } = server;
  const { clock } = machine.runtime!;
  const watcher = new ClusterWatcher({ client: running!.raft.client, clock, servedBy: id });
  const views = [await world.settle(watcher.view(false))];
  const paused = hang.paused === "the leader" ? [leader] : world.others(server);
  for (const node of paused) node.machine.runtime!.process.pause();
  const endMs = world.nowMs + 5_000;
  while (world.nowMs < endMs) {
    views.push(await world.settle(watcher.view(false, views.at(-1)!.look)));
  }
  return views.filter(({ members }) => paused.every(({ id }) => members[id - 1]!.status === null));
}

describeInBrowser("the overview", (test) => {
  for (const hang of HANGS) {
    test(`claims no writes on a ${hang.server} after a pause of ${hang.paused}`, async (browser) => {
      const views = await viewsDuring(hang);
      const headlines = views.map((view) => situationOf(view).headline.split(":")[0]);
      assert.deepEqual([...new Set(headlines)], ["Unknown", hang.lastHeadline]);

      const load = { intervalMs: 10_000, samples: [] };
      const answers = (path: string) => path === "/live" ? views[0] : load;
      const { page, close } = await openPage(browser, "live", { answers });
      await page.getByRole("heading", { name: "Unknown: no response from node" }).waitFor();
      await screenshot(page, "unknown");
      const text = await page.locator("main").innerText();
      assert.match(text, /a paused node stays connected/);
      assert.doesNotMatch(text, /Writes are available|run the command/);
      await close();
    });
  }

  test("states nothing false while the nodes of a real cluster restart", async (browser) => {
    await using cluster = await PageCluster.start(() => new KeyValueStore());
    await new KeyValueClient(cluster.nodes[0]!).put("color", "blue");
    const link = `${cluster.origins[0]}/#token=${TOKEN}`;
    const { page, close } = await openLink(browser, link, { reducedMotion: "reduce" });
    const headline = (name: string) => page.getByRole("heading", { level: 1, name }).waitFor();
    const size = page.locator(".figure", { hasText: "Store size" });
    await size.getByText("1 key").waitFor();
    await page.getByText(/Term \d+ since/).waitFor();

    // Node 1 is a follower. After its restart, it only learns who the leader is.
    await cluster.stop(0);
    await cluster.startPage(0);
    await headline("This node is starting");
    await screenshot(page, "starting");
    const restartMs = Date.now();
    const election = `became leader, term ${cluster.nodes[1]!.status().term}`;
    await cluster.startNode(0);
    await headline("Healthy");
    const events = page.getByRole("region", { name: "Events" });
    await events.getByText(/node 1 follows node 2|node 2 became leader/).first().waitFor();
    await screenshot(page, "restarted");
    for (
      const time of await events.locator("li", { hasText: election }).locator("time").all()
    ) {
      assert.ok(Date.parse((await time.getAttribute("datetime"))!) < restartMs);
    }

    for (const at of [0, 1, 2]) await cluster.stop(at);
    await cluster.startPage(0);
    await cluster.startNode(0);
    await headline("No quorum");
    assert.equal(await size.locator("b").innerText(), "Unknown");
    const changes = page.getByRole("region", { name: "Changed keys" });
    await changes.getByText("Unavailable without a quorum").waitFor();
    assert.doesNotMatch(await changes.innerText(), /authorization/);
    await screenshot(page, "no_quorum");

    await page.getByRole("link", { name: "Keys", exact: true }).click();
    await page.getByRole("alert").getByText("Cannot read the keys").waitFor();
    for (const at of [1, 2]) {
      await cluster.startPage(at);
      await cluster.startNode(at);
    }
    await page.getByRole("link", { name: "color" }).waitFor();
    await page.getByRole("link", { name: "Overview" }).click();
    await size.getByText("1 key").waitFor();
    await close(/Failed to load resource/);
  });

  test("dates the term only by its election", async (browser) => {
    const cluster = new MockCluster();
    const { page, close } = await open(browser, cluster);
    await page.getByText(/Term 7 since/).waitFor();
    const { events } = cluster.view();
    cluster.extra = { events: events!.map(({ electedTerm: _, ...event }) => event) };
    await page.getByText(/Term 7\.$/).waitFor();
    await close();
  });

  test("names the link of raft dev, and not a file or the demo", async (browser) => {
    const cluster = new MockCluster({ members: 1, leader: 1 });
    const locked = { events: null, changes: null, refusal: "No token", takesToken: true };
    cluster.extra = { servedBy: null, command: "dev", ...locked };
    let hasEnded = false;
    const answers = (path: string) => hasEnded ? undefined : cluster.respond(path);
    const { page, close } = await open(browser, cluster, { answers });
    await page.getByLabel("Token (from the link that raft dev printed)").waitFor();
    hasEnded = true;
    await page.getByRole("heading", { name: "No response from raft dev" }).waitFor();
    await screenshot(page, "dev");
    assert.doesNotMatch(await page.locator("main").innerText(), /demo|--http-token/);
    await close(/status of 404/);
  });

  for (const [name, change] of [["SQL", withSql], ["typed state", withoutKeys]] as const) {
    test(`has no tabs for keys with ${name}`, async (browser) => {
      const cluster = new MockCluster();
      const view = cluster.view.bind(cluster);
      cluster.view = (...args) => change(view(...args));
      const { page, close } = await open(browser, cluster);
      const tabs = page.getByRole("navigation", { name: "Views" }).getByRole("link");
      assert.deepEqual(await tabs.allTextContents(), [
        "Overview",
        "Raft",
        name === "SQL" ? "SQL" : "State",
      ]);
      await close();
    });
  }

  for (const viewport of sliceOf(SCREENS, { oneIn: 2 })) {
    test(`shows the figures and a failed node at ${viewport.width} px`, async (browser) => {
      const cluster = new MockCluster();
      const { page, close } = await open(browser, cluster, { viewport });
      const hour = page.getByRole("region", { name: "The last hour" });
      await hour.getByText("60 min ago").first().waitFor();
      await screenshot(page, "overview");
      for (const text of ["3 of 3 voters", "25% of 2 GiB", "Lowest, on node 3", "12 min ago"]) {
        await assertOnScreen(page, page.getByText(text));
      }
      await assertOnScreen(page, page.getByRole("region", { name: "Members" }));
      if (viewport.width > 1000) await assertOnScreen(page, hour);
      // The outage interrupts the line.
      const line = await hour.locator("path").first().getAttribute("d");
      assert.equal(line!.match(/M/g)!.length, 2);

      cluster.setDown([3]);
      await page.getByRole("heading", { name: "Degraded: node 3 is unreachable" }).waitFor();
      await screenshot(page, "overview_degraded");
      const first = page.locator(".members tbody tr").first();
      assert.match(await first.innerText(), /Node 3[^]*UNREACHABLE/);
      await assertOnScreen(page, first);
      const red = await styleOf(page, ".members tbody tr", "backgroundColor");
      assert.equal(await styleOf(page, ".node.unreachable .body", "fill"), red);
      assert.equal(await page.evaluate("document.documentElement.scrollWidth"), viewport.width);
      await close();
    });
  }

  test("marks a node that responds but is cut off, and passes the accessibility checks", async (browser) => {
    const cluster = new MockCluster({ members: 5 });
    const { page, close } = await open(browser, cluster);
    cluster.split([[1, 2, 3, 5], [4]]);
    await page.getByRole("row", { name: /Node 4.*cut off/ }).waitFor();
    assert.equal(await page.locator(".members .failed").count(), 1);
    await assertAccessible(page);
    await close();
  });

  test("links to the Raft view, whose legend has the colours of the entries", async (browser) => {
    const cluster = new MockCluster({ entriesPerSecond: 0 });
    const { page, close } = await open(browser, cluster);
    await page.getByRole("link", { name: "Raft", exact: true }).click();
    await page.getByRole("list", { name: "Entries" }).getByText("term 7").waitFor();
    await screenshot(page, "raft");
    assert.equal(
      await styleOf(page, ".logs .legend .entry", "backgroundColor"),
      await styleOf(page, ".logs td .entry", "backgroundColor"),
    );
    await page.goBack();
    await page.getByRole("region", { name: "Members" }).waitFor();
    await close();
  });
});
