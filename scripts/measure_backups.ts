/**
 * Runs three nodes with scheduled backups under light load and repeatedly kills the leader. Then
 * checks that each period has one backup, and that each backup restores to a single revision.
 *
 * Usage: bun scripts/measure_backups.ts [--binary BIN] [--for 1h] [--every 1m] [--kill-every 5m]
 *          [--port 24300] [--keep-files]
 *
 * A writer sets eight keys to a counter in one transaction. In a restored backup, all keys must
 * have the same value and revision. These must match what the writer received, and be no older than
 * the last write acknowledged before the backup began. Every second kill happens during a backup.
 *
 * The nodes use --port and the next three ports on loopback. On failure, the script keeps its files
 * and exits with code 1.
 */
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, mkdirSync, mkdtempSync, openSync, readdirSync, rmSync, watch } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { detectRuntime, KeyValueClient, RaftClient } from "../mod.ts";
import { readDuration, readOptions, readWholeNumber } from "./command_line.ts";

const values = readOptions(import.meta.url, {
  binary: { type: "string", default: "dist/raft" },
  for: { type: "string", default: "1h" },
  every: { type: "string", default: "1m" },
  "kill-every": { type: "string", default: "5m" },
  port: { type: "string", default: "24300" },
  "keep-files": { type: "boolean", default: false },
});
const binary = resolve(values.binary);
const forMs = readDuration(values, "for");
const everyMs = readDuration(values, "every");
const killEveryMs = readDuration(values, "kill-every");
const port = readWholeNumber(values, "port");

const KEYS = Array.from({ length: 8 }, (_, at) => `equal/${at}`);
const IDS = [1, 2, 3];
const WRITE_PAUSE_MS = 200;
const TIMEOUT_MS = 60_000;

const folder = mkdtempSync(join(tmpdir(), "raft-backups-"));
const backupDir = join(folder, "backups");
const addressOf = (id: number): string => `127.0.0.1:${port + id - 1}`;
const runtime = await detectRuntime();

/** One backup in the output of `raft backup ls`. */
interface Listed {
  readonly file: string;
  readonly time: string;
  readonly verified: boolean;
}

/** Acknowledged writes, by counter value. */
const written = new Map<number, { readonly revision: number; readonly atMs: number }>();

function raft(...args: string[]): string {
  return execFileSync(binary, args, { encoding: "utf8", stdio: "pipe", maxBuffer: 2 ** 28 });
}

/** The node exits with this process, because its stdin closes. */
function startNode(name: string, flags: readonly string[]): ChildProcess {
  const log = openSync(join(folder, `${name}.log`), "a");
  const args = ["start", "--data", join(folder, name), "--stop-with-input", ...flags];
  const child = spawn(binary, args, { stdio: ["pipe", log, log] });
  closeSync(log);
  return child;
}

function startMember(id: number): ChildProcess {
  return startNode(String(id), [
    ...["--id", String(id), "--peers", IDS.map((one) => `${one}=${addressOf(one)}`).join(",")],
    ...["--heartbeat", "500ms", "--election-timeout", "3s"],
    ...["--backup", backupDir, "--backup-every", `${everyMs}ms`],
  ]);
}

async function kill(child: ChildProcess): Promise<void> {
  if (child.kill("SIGKILL")) await once(child, "exit");
}

/** Writes until `endMs`. Returns the number of failed writes and the highest latency in ms. */
async function write(store: KeyValueClient, endMs: number): Promise<[number, number]> {
  let [failedCount, slowestMs] = [0, 0];
  for (let count = written.size + 1; Date.now() < endMs; count += 1) {
    const startMs = Date.now();
    await writeCount(store, count).catch(() => failedCount += 1);
    slowestMs = Math.max(slowestMs, Date.now() - startMs);
    await sleep(WRITE_PAUSE_MS);
  }
  return [failedCount, slowestMs];
}

async function writeCount(store: KeyValueClient, count: number): Promise<void> {
  const then = KEYS.map((put) => ({ put, value: String(count) }));
  const { revision } = await store.transaction({ then });
  written.set(count, { revision, atMs: Date.now() });
}

/** Resolves when a file in the backup folder changes, or after one period. */
async function backupBegins(): Promise<void> {
  const watcher = watch(backupDir);
  await once(watcher, "change", { signal: AbortSignal.timeout(everyMs) }).catch(() => {});
  watcher.close();
}

