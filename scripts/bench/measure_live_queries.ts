/**
 * Measures the lateness of timers on an idle cluster, and then the delay and the CPU use of live
 * queries under load. Each of the three nodes is a process that runs this file with `--node`.
 *
 * To measure Node, run it with `node`.
 */
import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { z } from "zod";
import { defineStateMachine, Raft, RaftClient } from "../../mod.ts";

const USAGE = `Usage: npx bun scripts/bench/measure_live_queries.ts [SECONDS]
Runs three nodes on the ports PORT + 1 to PORT + 3 (default PORT: 24310). Default: 20 seconds.`;

/** Each client subscribes to every result, so no two subscribers share a message. */
const CLIENTS = 10;
const RESULTS = 1_000;
const COMMANDS_PER_SECOND = 1_000;
const WARM_UP_SECONDS = 5;
const TIMERS = 100;

const port = Number(process.env["PORT"] ?? 24_310);
const peers = [1, 2, 3].map((id) => ({ id, address: `127.0.0.1:${port + id}` }));

const definition = defineStateMachine({ sentMs: new Map<number, number>(), firedMs: 0 })
  .command("set", z.tuple([z.int(), z.number()]), ({ sentMs }, entry) => void sentMs.set(...entry))
  .command("fire", (state) => state.firedMs = Date.now())
  .command("arm", z.int(), (_, at, { schedule }) => schedule.fire({ at }))
  .query("sentMs", z.int(), ({ sentMs }, id) => sentMs.get(id) ?? 0)
  .query("firedMs", ({ firedMs }) => firedMs);

type Client = ReturnType<typeof definition.client>;

function cpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000;
}

function summaryOf(delaysMs: readonly number[]): Record<string, number> {
  const sorted = [...delaysMs].sort((a, b) => a - b);
  const at = (share: number): number =>
    Number(sorted[Math.ceil(share * sorted.length) - 1]!.toFixed(1));
  return { count: sorted.length, "p50 (ms)": at(0.5), "p99 (ms)": at(0.99), "max (ms)": at(1) };
}

async function runNode(id: string, directory: string): Promise<void> {
  process.on("disconnect", () => process.exit());
  process.on("message", () => process.send!(cpuMs()));
  await Raft.start({
    nodeId: Number(id),
    dataPath: join(directory, id),
    formation: { kind: "peers", peers },
    stateMachine: definition,
  });
}

async function measureTimers(client: Client): Promise<void> {
  const [fired, seen]: [number[], number[]] = [[], []];
  const live = client.firedMs.subscribe();
  await live.next();
  for (let count = 0; count < TIMERS; count += 1) {
    const dueMs = Date.now() + 100 + count;
    await client.arm(dueMs);
    fired.push((await live.next()).value! - dueMs);
    seen.push(Date.now() - dueMs);
  }
  live.close();
  console.table({
    "due time to the timer's date": summaryOf(fired),
    "due time to a subscriber": summaryOf(seen),
  });
}

/** Keeps a fixed schedule, and counts delays from the scheduled times. Returns the delays. */
async function sendCommands(client: Client, seconds: number): Promise<number[]> {
  const startMs = performance.now();
  const delays: Promise<number>[] = [];
  for (let count = 0; count < seconds * COMMANDS_PER_SECOND; count += 1) {
    const dueMs = startMs + count * 1_000 / COMMANDS_PER_SECOND;
    while (performance.now() < dueMs) await sleep(1);
    delays.push(client.set([count % RESULTS, dueMs]).then(() => performance.now() - dueMs));
  }
  return await Promise.all(delays);
}

async function measureLoad(
  clients: Client[],
  nodes: ChildProcess[],
  seconds: number,
): Promise<void> {
  const allCpuMs = (): Promise<number[]> =>
    Promise.all([
      ...nodes.map(async (node) => node.send("cpu") && (await once(node, "message"))[0]),
      cpuMs(),
    ]);
  const all = clients.flatMap((client) =>
    Array.from({ length: RESULTS }, (_, id) => client.sentMs.subscribe(id))
  );
  await Promise.all(all.map((live) => live.next()));
  const delays: number[] = [];
  let startMs = Infinity;
  const loops = all.map(async (live) => {
    for await (const sentMs of live) if (sentMs >= startMs) delays.push(performance.now() - sentMs);
  });
  await sendCommands(clients[0]!, WARM_UP_SECONDS);
  const before = await allCpuMs();
  startMs = performance.now();
  const commands = await sendCommands(clients[0]!, seconds);
  const percents = (await allCpuMs()).map((ms, at) =>
    Math.round(100 * (ms - before[at]!) / (performance.now() - startMs))
  );
  // Include the results that are still in transit.
  await sleep(1_000);
  for (const live of all) live.close();
  await Promise.all(loops);
  console.table({
    "command to its response": summaryOf(commands),
    "command to a subscriber": summaryOf(delays),
  });
  console.log(
    `${all.length} subscribers skipped ${commands.length * CLIENTS - delays.length} results`,
  );
  console.log(`CPU in % of one core: clients ${percents.pop()}, nodes ${percents.join(", ")}`);
}

async function measure(seconds: number): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), "raft-live-"));
  const nodes = peers.map(({ id }) =>
    fork(fileURLToPath(import.meta.url), ["--node", `${id}`, directory])
  );
  const exits = nodes.map((node) => once(node, "exit"));
  const options = { endpoints: peers.map(({ address }) => address), timeoutMs: 60_000 };
  const clusters = Array.from({ length: CLIENTS }, () => new RaftClient(options));
  try {
    const clients = clusters.map((cluster) => definition.client(cluster));
    for (const endpoint of options.endpoints) await clients[0]!.firedMs({ endpoint });
    await measureTimers(clients[0]!);
    await measureLoad(clients, nodes, seconds);
  } finally {
    for (const cluster of clusters) cluster.close();
    for (const node of nodes) node.kill("SIGKILL");
    await Promise.all(exits);
    rmSync(directory, { recursive: true });
  }
}

const [first = "20", id, directory] = process.argv.slice(2);
if (first === "--node") await runNode(id!, directory!);
else if (Number(first) > 0) await measure(Number(first));
else {
  console.log(USAGE);
  if (first !== "--help") process.exitCode = 2;
}
