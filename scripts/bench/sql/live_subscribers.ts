/**
 * Measures a fixed rate of writes and reads, first without and then with live queries. Each
 * subscriber has an own query (task_tracker.ts). One node serves all subscribers and the reads. The
 * subscribers run in another process, so that their work does not delay the measured requests.
 *
 * @module
 */
import { loadavg } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { HranaStream, type SqlCluster } from "../../../tests/e2e/kit/sql_cluster.ts";
import type { TestNode } from "../../../tests/e2e/kit/test_node.ts";
import { LoadProcess } from "../load_process.ts";
import {
  childProcessorSeconds,
  childrenOf,
  memoryMebibytes,
  processorSeconds,
} from "../processes.ts";
import type { Expectation, SubscribersOptions } from "./subscribers_main.ts";
import { TaskTracker, type TrackerOptions } from "./task_tracker.ts";
import type { Schedule } from "./warm_rounds.ts";

const READS_PER_SECOND = 50;
/** Processes that use less of a core are idle. */
const IDLE_SHARE = 0.025;
const SUBSCRIBERS_MAIN = new URL("subscribers_main.ts", import.meta.url);
const LEGEND = `Times are the median / the 95th percentile, in ms.
delay: from the acknowledgement of a write to each result that shows it, with the number of results
last: from the last acknowledgement to the last result
CPU: % of one core, for the serving node + its SQLite processes
MiB: the resident memory of the same processes, at the end of the load`;

interface LiveLoad extends Schedule, TrackerOptions {
  readonly writesPerSecond: number;
  readonly isAtLeader: boolean;
}

interface Commit {
  readonly time: number;
  readonly users: readonly number[];
  readonly acknowledgedMs: number;
}

/** Both processes can compare these times. */
const nowMs = (): number => performance.timeOrigin + performance.now();

function percentiles(durationsMs: readonly number[]): string {
  const sorted = durationsMs.toSorted((a, b) => a - b);
  return [0.5, 0.95].map((share) => sorted[Math.floor(share * sorted.length)]?.toFixed(1) ?? "-")
    .join(" / ");
}

/** Keeps a fixed schedule, and returns the latencies from the scheduled times. */
async function sendAtRate(
  perSecond: number,
  seconds: number,
  send: () => Promise<unknown>,
): Promise<number[]> {
  const startMs = performance.now();
  const latencies: Promise<number>[] = [];
  for (let count = 0; count < seconds * perSecond; count += 1) {
    const dueMs = startMs + count * 1_000 / perSecond;
    while (performance.now() < dueMs) await sleep(Math.ceil(dueMs - performance.now()));
    latencies.push(send().then(() => performance.now() - dueMs));
  }
  return await Promise.all(latencies);
}

/** A write whose result was skipped counts until the next result, or as Infinity. */
async function measureDelays(
  subscribers: LoadProcess<Expectation[]>,
  commits: Commit[],
): Promise<object> {
  const due = commits.flatMap((commit) => commit.users.map((user) => ({ user, ...commit })));
  const expected = due.map(({ user, time }): Expectation => [user, time]);
  const response = await subscribers.request<(number | null)[]>(expected);
  const arrivals = response.map((ms) => ms ?? Infinity);
  const delaysMs = due.map(({ acknowledgedMs }, at) => arrivals[at]! - acknowledgedMs);
  const lastMs = arrivals.reduce((a, b) => Math.max(a, b), 0) - commits.at(-1)!.acknowledgedMs;
  return { delay: `${percentiles(delaysMs)} (${due.length})`, last: Math.round(lastMs) };
}

async function untilSqliteIsIdle({ process: { pid } }: TestNode): Promise<void> {
  for (;;) {
    const before = childProcessorSeconds(pid);
    await sleep(1_000);
    if (childProcessorSeconds(pid) - before <= IDLE_SHARE) return;
  }
}

