/**
 * Measures how much CPU the viewers of the live page cost three nodes, when idle and per put under
 * full load. Runs with and without viewers alternate. Viewers use the page's own polling code and
 * have full access.
 *
 * Usage: npm run build && bun scripts/measure_viewers.ts [--viewers 3] [--pairs 10]
 *        [--for SECONDS] [--rate OPS] [--spread]
 *
 * --rate fixes the puts per second, which keeps batch sizes equal and reduces noise. --spread
 * connects each viewer to a different node, so that viewers share no responses. --pairs 0 measures
 * only the idle cluster. A run takes 8 minutes. Runs dist/raft; see tests/e2e/kit/run_raft.ts to
 * use another binary.
 */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { followView } from "../src/tools/browser/live/follow_view.ts";
import { elapse } from "../tests/e2e/kit/eventually.ts";
import { findFreePorts } from "../tests/e2e/kit/free_ports.ts";
import { startRaft } from "../tests/e2e/kit/run_raft.ts";
import { TestCluster } from "../tests/e2e/kit/test_cluster.ts";
import { median } from "./bench/figures.ts";
import { describeMachine } from "./bench/machine.ts";
import { processorSeconds } from "./bench/processes.ts";
import { readOptionalNumber, readOptions, readPositive, readWholeNumber } from "./command_line.ts";

const values = readOptions(import.meta.url, {
  viewers: { type: "string", default: "3" },
  pairs: { type: "string", default: "10" },
  for: { type: "string", default: "8" },
  rate: { type: "string" },
  spread: { type: "boolean", default: false },
});
const viewerCount = readWholeNumber(values, "viewers");
const pairs = readWholeNumber(values, "pairs", 0);
const durationMs = 1_000 * readPositive(values, "for");
const rate = readOptionalNumber(values, "rate");

const TOKEN = "a-token-of-many-characters";
/** JIT warm-up. The viewers' code runs only a few times per second, so it needs longer. */
const WARM_UP_MS = 8_000;
const VIEWERS_WARM_UP_MS = 30_000;
/** After the last request, members are polled for 5 s and record their activity for 5 s more. */
const COOL_DOWN_MS = 11_000;
/** The first viewer has to wait for all members to respond. */
const STARTUP_MS = 1_000;
const IDLE_ROUNDS = 3;

class Viewers {
  readonly #pages: readonly string[];
  #end: AbortController | null = null;
  /** The number of responses received. */
  responses = 0;

  constructor(pages: readonly string[]) {
    this.#pages = pages;
  }

