import assert from "node:assert/strict";
import type { Browser, Page } from "playwright-core";
import { sliceOf } from "../../kit/slice.ts";
import { assertAccessible } from "./kit/accessibility.ts";
import { describeInBrowser, type OpenOptions, openPage } from "./kit/browser.ts";
import { MockCluster } from "./kit/live_views.ts";

const RAFT = "view=raft";

async function openLive(
  browser: Browser,
  cluster: MockCluster,
  options: OpenOptions = {},
): Promise<{ readonly page: Page; readonly close: () => Promise<void> }> {
  const answers = (path: string) => cluster.respond(path);
  const opened = await openPage(browser, "live", { answers, fragment: RAFT, ...options });
  await opened.page.getByRole("heading", { level: 2, name: "The cluster" }).waitFor();
  return opened;
}

interface Layout {
  readonly fixed: readonly object[];
  readonly outOfSight: readonly string[];
}

/** Runs in the page. Returns the bounds of the drawing and headers, and any off-screen nodes. */
const LAYOUT = `({
  fixed: [".top", "h1", ".headline p", ".cluster h2", ".drawing"]
    .map((name) => document.querySelector(name).getBoundingClientRect().toJSON()),
  outOfSight: [...document.querySelectorAll(".node")].filter((node) => {
    const { top, left, bottom, right } = node.getBoundingClientRect();
    return top < 0 || left < 0 || bottom > innerHeight || right > innerWidth;
  }).map((node) => node.ariaLabel),
})`;

/** A desktop, a phone, a short desktop window, and a phone in landscape. */
const windows = [[1280, 720], [360, 560], [1280, 560], [740, 340]] as const;

/** Fails the leader, then a follower, then the quorum. Yields each expected headline. */
function* failures(cluster: MockCluster): Generator<RegExp> {
  cluster.setDown([2]);
  cluster.elect(null);
  yield /Election in progress/;
  // Node 3 is at the bottom of the drawing.
  cluster.elect(3);
  yield /Degraded: node.2 is unreachable/;
  const isLarge = cluster.ids.length > 3;
  cluster.setDown(isLarge ? [1, 2] : [1]);
  yield /Degraded: nodes?.1/;
  cluster.setDown(isLarge ? [1, 2, 4] : [1, 2]);
  cluster.extra = { alarms: ["an alarm"], notes: ["a note"] };
  yield /No quorum/;
}