class Writer {
  readonly cluster: SqlCluster;
  readonly tracker: TaskTracker;
  readonly nodes: { readonly leader: TestNode; readonly server: TestNode };
  #lastTime = 0;

  constructor(
    cluster: SqlCluster,
    tracker: TaskTracker,
    nodes: { readonly leader: TestNode; readonly server: TestNode },
  ) {
    this.cluster = cluster;
    this.tracker = tracker;
    this.nodes = nodes;
  }

  async send(perSecond: number, seconds: number): Promise<{ figures: object; commits: Commit[] }> {
    const { cluster, tracker, nodes: { leader, server } } = this;
    const { pid } = server.process;
    const execute = (node: TestNode, sql: string): Promise<unknown> =>
      new HranaStream(() => cluster.urlOf(node)).execute(sql, { closes: true });
    const cpuSeconds = (): number[] => [processorSeconds(pid)!, childProcessorSeconds(pid)];
    const [before, startMs] = [cpuSeconds(), nowMs()];
    const commits: Commit[] = [];
    const [writes, reads] = await Promise.all([
      sendAtRate(perSecond, seconds, async () => {
        const time = this.#lastTime = Math.max(this.#lastTime + 1, Date.now());
        const { sql, users } = tracker.nextWrite(time);
        await execute(leader, sql);
        commits.push({ time, users, acknowledgedMs: nowMs() });
      }),
      sendAtRate(READS_PER_SECOND, seconds, () => execute(server, tracker.nextRead())),
    ]);
    if (await cluster.leader() !== leader) throw new Error("The leader has changed");
    const elapsedSeconds = (nowMs() - startMs) / 1_000;
    const percents = cpuSeconds().map((used, at) => 100 * (used - before[at]!) / elapsedSeconds);
    const childrenMebibytes = childrenOf(pid).map((child) => memoryMebibytes(child).now || 0);
    const figures = {
      "writes/s": Math.round(writes.length / elapsedSeconds),
      "write": percentiles(writes),
      "read": percentiles(reads),
      "CPU": percents.map(Math.round).join(" + "),
      "MiB": `${memoryMebibytes(pid).now} + ${childrenMebibytes.reduce((a, b) => a + b, 0)}`,
    };
    return { figures, commits };
  }
}

export async function measureSubscribers(cluster: SqlCluster, load: LiveLoad): Promise<void> {
  const { writesPerSecond, warmUpSeconds, seconds } = load;
  console.log(`Load average before the run: ${loadavg()[0]!.toFixed(2)}`);
  const tracker = new TaskTracker(load);
  for (const sql of tracker.setUp()) await cluster.execute(sql);
  const leader = await cluster.leader();
  const server = load.isAtLeader ? leader : await cluster.follower();
  const writer = new Writer(cluster, tracker, { leader, server });
  await writer.send(writesPerSecond, warmUpSeconds);
  const rows = [{ subscribers: 0, ...(await writer.send(writesPerSecond, seconds)).figures }];

  const options: SubscribersOptions = { ...load, endpoint: cluster.base.endpoints[server.id - 1]! };
  const startMs = nowMs();
  const subscribers = await LoadProcess.start<Expectation[]>(SUBSCRIBERS_MAIN, options);
  try {
    console.log(`All first results arrived within ${Math.round(nowMs() - startMs)} ms.`);
    await untilSqliteIsIdle(server);
    console.log(`The node has traced all queries after ${Math.round(nowMs() - startMs)} ms.`);
    await measureDelays(subscribers, (await writer.send(writesPerSecond, warmUpSeconds)).commits);
    for (let round = 0; round < load.rounds; round += 1) {
      const { figures, commits } = await writer.send(writesPerSecond, seconds);
      const delays = await measureDelays(subscribers, commits);
      rows.push({ subscribers: load.subscribers, ...figures, ...delays });
    }
  } finally {
    await subscribers.stop();
  }
  console.table(rows);
  console.log(LEGEND);
}
