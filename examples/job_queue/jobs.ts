/**
 * The command-line client of the job queue. It adds one job for each URL argument. Without
 * arguments, it prints the status of all jobs.
 *
 * Usage: npx tsx job_queue/jobs.ts https://example.com/
 *
 * Start the three workers first: see worker.ts.
 */
import process from "node:process";
import { parseArgs } from "node:util";
import { RaftClient, RaftError } from "raft";
import { queue } from "./queue.ts";

const { values: options, positionals: urls } = parseArgs({
  allowPositionals: true,
  options: {
    /** The addresses of one or more nodes. The client discovers the other nodes. */
    nodes: { type: "string", default: "127.0.0.1:7201,127.0.0.1:7202,127.0.0.1:7203" },
  },
});
/** Timeout for each request to the cluster. */
const timeoutMs = Number(process.env["TIMEOUT_MS"] ?? 5_000);
const client = new RaftClient({ endpoints: options.nodes.split(","), timeoutMs });
const jobs = queue.client(client);
try {
  for (const url of urls) console.log(`job ${await jobs.add(url)}: ${url}`);
  if (urls.length === 0) {
    const { waiting, taken, done } = await jobs.list();
    for (const { id, url, result } of done) console.log(`job ${id}: ${url} ${result}`);
    for (const { id, url } of taken) console.log(`job ${id}: ${url} is running`);
    for (const { id, url } of waiting) console.log(`job ${id}: ${url} is waiting`);
  }
} catch (error) {
  if (!(error instanceof RaftError)) throw error;
  // If `applied` is "no", it is safe to add the job again. If it is "unknown", the job may already
  // be in the queue.
  console.error(`${error.message} (applied: ${error.applied})`);
  process.exitCode = 1;
}
