/**
 * Repeatedly kills the leader of three nodes and times each stage until the live page shows the new
 * leader in chromium. Rebuild first if the pages have changed.
 *
 * Usage: npm run build && bun scripts/measure_succession.ts [--kills N]
 *
 * The columns are milliseconds from the kill until a follower notices it, a leader is elected, the
 * page receives that, and the page shows it. Typical values on two idle cores are 5, 35, 70 and 75.
 * On a busy machine, run as root with `chrt -r 5 bun …` to avoid scheduling delays. Runs dist/raft;
 * see tests/e2e/kit/run_raft.ts to use another binary.
 */
import type { Page } from "playwright-core";
import type { RaftClient } from "../mod.ts";
import { openClusterPages } from "../src/server/pages/cluster_pages.ts";
import { detectRuntime } from "../src/base/runtime/detect.ts";
import { launchBrowser, openLink } from "../tests/tools/browser/kit/browser.ts";
import { elapse } from "../tests/e2e/kit/eventually.ts";
import { TestCluster } from "../tests/e2e/kit/test_cluster.ts";
import type { TestNode } from "../tests/e2e/kit/test_node.ts";
import { readOptions, readWholeNumber } from "./command_line.ts";

/** How long to wait before each kill. */
const SETTLED_MS = 2_000;

const stages = ["noticed", "elected", "told", "shown"] as const;
type Stage = typeof stages[number];
type Times = Readonly<Record<Stage, number>>;

/** Browser code that records when a response first names a new leader, and when that is drawn. */
const nextLeader = (former: number): string =>
  `new Promise((resolve) => {
  let told = null;
  const ask = window.fetch;
  window.fetch = async (...given) => {
    const answer = await ask(...given);
    const { members = [] } = await answer.clone().json();
    const leads = ({ id, status }) => id !== ${former} && status?.role === "leader";
    if (members.some(leads)) told ??= Date.now();
    return answer;
  };
  const observer = new MutationObserver(() => {
    const headline = document.querySelector("h1").textContent;
    const [, id] = /node.(\\d+) is the leader/i.exec(headline) ?? [];
    if (id === undefined || id === "${former}") return;
    observer.disconnect();
    window.fetch = ask;
    resolve({ told, shown: Date.now() });
  });
  observer.observe(document.body, { subtree: true, childList: true, characterData: true });
})`;

/** The wall-clock time of the first matching event on these nodes since `sinceMs`. */
async function firstEvent(
  client: RaftClient,
  { nodes, sinceMs, pattern }: {
    readonly nodes: readonly TestNode[];
    readonly sinceMs: number;
    readonly pattern: RegExp;
  },
): Promise<number> {
  const told = await Promise.all(nodes.map(async ({ address }) => {
    const { events } = await client.events({ endpoint: address });
    const nowMs = Date.now();
    return events.filter(({ message }) => pattern.test(message))
      .map(({ ageMs }) => nowMs - ageMs).filter((atMs) => atMs >= sinceMs);
  }));
  return Math.min(...told.flat());
}

async function killLeader(cluster: TestCluster, client: RaftClient, page: Page): Promise<Times> {
  const leader = await cluster.leader();
  await page.getByRole("heading", { level: 1, name: /Healthy: node/ }).waitFor();
  const next = page.evaluate<Pick<Times, "told" | "shown">>(nextLeader(leader.id));
  // A restarted node refuses to vote at first, because a previous leader may still hold a lease.
  await elapse(SETTLED_MS);
  const killedMs = Date.now();
  leader.signal("SIGKILL");
  const seen = await next;
  const first = (pattern: RegExp) =>
    firstEvent(client, { nodes: cluster.others(leader), sinceMs: killedMs - 1, pattern });
  const noticed = await first(/^Lost the connection/);
  const elected = await first(/^Became leader/);
  await leader.kill();
  await leader.start();
  const times = { noticed, elected, ...seen };
  return Object.fromEntries(
    stages.map((stage) => [stage, Math.max(0, times[stage] - killedMs)]),
  ) as unknown as Times;
}

const values = readOptions(import.meta.url, { kills: { type: "string", default: "10" } });
const kills = readWholeNumber(values, "kills");
const cluster = await TestCluster.create({ isPlain: true });
const browser = await launchBrowser();
try {
  await cluster.start();
  const { raft: client } = await cluster.client();
  const pages = await openClusterPages(await detectRuntime(), { client, listen: "127.0.0.1:0" });
  const { page } = await openLink(browser, pages.link);
  const all: Times[] = [];
  const printRow = (name: string, times: Times): void =>
    console.log([name.padEnd(8), ...stages.map((s) => `${times[s]}`.padStart(8))].join(""));
  console.log([" ".repeat(8), ...stages.map((stage) => stage.padStart(8))].join(""));
  for (let kill = 1; kill <= kills; kill += 1) {
    all.push(await killLeader(cluster, client, page));
    printRow(String(kill), all.at(-1)!);
  }
  const medianOf = (stage: Stage): number =>
    all.map((times) => times[stage]).sort((a, b) => a - b)[Math.floor(all.length / 2)]!;
  printRow("median", Object.fromEntries(stages.map((s) => [s, medianOf(s)])) as unknown as Times);
  await pages.close();
} finally {
  await browser.close();
  await cluster.dispose();
}