  /** Starts or stops the viewers, and waits until the cluster has adjusted. */
  async setActive(isWanted: boolean): Promise<void> {
    if (isWanted === (this.#end !== null)) return;
    this.#end?.abort();
    this.#end = isWanted ? new AbortController() : null;
    for (let viewer = 0; this.#end !== null && viewer < viewerCount; viewer += 1) {
      void followView({
        address: `${this.#pages[values.spread ? viewer % this.#pages.length : 0]}/live`,
        token: TOKEN,
        signal: this.#end.signal,
        untilVisible: () => Promise.resolve(),
        onView: ({ changes }) => {
          assert(changes !== null, "The token opens nothing");
          this.responses += 1;
        },
        onError: () => console.error("A viewer got no answer"),
      });
    }
    await elapse(isWanted ? STARTUP_MS : COOL_DOWN_MS);
  }
}

/** The work of all nodes in an interval. */
interface Work {
  readonly seconds: number;
  readonly processorMs: number;
  readonly puts: number;
}

const cluster = await TestCluster.create({ isPlain: true });
const tokenPath = join(cluster.folder, "token");
writeFileSync(tokenPath, TOKEN);
const ports = await findFreePorts(cluster.nodes.length);
const pages = ports.map((port) => `http://127.0.0.1:${port}`);
const viewers = new Viewers(pages);

/** Returns the cumulative counters. */
async function workUntilNow(): Promise<Work> {
  const { store } = client;
  const { revision } = await store.history({ consistency: "stale" });
  const used = cluster.nodes.map(({ process }) => processorSeconds(process.pid) ?? NaN);
  return {
    seconds: performance.now() / 1_000,
    processorMs: 1_000 * used.reduce((sum, seconds) => sum + seconds, 0),
    puts: revision,
  };
}

async function measure(isWatched: boolean): Promise<Work> {
  await viewers.setActive(isWatched);
  const before = await workUntilNow();
  await elapse(durationMs);
  const after = await workUntilNow();
  return {
    seconds: after.seconds - before.seconds,
    processorMs: after.processorMs - before.processorMs,
    puts: after.puts - before.puts,
  };
}

/** Measures with and without viewers. The order alternates between pairs. */
async function measurePair(
  number: number,
): Promise<{ readonly without: Work; readonly with: Work }> {
  const first = await measure(number % 2 === 1);
  const second = await measure(number % 2 === 0);
  return number % 2 === 1 ? { with: first, without: second } : { without: first, with: second };
}

const perSecond = ({ processorMs, seconds }: Work): number => processorMs / seconds;
const perPut = ({ processorMs, puts }: Work): number => 1_000 * processorMs / puts;
const percent = (part: number): string => `${part > 0 ? "+" : ""}${(100 * part).toFixed(1)} %`;

async function measureIdle(): Promise<void> {
  const costs: number[] = [];
  for (let round = 0; round < IDLE_ROUNDS; round += 1) {
    const { without, with: watched } = await measurePair(round);
    costs.push(perSecond(watched) - perSecond(without));
    console.log(
      `at rest: ${perSecond(without).toFixed(1)} ms of processor time a second,` +
        ` ${perSecond(watched).toFixed(1)} with viewers`,
    );
  }
  console.log(`median: ${viewerCount} viewers cost ${median(costs).toFixed(1)} ms a second\n`);
}

async function measureLoad(): Promise<void> {
  const pairMs = 2 * durationMs + STARTUP_MS + COOL_DOWN_MS;
  const load = startRaft([
    ...["bench", "put", "--endpoints", cluster.endpoints.join(",")],
    ...["--for", `${WARM_UP_MS + 2 * pairs * pairMs}ms`],
    ...(rate === undefined ? [] : ["--rate", String(rate), "--in-flight", String(rate)]),
  ], { environment: cluster.variables });
  await elapse(WARM_UP_MS);
  const more: number[] = [];
  const costs: number[] = [];
  const moreMs: number[] = [];
  for (let pair = 0; pair < pairs; pair += 1) {
    const { without, with: watched } = await measurePair(pair);
    assert(load.isRunning, "The load has ended early");
    more.push(perPut(watched) / perPut(without) - 1);
    costs.push(perPut(without));
    moreMs.push(perSecond(watched) - perSecond(without));
    console.log(
      `pair ${pair + 1}: ${perPut(without).toFixed(2)} µs a put at` +
        ` ${Math.round(without.puts / without.seconds)} a second, with viewers` +
        ` ${perPut(watched).toFixed(2)} at ${Math.round(watched.puts / watched.seconds)}:` +
        ` ${percent(more.at(-1)!)}`,
    );
  }
  await load.kill();
  console.log(
    `median: ${median(costs).toFixed(2)} µs a put, ${percent(median(more))} by viewers;` +
      ` ${median(moreMs).toFixed(1)} ms a second more`,
  );
}

console.log(JSON.stringify(describeMachine()));
const client = await cluster.client();
try {
  await Promise.all(cluster.nodes.map((node, position) => {
    return node.start(["--http", `127.0.0.1:${ports[position]}`, "--http-token", tokenPath]);
  }));
  await cluster.leader();
  await client.store.put("first", "");
  await viewers.setActive(true);
  await elapse(VIEWERS_WARM_UP_MS);
  await measureIdle();
  if (pairs > 0) await measureLoad();
  await viewers.setActive(false);
} finally {
  await cluster.dispose();
}
