/**
 * Measures the replicated SQLite example with a large database: restart time, longest pause and
 * peak memory. Exits with code 1 if a node needs 300 MiB or more. Needs Linux, and free space in
 * TMPDIR for six times the data.
 *
 * Usage: bun scripts/measure_sqlite.ts [--megabytes 1000]
 *
 * Each node is a child process that calls `Raft.start` with default settings. The script loads rows
 * of 1,000 bytes, takes a snapshot during updates, kills and restarts the node, and then lets an
 * empty second node catch up. A pause is the longest gap between two runs of a 5 ms timer.
 */
import { type ChildProcess, fork } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { loadavg, tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { decodeResponse, encodeRequest, type Statement } from "../examples/sqlite_state/request.ts";
import { RaftClient } from "../mod.ts";
import { readOptions, readPositive } from "./command_line.ts";

const values = readOptions(import.meta.url, { megabytes: { type: "string", default: "1000" } });
const rowCount = Math.ceil(readPositive(values, "megabytes") * 10) * 100;

const ROW_BYTES = 1_000;
const ROWS_PER_COMMAND = 100;
const WRITER_COUNT = 4;
const UPDATES_AFTER_SNAPSHOT = 10_000;
const MEMORY_MIB_MAX = 300;
const NO_TIMEOUT = { timeoutMs: Infinity };

const folder = mkdtempSync(join(tmpdir(), "raft-sqlite-"));
const children = new Set<ChildProcess>();

/** Starts a node, and resolves to its process after it has restored its own snapshot. */
async function start(
  id: number,
  options: object,
): Promise<{ child: ChildProcess; address: string }> {
  const script = fileURLToPath(new URL("bench/sqlite_node.ts", import.meta.url));
  const all = { nodeId: id, dataPath: join(folder, `${id}`), listen: "127.0.0.1:0", ...options };
  const child = fork(script, [JSON.stringify(all)]);
  children.add(child);
  child.once("exit", (code) => {
    if (children.delete(child)) throw new Error(`Node ${id} exited with code ${code}`);
  });
  const [address] = await once(child, "message");
  return { child, address };
}

async function kill(child: ChildProcess): Promise<void> {
  children.delete(child);
  child.kill("SIGKILL");
  await once(child, "exit");
}

async function ask(child: ChildProcess, message: "pause" | "snapshot"): Promise<number> {
  child.send(message);
  return (await once(child, "message"))[0];
}

/** Prints one row of the table. The peak memory covers the whole life of the process so far. */
async function report(phase: string, child: ChildProcess, startMs: number): Promise<void> {
  const seconds = (performance.now() - startMs) / 1000;
  const pauseMs = await ask(child, "pause");
  const status = readFileSync(`/proc/${child.pid}/status`, "utf8");
  const peakMib = Number(/VmHWM:\s*(\d+)/.exec(status)![1]) / 1024;
  if (peakMib >= MEMORY_MIB_MAX) process.exitCode = 1;
  console.log(
    `| ${phase} | ${seconds.toFixed(1)} s | ${pauseMs.toFixed(0)} ms | ${peakMib.toFixed(0)} MiB ` +
      `| ${loadavg()[0]!.toFixed(1)} |`,
  );
}

async function write(client: RaftClient, ...statements: Statement[]): Promise<void> {
  const { result } = await client.propose(encodeRequest(...statements), NO_TIMEOUT);
  const response = decodeResponse(result);
  if ("error" in response) throw new Error(response.error);
}

/** Sends the statements from `next` on several concurrent writers, until `next` returns null. */
async function writeAll(client: RaftClient, next: () => Statement | null): Promise<void> {
  await Promise.all(Array.from({ length: WRITER_COUNT }, async () => {
    for (let statement; (statement = next()) !== null;) await write(client, statement);
  }));
}

/** Returns true if the node has all rows, and the last update. */
async function isComplete(client: RaftClient): Promise<boolean> {
  const query = encodeRequest([
    "SELECT (SELECT max(id) FROM rows) AS last FROM done",
  ]);
  const { result } = await client.query(query, NO_TIMEOUT);
  const response = decodeResponse(result);
  return JSON.stringify(response) === JSON.stringify({ results: [{ rows: [{ last: rowCount }] }] });
}

const body = (): string => randomBytes(ROW_BYTES / 2).toString("hex");
const update = (): Statement => [
  "UPDATE rows SET body = ? WHERE id = ?",
  body(),
  1 + Math.floor(Math.random() * rowCount),
];

const clients: RaftClient[] = [];
function connect(address: string): RaftClient {
  clients.push(new RaftClient({ endpoints: [address] }));
  return clients.at(-1)!;
}

try {
  console.log(
    "| Phase | Duration | Longest pause | Peak memory | Load |\n| --- | --- | --- | --- | --- |",
  );
  const bootstrap = { formation: { kind: "bootstrap" } };
  const { child: first, address } = await start(1, bootstrap);
  const client = connect(address);
  await write(client, ["CREATE TABLE rows (id INTEGER PRIMARY KEY, body TEXT)"]);

  let startMs = performance.now();
  let commandsLeft = rowCount / ROWS_PER_COMMAND;
  const insert = `INSERT INTO rows (body) VALUES ${Array(ROWS_PER_COMMAND).fill("(?)").join()}`;
  await writeAll(
    client,
    () => commandsLeft-- > 0 ? [insert, ...Array.from({ length: ROWS_PER_COMMAND }, body)] : null,
  );
  await report("Load the rows", first, startMs);

  startMs = performance.now();
  let isTaking = true;
  await Promise.all([
    ask(first, "snapshot").then(() => isTaking = false),
    writeAll(client, () => isTaking ? update() : null),
  ]);
  // The first write after the snapshot runs the checkpoint that was postponed.
  await write(client, update());
  await report("Take a snapshot during updates", first, startMs);

  let updatesLeft = UPDATES_AFTER_SNAPSHOT;
  await writeAll(client, () => updatesLeft-- > 0 ? update() : null);
  await write(client, ["CREATE TABLE done AS SELECT 1"]);
  client.close();
  await kill(first);

  startMs = performance.now();
  const { child: restarted } = await start(1, { ...bootstrap, listen: address });
  if (!await isComplete(connect(address))) throw new Error("Rows were lost");
  await report("Restart after `kill -9`, until the first read", restarted, startMs);

  startMs = performance.now();
  const joining = { formation: { kind: "join", endpoints: [address], learner: true } };
  const { child: second } = await start(2, joining);
  await once(second, "message");
  await report("An empty node catches up", second, startMs);
  await report("The leader sends that snapshot", restarted, startMs);

  const files = join(folder, "2", "machine_state");
  const bytes = readdirSync(files).reduce((sum, name) => sum + statSync(join(files, name)).size, 0);
  console.log(`\n${rowCount} rows, ${(bytes / 1e6).toFixed(0)} MB of database files`);
} finally {
  for (const client of clients) client.close();
  await Promise.all([...children].map(kill));
  rmSync(folder, { recursive: true });
}