describeInBrowser("the live page", (test) => {
  const cases = windows.flatMap(([width, height]) =>
    [3, 5].map((members) => ({ members, width, height }))
  );
  for (const { members, ...viewport } of sliceOf(cases, { oneIn: 4 })) {
    const where = `${members} nodes in ${viewport.width}×${viewport.height}`;
    test(`keeps the drawing fixed and visible as nodes fail: ${where}`, async (browser) => {
      const cluster = new MockCluster({ members });
      const { page, close } = await openLive(browser, cluster, { viewport });
      await page.getByRole("button", { name: "Node 2: leader" }).waitFor();
      const { fixed } = await page.evaluate<Layout>(LAYOUT);
      for (const name of failures(cluster)) {
        await page.getByRole("heading", { level: 1, name }).waitFor();
        assert.deepEqual(await page.evaluate(LAYOUT), { fixed, outOfSight: [] }, `${name}`);
      }
      await close();
    });
  }

  test("shows the focus ring of a node only for keyboard users", async (browser) => {
    const { page, close } = await openLive(browser, new MockCluster());
    const focus = `[
      getComputedStyle(document.activeElement).outlineStyle,
      getComputedStyle(document.activeElement.querySelector(".mark")).strokeDasharray,
    ]`;
    await page.getByRole("button", { name: "Node 1" }).click();
    assert.deepEqual(await page.evaluate(focus), ["none", "none"]);
    await page.keyboard.press("ArrowRight");
    assert.deepEqual(await page.evaluate(focus), ["none", "9px, 5px"]);
    await close();
  });

  test("draws a witness smaller, and shows its log only while active", async (browser) => {
    const cluster = new MockCluster({ leader: 1, entriesPerSecond: 0 });
    cluster.witness();
    const { page, close } = await openLive(browser, cluster);
    const widthOf = async (name: string): Promise<number> =>
      (await page.getByRole("button", { name }).locator(".body").boundingBox())!.width;
    const share = await widthOf("Node 3: witness, idle") / await widthOf("Node 2: follower");
    assert.ok(share < 0.8, `the witness is ${share} of a server`);
    const logs = page.getByRole("region", { name: "Raft logs" });
    assert.equal(await logs.getByRole("rowheader").count(), 2);
    cluster.setDown([2]);
    cluster.witness({ isCalled: true, doing: "stores 1KiB for node 2", risk: "node 2 is away" });
    await logs.getByText("Node 3, the witness: stores 1KiB for node 2.").waitFor();
    assert.equal(await logs.getByRole("row", { name: "Node 3" }).locator(".entry").count(), 3);
    await page.getByRole("button", { name: "Node 3: witness, active" }).click();
    await page.getByText("Witness state").waitFor();
    assert.equal(await page.getByText(/raft (transfer|drain) 3/).count(), 0);
    await close();
  });

  test("shows the leader before and after a failover", async (browser) => {
    const cluster = new MockCluster({ members: 3, leader: 2 });
    const { page, close } = await openLive(browser, cluster);
    await page.getByRole("heading", { level: 1, name: "Healthy: node 2 is the leader" }).waitFor();
    cluster.setDown([2]);
    cluster.elect(null);
    await page.getByRole("heading", { level: 1, name: "Election in progress" }).waitFor();
    cluster.elect(3);
    await page.getByRole("heading", { name: "Degraded: node 2 is unreachable" }).waitFor();
    await page.getByRole("button", { name: "Node 3: leader, term 9" }).waitFor();
    await page.getByRole("button", { name: "Copy: raft start --id 2" }).waitFor();
    cluster.setDown([]);
    await page.getByRole("heading", { name: "Healthy: node 3 is the leader" }).waitFor();
    await close();
  });

  test("shows no votes of an earlier election while a node requests pre-votes", async (browser) => {
    const cluster = new MockCluster();
    // Node 2 has stepped down, so all nodes still have their votes and entries of its term.
    const members = cluster.view().members.map(({ status, ...member }) => ({
      ...member,
      status: {
        ...status!,
        leaderId: 0,
        role: member.id === 2 ? "candidate" : "follower",
      } as const,
    }));
    cluster.extra = { members };
    const { page, close } = await openLive(browser, cluster);
    await page.getByRole("button", { name: "Node 2: candidate" }).waitFor();
    assert.equal(await page.locator(".votes .given, .ballot").count(), 0);
    await close();
  });

  test("shows both sides of a partition, and a loss of quorum", async (browser) => {
    const cluster = new MockCluster({ members: 5, leader: 2 });
    const { page, close } = await openLive(browser, cluster);
    cluster.split([[1, 2, 3], [4, 5]]);
    await page.getByRole("heading", { name: "Degraded: nodes 4 and 5 are cut off" })
      .waitFor();
    for (const id of [4, 5]) {
      await page.getByText(new RegExp(`Voter ${id} .* leader 2 has no connection`)).waitFor();
    }
    cluster.split([[1, 2], [3], [4, 5]]);
    await page.getByRole("heading", { name: "No quorum" }).waitFor();
    await close();
  });

  test("copies a command even without the Clipboard API", async (browser) => {
    const { page, close } = await openLive(browser, new MockCluster());
    assert.equal(await page.evaluate("navigator.clipboard"), undefined);
    await page.getByRole("button", { name: "Copy: raft top -e 10.0.0.1:7238" }).click();
    await page.evaluate(
      "document.body.appendChild(document.createElement('textarea')).id = 'pasted'",
    );
    await page.locator("#pasted").focus();
    await page.keyboard.press("Control+V");
    assert.equal(await page.locator("#pasted").inputValue(), "raft top -e 10.0.0.1:7238");
    await close();
  });

  test("computes the entry rate even if the wall clock is frozen", async (browser) => {
    const cluster = new MockCluster();
    let begin = (): void => {};
    const begun = new Promise<void>((resolve) => begin = resolve);
    const answers = () => begun.then(() => cluster.view());
    const { page, close } = await openPage(browser, "live", {
      answers,
      fragment: RAFT,
      discardTab: true,
    });
    await page.clock.setFixedTime(0);
    begin();
    await page.getByText(/^\d+ entr(?:y|ies)\/s/).waitFor();
    await close();
  });

  test("reports an unresponsive server, and recovers automatically", async (browser) => {
    const cluster = new MockCluster();
    let isSilent = false;
    const { page, close } = await openLive(browser, cluster, {
      answers: () => isSilent ? new Promise(() => {}) : cluster.view(),
    });
    await page.getByRole("button", { name: "Node 2: leader" }).waitFor();
    const layout = await page.evaluate(LAYOUT);
    isSilent = true;
    await page.getByRole("heading", { name: "No response from node 1" }).waitFor();
    await page.getByRole("region", { name: "To do" }).getByText("status -e 10.0.0.2").waitFor();
    assert.deepEqual(await page.evaluate(LAYOUT), layout);
    isSilent = false;
    await page.getByRole("heading", { name: "node 2 is the leader" }).waitFor();
    await close();
  });

  test("accepts a token by keyboard, then shows protected data", async (browser) => {
    const cluster = new MockCluster();
    const { page, close } = await openLive(browser, cluster, {
      fragment: "",
      answers(path, headers) {
        if (path !== "/live") return cluster.respond(path);
        if (headers["raft-token"] === "open%20sesame") return cluster.view();
        const refusal = "This page requires the token from --http-token";
        return { ...cluster.view(), events: null, changes: null, refusal, takesToken: true };
      },
    });
    await page.getByLabel("Token (from the --http-token file)").waitFor();
    for (let stops = 0; stops < 30; stops += 1) {
      await page.keyboard.press("Tab");
      if (await page.locator("input:focus").count() > 0) break;
    }
    await page.keyboard.type("open sesame");
    await page.keyboard.press("Enter");
    await page.getByRole("heading", { name: "Events", exact: true }).waitFor();
    assert.equal(await page.evaluate("document.getAnimations().length"), 0);
    await close();
  });

  test("passes the accessibility checks", async (browser) => {
    const cluster = new MockCluster({ members: 5 });
    cluster.setDown([4]);
    cluster.extra = { alarms: ['Run "raft recover rejoin --data DIR"'], notes: ["a note"] };
    const { page, close } = await openLive(browser, cluster);
    await page.getByRole("button", { name: "Node 4" }).click();
    await assertAccessible(page);
    await close();
  });
});
