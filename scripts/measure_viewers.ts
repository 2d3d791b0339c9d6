/**
 * Measures what those who look at the live page cost a cluster: processor time of three nodes, at
 * rest and for each put under full load, with viewers and without, in turn. A viewer asks as the
 * page does, by the same code, and sees everything.
 *
 * Usage: npm run build && bun scripts/measure_viewers.ts [--viewers 3] [--pairs 10]
 *        [--for SECONDS] [--rate OPS] [--spread]
 *
 * With --rate the load is so many puts a second instead of as many as there can be: processor time
 * a put varies less then, for both have their puts in batches of the same size. With --spread each
 * viewer looks through a node of its own, which shares no answers with the others. It takes 8
 * minutes; --pairs 0 measures a cluster at rest alone. The program is dist/raft; see
 * tests/e2e/kit/run_raft.ts for another one.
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
/** The program is compiled by its use, and what is asked for a few times a second takes longer. */
const WARM_UP_MS = 8_000;
const VIEWERS_WARM_UP_MS = 30_000;
/** After the last question the members are asked for 5 s, and note what they do for 5 s more. */
const FORGOTTEN_MS = 11_000;
/** Who looks first waits for all members. */
const BEGUN_MS = 1_000;
const REST_ROUNDS = 3;

/** Those who look, while there are some. */
class Viewers {
  readonly #pages: readonly string[];
  #end: AbortController | null = null;
  /** How many answers they had. */
  answers = 0;

  constructor(pages: readonly string[]) {
    this.#pages = pages;
  }

  /** Has them look, or leave; resolves once the cluster does what belongs to it. */
  async look(isWanted: boolean): Promise<void> {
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
          this.answers += 1;
        },
        onError: () => console.error("A viewer got no answer"),
      });
    }
    await elapse(isWanted ? BEGUN_MS : FORGOTTEN_MS);
  }
}

/** What the nodes did in a while. */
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

/** What the nodes have done until now. */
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

/** What they do with viewers or without. */
async function measure(isWatched: boolean): Promise<Work> {
  await viewers.look(isWatched);
  const before = await workUntilNow();
  await elapse(durationMs);
  const after = await workUntilNow();
  return {
    seconds: after.seconds - before.seconds,
    processorMs: after.processorMs - before.processorMs,
    puts: after.puts - before.puts,
  };
}

/** Both, in turn; every other time those with viewers come first. */
async function measurePair(
  number: number,
): Promise<{ readonly without: Work; readonly with: Work }> {
  const first = await measure(number % 2 === 1);
  const second = await measure(number % 2 === 0);
  return number % 2 === 1 ? { with: first, without: second } : { without: first, with: second };
}

const aSecond = ({ processorMs, seconds }: Work): number => processorMs / seconds;
const aPut = ({ processorMs, puts }: Work): number => 1_000 * processorMs / puts;
const percent = (part: number): string => `${part > 0 ? "+" : ""}${(100 * part).toFixed(1)} %`;

async function measureRest(): Promise<void> {
  const costs: number[] = [];
  for (let round = 0; round < REST_ROUNDS; round += 1) {
    const { without, with: watched } = await measurePair(round);
    costs.push(aSecond(watched) - aSecond(without));
    console.log(
      `at rest: ${aSecond(without).toFixed(1)} ms of processor time a second,` +
        ` ${aSecond(watched).toFixed(1)} with viewers`,
    );
  }
  console.log(`median: ${viewerCount} viewers cost ${median(costs).toFixed(1)} ms a second\n`);
}

async function measureLoad(): Promise<void> {
  const pairMs = 2 * durationMs + BEGUN_MS + FORGOTTEN_MS;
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
    more.push(aPut(watched) / aPut(without) - 1);
    costs.push(aPut(without));
    moreMs.push(aSecond(watched) - aSecond(without));
    console.log(
      `pair ${pair + 1}: ${aPut(without).toFixed(2)} µs a put at` +
        ` ${Math.round(without.puts / without.seconds)} a second, with viewers` +
        ` ${aPut(watched).toFixed(2)} at ${Math.round(watched.puts / watched.seconds)}:` +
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
  await viewers.look(true);
  await elapse(VIEWERS_WARM_UP_MS);
  await measureRest();
  if (pairs > 0) await measureLoad();
  await viewers.look(false);
} finally {
  await cluster.dispose();
}
