/**
 * A worker for a replicated queue of URLs to fetch. Each of the three workers embeds a node. If you
 * kill one worker, no job is lost: another worker takes over its job after the job's deadline.
 *
 * Usage: npx tsx job_queue/worker.ts --id 1
 *
 * In two more terminals, run it with `--id 2` and `--id 3`. Then add jobs with jobs.ts.
 */
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { Raft } from "raft";
import { queue } from "./queue.ts";

const POLL_MS = 200;

const { values: options } = parseArgs({
  options: {
    id: { type: "string", default: "1" },
    /** The addresses of all nodes, ordered by node id. */
    nodes: { type: "string", default: "127.0.0.1:7201,127.0.0.1:7202,127.0.0.1:7203" },
    data: { type: "string", default: "job-data" },
    /** The time that a worker has to finish a job before another worker may take it. */
    "job-ms": { type: "string", default: "10000" },
  },
});
const jobMs = Number(options["job-ms"]);
if (!(jobMs > 0)) {
  throw new Error(`Invalid --job-ms ${options["job-ms"]}: expected a number above 0`);
}
const peers = options.nodes.split(",").map((address, i) => ({ id: i + 1, address }));
const raft = await Raft.start({
  nodeId: Number(options.id),
  dataPath: `${options.data}/${options.id}`,
  formation: { kind: "peers", peers },
  logger: console,
  stateMachine: queue,
});
await raft.ready();
console.log("ready for jobs");
const jobs = queue.client(raft);

const stop = new AbortController();
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => stop.abort());
raft.stopped.then(() => stop.abort());

/** Takes one job and runs it. If this fails, the job returns to the queue after its deadline. */
async function work(): Promise<void> {
  const job = await jobs.take(jobMs);
  if (job === null) return;
  console.log(`job ${job.id}, try ${job.tries}: ${job.url}`);
  const response = await fetch(job.url, { signal: AbortSignal.timeout(jobMs) });
  await response.body?.cancel();
  await jobs.finish({ id: job.id, tries: job.tries, result: `HTTP ${response.status}` });
}

// A stale query reads this node's own copy of the queue, so an idle worker adds no log entries.
const local = { consistency: "stale", endpoint: raft.address, signal: stop.signal } as const;
while (!stop.signal.aborted) {
  if (await jobs.hasWork(local).catch(() => false)) {
    await work().catch((error) => console.error(String(error)));
  } else await sleep(POLL_MS);
}
await raft.stop();
const { error } = await raft.stopped;
if (error !== null) throw error;