/** Periodically kills and restarts the leader. Returns the number of kills. */
async function killLeaders(client: RaftClient, endMs: number): Promise<number> {
  let count = 0;
  for (let atMs = Date.now() + killEveryMs; atMs < endMs; atMs += killEveryMs) {
    await sleep(Math.max(0, atMs - Date.now()));
    const { id } = await client.leader();
    if (count % 2 === 0) await backupBegins();
    await kill(nodes.get(id)!);
    count += 1;
    console.log(`${new Date().toISOString()} killed node ${id}, which led`);
    await sleep(Math.min(5_000, killEveryMs / 5));
    nodes.set(id, startMember(id));
  }
  return count;
}

/** Restores a backup and checks its content. Returns an error message, or null. */
async function faultOf({ file, time }: Listed): Promise<string | null> {
  const data = join(folder, "restored");
  raft("snapshot", "restore", join(backupDir, file), "--data", data, "--id", "1");
  const node = startNode("restored", ["--id", "1", "--listen", addressOf(4)]);
  const client = new RaftClient(runtime, { endpoints: [addressOf(4)], timeoutMs: TIMEOUT_MS });
  try {
    const { items } = await new KeyValueClient(client).list("equal/");
    const states = items.map(({ value, revision }) =>
      `${new TextDecoder().decode(value)}@${revision}`
    );
    const [count = 0, revision] = states[0]?.split("@").map(Number) ?? [];
    const ackedBefore = [...written].findLast(([, { atMs }]) => atMs < Date.parse(time))?.[0] ?? 0;
    if (count < ackedBefore) {
      return `it has write ${count}, and ${ackedBefore} was acknowledged before`;
    }
    if (items.length === 0) return null;
    if (items.length !== KEYS.length || new Set(states).size > 1) return `it has ${states}`;
    const acked = written.get(count)?.revision ?? revision;
    return acked === revision ? null : `write ${count} has revision ${revision}, and had ${acked}`;
  } finally {
    client.close();
    await kill(node);
    rmSync(data, { recursive: true });
  }
}

/** Checks all backups, prints a summary and returns the errors. */
async function checkBackups(startMs: number, endMs: number): Promise<string[]> {
  const listed: Listed[] = JSON.parse(raft("backup", "ls", backupDir, "-o", "json")).backups;
  const backups = listed.filter(({ verified }) => verified);
  const periods = backups.map(({ time }) => Math.floor(Date.parse(time) / everyMs));
  const [first, end] = [Math.ceil(startMs / everyMs), Math.floor(endMs / everyMs)];
  const faults = end > first ? [] : ["no whole period has passed"];
  for (let period = first; period < end; period += 1) {
    const { length } = periods.filter((one) => one === period);
    if (length !== 1) {
      faults.push(`${length} backups from ${new Date(period * everyMs).toJSON()} on`);
    }
  }
  const whole = Math.max(0, end - first);
  console.log(
    `${whole - faults.length} of ${whole} whole periods have exactly one verified backup`,
  );
  const latestMs = Math.max(
    ...backups.map(({ time }) =>
      Date.parse(time) - startMs < everyMs ? 0 : Date.parse(time) % everyMs
    ),
  );
  const leftCount = readdirSync(backupDir).length - 2 * backups.length;
  console.log(`the latest began ${latestMs} ms into its period; ${leftCount} files are left over`);
  let goodCount = 0;
  for (const backup of backups) {
    const fault = await faultOf(backup).catch(String);
    if (fault === null) goodCount += 1;
    else faults.push(`${backup.file}: ${fault}`);
  }
  console.log(`${goodCount} of ${backups.length} backups restore to exactly one revision`);
  return faults;
}

mkdirSync(backupDir);
console.log(`the files are in ${folder}`);
const nodes = new Map(IDS.map((id) => [id, startMember(id)]));
const client = new RaftClient(runtime, { endpoints: IDS.map(addressOf), timeoutMs: TIMEOUT_MS });
const store = new KeyValueClient(client);
await writeCount(store, 1);
const startMs = Date.now();
const endMs = startMs + forMs;
const [[failedCount, slowestMs], killCount] = await Promise.all([
  write(store, endMs),
  killLeaders(client, endMs),
]);
client.close();
await Promise.all([...nodes.values()].map(kill));
console.log(
  `${killCount} leaders killed; ${written.size} writes acknowledged, ${failedCount} failed, ` +
    `the slowest in ${slowestMs} ms`,
);
const faults = await checkBackups(startMs, endMs);
for (const fault of faults) console.log(`WRONG: ${fault}`);
if (faults.length > 0 || failedCount > 0) process.exitCode = 1;
else if (!values["keep-files"]) rmSync(folder, { recursive: true });
