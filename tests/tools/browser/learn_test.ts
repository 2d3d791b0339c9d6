import assert from "node:assert/strict";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { describe, it } from "node:test";
import type { Locator, Page } from "playwright-core";
import { lessons } from "../../../src/tools/browser/learn/lessons.ts";
import { isLocalUrl } from "../../../src/tools/browser/parts/local_url.ts";
import { sharedText } from "../browser_unit/shared_text.ts";
import { sliceOf } from "../../kit/slice.ts";
import { assertAccessible } from "./kit/accessibility.ts";
import { describeInBrowser, openPage, textOfPage } from "./kit/browser.ts";
import { screenshot } from "./kit/screens.ts";

type NodeAction =
  | "Kill"
  | "Start"
  | "Expire timer"
  | "Send command"
  | "Add as member"
  | "Remove member";

/** Operates the page with either the mouse or the keyboard. */
interface User {
  /** Selects a node and performs the action on it. */
  readonly does: (node: number, what: NodeAction) => Promise<void>;
  readonly heals: () => Promise<void>;
  /** Advances the time slider by three seconds. */
  readonly waits: () => Promise<void>;
  readonly opens: (link: Locator) => Promise<void>;
}

function mouse(page: Page): User {
  const press = (name: string) => page.getByRole("button", { name, exact: true }).click();
  const line = page.getByLabel("Time", { exact: true }).and(page.locator("input"));
  return {
    async does(node, what) {
      await page.getByRole("button", { name: new RegExp(`^Node ${node}\\b`) }).first().click();
      await press(what);
    },
    heals: () => press("Heal the network"),
    waits: async () => await line.fill(`${Number(await line.inputValue()) + 3_000}`),
    opens: (link) => link.click(),
  };
}

const keys: Readonly<Record<NodeAction, string>> = {
  "Kill": "k",
  "Start": "k",
  "Expire timer": "t",
  "Send command": "c",
  "Add as member": "m",
  "Remove member": "m",
};

function keyboard(page: Page): User {
  async function tabTo(target: Locator, key = "Tab"): Promise<void> {
    const focused = target.and(page.locator(":focus"));
    for (let presses = 0; await focused.count() === 0; presses++) {
      assert(presses < 50, `Cannot tab to ${target}`);
      await page.keyboard.press(key);
    }
  }
  return {
    async does(node, what) {
      await page.keyboard.press(`${node}`);
      await page.keyboard.press(keys[what]);
    },
    heals: () => page.keyboard.press("h"),
    async waits() {
      await tabTo(page.getByRole("slider"));
      await page.keyboard.press("PageUp");
    },
    async opens(link) {
      await tabTo(link, "Shift+Tab");
      await page.keyboard.press("Enter");
    },
  };
}

async function leaderOn(page: Page): Promise<number> {
  const state = page.getByRole("region", { name: "The cluster" }).getByRole("paragraph");
  return Number(/Node (\d) is the leader/.exec(await state.innerText())?.[1]);
}

/** The steps that solve each lesson once enough time has passed. */
const solutions: Readonly<Record<string, (user: User, page: Page) => Promise<void>>> = {
  elect: (user) => user.does(3, "Expire timer"),
  async minority(user) {
    await user.does(4, "Kill");
    await user.does(5, "Kill");
    await user.does(1, "Send command");
  },
  async heal(user, page) {
    await waitUntil(user, async () => await leaderOn(page) > 2);
    await user.does(await leaderOn(page), "Send command");
    await user.waits();
    await user.heals();
  },
  async "old-term"(user) {
    await user.does(1, "Kill");
    await user.does(2, "Kill");
    await user.does(5, "Start");
  },
  async members(user) {
    await user.does(4, "Add as member");
    await user.waits();
    await user.does(3, "Remove member");
  },
};

async function waitUntil(user: User, isSo: () => Promise<boolean>): Promise<void> {
  for (let waits = 0; !await isSo(); waits++) {
    assert(waits < 10, "Timed out");
    await user.waits();
  }
}

async function solveAll(page: Page, user: User): Promise<void> {
  for (const { id, question, goal } of lessons) {
    await page.getByRole("heading", { name: question }).waitFor();
    if (goal === null) continue;
    await solutions[id]!(user, page);
    const next = page.getByRole("link", { name: "Next:" });
    await waitUntil(user, () => next.isVisible());
    await user.opens(next);
  }
}

/** Reads the clipboard by pasting into a text area. */
async function pasted(page: Page): Promise<string> {
  await page.evaluate("document.body.appendChild(document.createElement('textarea')).focus()");
  await page.keyboard.press("Control+V");
  return await page.locator("textarea").last().inputValue();
}

describe("isLocalUrl", () => {
  it("distinguishes files and loopback hosts from remote hosts", () => {
    const own = ["127.0.0.1:9238", "127.1", "localhost", "a.localhost", "[::1]", "0.0.0.0"];
    const others = ["10.0.0.1:9238", "localhost.example.org", "127.0.0.1.example.org", "[fd00::1]"];
    const hosts = [...own, "[::ffff:127.0.1.1]", ...others];
    const isShared = (host: string) => !isLocalUrl(new URL(`http://${host}/learn`));
    assert.deepEqual(hosts.filter(isShared), others);
    assert.ok(isLocalUrl(new URL("file:///raft-learn.html")));
  });
});

describeInBrowser("learn", (test) => {
  const users = [
    { title: "with the mouse", user: mouse, isMoving: true },
    { title: "with only the keyboard and reduced motion", user: keyboard, isMoving: false },
  ];
  for (const { title, user, isMoving } of sliceOf(users, { oneIn: 2 })) {
    test(`every lesson on the learn page can be solved ${title}`, async (browser) => {
      const { page, close } = await openPage(browser, "learn", { isMoving });
      await solveAll(page, user(page));
      await close();
    });
  }

  test("the first lesson explains a rejected pre-vote, and its hint works", async (browser) => {
    const { page, close } = await openPage(browser, "learn");
    const user = mouse(page);
    await waitUntil(user, async () => await leaderOn(page) > 0);
    await user.waits();
    const leader = await leaderOn(page);
    const follower = leader === 1 ? 2 : 1;
    await user.does(leader, "Kill");
    await user.does(3, "Expire timer");
    const time = page.getByRole("slider");
    await time.fill(`${Number(await time.inputValue()) + 400}`);
    await page.getByText(`Node ${follower} rejects the pre-vote request of node 3: it recently`)
      .waitFor();
    await page.getByText("Hint").click();
    await screenshot(page, "rejected_pre_vote");
    await user.does(follower, "Kill");
    await user.does(follower, "Start");
    await user.does(3, "Expire timer");
    await user.waits();
    assert.equal(await leaderOn(page), 3);
    await close();
  });

  test("the lesson on members agrees with its drawing, also after a lost quorum", async (browser) => {
    const { page, close } = await openPage(browser, "learn", { fragment: "members" });
    const user = mouse(page);
    const spare = page.getByRole("button", { name: /^Node 4:/ });
    assert.match((await spare.textContent())!, /Running not a member/);
    await screenshot(page, "members");
    await user.does(2, "Kill");
    await user.waits();
    await user.does(2, "Start");
    await waitUntil(user, async () => await leaderOn(page) > 0);
    await user.waits();
    await solutions["members"]!(user, page);
    await waitUntil(user, () => page.getByRole("link", { name: "Next:" }).isVisible());
    assert.doesNotMatch(await page.locator(".task").innerText(), /the whole time/);
    await close();
  });

  test("Step forward does nothing if no node is running, and the page says why", async (browser) => {
    const { page, close } = await openPage(browser, "learn");
    for (const node of [1, 2, 3]) await mouse(page).does(node, "Kill");
    await page.locator(".state").getByText("No member is running").waitFor();
    await page.getByRole("button", { name: "Step forward" }).click();
    assert.equal(await page.getByRole("slider").inputValue(), "0");
    await close();
  });

  test("a candidate shows only the votes of its current election", async (browser) => {
    const { page, close } = await openPage(browser, "learn", { fragment: "minority" });
    const user = mouse(page);
    const marks = page.locator(".votes .given, .ballot");
    for (const node of [3, 4, 5]) await user.does(node, "Kill");
    await waitUntil(user, () => page.getByRole("button", { name: "Node 1: cand" }).isVisible());
    assert.equal(await marks.count(), 0);

    await page.goto(`${page.url().split("#")[0]}#elect`);
    await page.getByRole("heading", { name: "choose its leader" }).waitFor();
    await user.does(3, "Expire timer");
    await page.getByRole("slider").fill("500");
    await page.getByText("Node 3 requests votes in term 1").waitFor();
    assert.equal(await page.locator(".votes .given").count(), 3);
    assert.equal(await page.locator(".ballot").count(), 2);
    await close();
  });

  test("the lesson on partitions describes no partition after the network is healed", async (browser) => {
    const { page, close } = await openPage(browser, "learn", { fragment: "heal" });
    const user = mouse(page);
    await user.heals();
    await user.does(1, "Kill");
    await user.does(2, "Kill");
    await waitUntil(user, async () => await leaderOn(page) > 2);
    assert.doesNotMatch(await page.locator(".lesson").innerText(), /two sides|is partitioned/);
    await close();
  });

  test("a rejected pre-vote names either the term or the log", async (browser) => {
    const { page, close } = await openPage(browser, "learn", { fragment: "old-term" });
    const user = mouse(page);
    for (const node of [1, 2]) await user.does(node, "Kill");
    await user.waits();
    await user.does(5, "Start");
    await user.does(5, "Expire timer");
    await waitUntil(user, () => page.getByRole("link", { name: "Next:" }).isVisible());
    const events = await page.locator(".happenings").innerText();
    assert.match(events, /request of node 5: it is already in term 3/);
    assert.match(events, /request of node [34]: the log of node [34] is out of date/);
    assert.doesNotMatch(events, /the log (or the term )?of node 5/);
    await close();
  });

  test("the partition form starts empty in each lesson", async (browser) => {
    const { page, close } = await openPage(browser, "learn", { fragment: "minority" });
    const form = page.getByText("Partition the network");
    await form.click();
    await page.getByRole("checkbox", { name: "5" }).check();
    await page.goto(page.url().replace("minority", "elect"));
    await page.getByRole("heading", { name: "choose its leader" }).waitFor();
    assert.equal(await page.locator(".controls :checked").count(), 0);
    await form.click();
    await page.getByRole("checkbox", { name: "2" }).check();
    await page.getByRole("button", { name: "Partition" }).click();
    await page.getByRole("button", { name: "Copy link" }).click();
    await page.reload();
    await page.getByText("2 cannot reach 1 and 3").waitFor();
    await close();
  });

  test("the partition form does not heal the network if one side is empty", async (browser) => {
    const { page, close } = await openPage(browser, "learn", { fragment: "heal" });
    await page.getByText("Partition the network").click();
    for (const isSelected of [false, true]) {
      for (const box of await page.locator("[name=side]").all()) await box.setChecked(isSelected);
      await page.getByRole("button", { name: "Partition" }).click();
      assert.equal(await page.getByRole("button", { name: "Heal the network" }).isEnabled(), true);
    }
    await close();
  });

  test("Heal works for a node that is down, and space plays after a click", async (browser) => {
    const { page, close } = await openPage(browser, "learn", { fragment: "minority" });
    const user = mouse(page);
    const button = (name: string) => page.getByRole("button", { name, exact: true });
    await user.does(5, "Kill");
    await button("Isolate").click();
    assert.equal(await button("Heal the network").isEnabled(), true);
    await user.heals();
    await page.getByText("The network is healed").waitFor();

    await user.does(4, "Kill");
    await page.keyboard.press("Space");
    await button("Pause").waitFor();
    await page.getByRole("button", { name: /^Node 4:/ }).click();
    await page.keyboard.press("Space");
    await button("Play").waitFor();
    assert.equal(await page.getByText("Node 4 restarts").count(), 0);
    // A keyboard user still activates a button with space.
    await button("Start").press("Space");
    await page.getByText("Node 4 restarts").waitFor();
    await close();
  });

  test("the learn page sends only one command while a key is held down, and its logs can be scrolled by keyboard", async (browser) => {
    const { page, close } = await openPage(browser, "learn", { fragment: "minority" });
    await page.keyboard.down("c");
    await page.keyboard.down("c");
    await page.getByText('Node 1 appends "x=1"').waitFor();
    assert.equal(await page.getByText("Node 1 appends").count(), 1);
    // Send enough commands to make the logs wider than the page.
    for (let sent = 1; sent < 20; sent++) await page.keyboard.press("c");
    assert.equal(await page.locator(".line line").count(), 2);
    const time = page.getByRole("slider");
    await page.keyboard.press("ArrowRight");
    const before = await time.inputValue();
    await page.getByRole("group", { name: "Logs" }).press("ArrowLeft");
    assert.equal(await time.inputValue(), before);
    await close();
  });

  test("the lesson page keeps the node diagram at the same position when the status text above it grows", async (browser) => {
    const viewport = { width: 360, height: 640 };
    const { page, close } = await openPage(browser, "learn", { fragment: "minority", viewport });
    const ring = page.getByRole("group", { name: "Nodes" });
    const before = await ring.boundingBox();
    await page.keyboard.press("i");
    await page.locator(".state").getByText("The network is partitioned").waitFor();
    assert.deepEqual(await ring.boundingBox(), before);
    await close();
  });

  test("the lesson page passes the accessibility checks", async (browser) => {
    const { page, close } = await openPage(browser, "learn", { fragment: "minority" });
    await solutions["minority"]!(mouse(page), page);
    for (const summary of await page.locator("summary").all()) await summary.click();
    await assertAccessible(page);
    await close();
  });

  test("the lesson page creates a working share link when a static web server hosts it at any path", async (browser) => {
    const address = "http://raft.test/a%20b/c/raft.html?d=e";
    const contentType = "text/html; charset=iso-8859-1";
    const options = { address, contentType, fragment: "minority" };
    const { page, close } = await openPage(browser, "learn", options);
    assert.equal(await page.evaluate("navigator.clipboard"), undefined);
    assert.equal(await page.getByText("The Raft paper: §").count(), 1);
    await page.keyboard.press("c");
    await page.getByRole("button", { name: "Copy link" }).click();
    await page.getByText("Copied. The link opens the page at this moment.").waitFor();
    const link = await pasted(page);
    assert.ok(link.startsWith(`${address}#minority/`), link);
    await page.goto("about:blank");
    await page.goto(link);
    await page.getByText('Node 1 appends "x=1"').waitFor();

    await page.evaluate("document.execCommand = () => false");
    await page.getByRole("button", { name: "Copy link" }).click();
    await page.getByText("from the browser's address bar").waitFor();
    await close();
  });

  test("the learn page warns that a shared link with a loopback address works only on this machine", async (browser) => {
    const address = "http://127.0.0.1:29901/learn";
    const { page, close } = await openPage(browser, "learn", { address });
    await page.getByRole("button", { name: "Copy link" }).click();
    await page.getByText("The link works only on this machine").waitFor();
    await page.getByText("put the file that raft learn writes on any web server").waitFor();
    await page.getByRole("button", { name: "Copy: #elect/" }).click();
    await page.getByText("Copied", { exact: true }).waitFor();
    assert.equal(address + await pasted(page), page.url());
    await close();
  });

  test("the lesson page runs from a local file, and its copied link reopens the simulation at the same point in time", async (browser) => {
    const folder = await mkdtemp(join(tmpdir(), "learn-"));
    const path = join(folder, "learn.html");
    await writeFile(path, await textOfPage("learn"));
    const page = await browser.newPage();
    const problems: string[] = [];
    page.on("pageerror", (error) => problems.push(String(error)));
    page.on("console", (message) => problems.push(message.text()));
    await page.goto(pathToFileURL(path).href);
    await page.getByRole("button", { name: "Play" }).click();
    await page.getByText("requests votes in term 1").waitFor();
    await page.getByRole("button", { name: "Pause" }).click();
    await page.getByRole("button", { name: "Copy link" }).click();
    await page.getByText("To publish the page, put this file").waitFor();
    const [address, moment] = [page.url(), await page.getByRole("slider").inputValue()];
    assert.notEqual(moment, "0");

    await page.goto("about:blank");
    await page.goto(address);
    assert.equal(await page.getByRole("slider").inputValue(), moment);

    await page.goto(address.slice(0, -1));
    await page.getByRole("alert").filter({ hasText: "This link is incomplete" }).waitFor();

    // The page shows an alert if its replay differs from the run that produced the link.
    await page.goto(`${pathToFileURL(path).href}#free/${sharedText}`);
    await page.getByRole("heading", { name: "Can you break it?" }).waitFor();
    assert.equal(await page.getByRole("alert").count(), 0);
    await page.close();
    await rm(folder, { recursive: true });
    assert.deepEqual(problems, []);
  });
});
