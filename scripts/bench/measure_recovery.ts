/**
 * Measures the backups and the disaster recovery of a SQL database, plain and encrypted.
 *
 * Usage: bun scripts/bench/measure_recovery.ts [--binary dist/raft] [--older BINARY] [--data 1024]
 *   [--rounds 2] [--rate 20]
 *
 * The database has --data MiB, with the rows of measure_sql.ts --data. In each round, each binary
 * restores the same two backups, starts one node, and adds two servers. A leader then takes one
 * scheduled backup of each kind, while a client inserts up to --rate rows per second. The leader's
 * CPU time includes those inserts. The last tables have the medians, and age and pg_basebackup on
 * the same amount of data.
 *
 * The exit code is 1 if --binary has an unplanned election or a failed write. The script needs
 * sqlite3, age, PostgreSQL, and 12 times --data of free space in TMPDIR.
 */
import { mkdirSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { join, resolve } from "node:path";
import process from "node:process";
import { readOptions, readWholeNumber } from "../command_line.ts";
import { type Figures, mediansOf } from "./figures.ts";
import { LoadProcess } from "./load_process.ts";
import { describeMachine } from "./machine.ts";
import { printRow } from "./print_row.ts";
import { useScratchFolder } from "./scratch_folder.ts";
import type { ApplicationOrder } from "./sql/life/application_main.ts";
import { measureBaseBackup } from "./sql/life/base_backup.ts";
import { creationOf, ROWS_PER_MIB } from "./sql/life/documents.ts";
import { Meter, printHeader } from "./sql/life/meter.ts";
import { type BackupKind, Recovery } from "./sql/life/recovery.ts";
import { Servers } from "./sql/life/servers.ts";

const values = readOptions(import.meta.url, {
  "binary": { type: "string", default: "dist/raft" },
  "older": { type: "string" },
  "data": { type: "string", default: "1024" },
  "rounds": { type: "string", default: "2" },
  "rate": { type: "string", default: "20" },
});
const mebibytes = readWholeNumber(values, "data");
const rounds = readWholeNumber(values, "rounds");
const perSecond = readWholeNumber(values, "rate");
const root = useScratchFolder();
const keyFile = join(root, "key");
const plain: BackupKind = { name: "plain", source: join(root, "plain"), keyFlags: [] };
const encrypted: BackupKind = {
  name: "encrypted",
  source: join(root, "encrypted"),
  keyFlags: ["--backup-key", keyFile],
};

/** Stops the servers and deletes the folder afterwards. */
async function withServers<Result>(
  binary: string,
  work: (servers: Servers, folder: string) => Promise<Result>,
): Promise<Result> {
  const folder = mkdtempSync(join(root, "servers"));
  const servers = new Servers(resolve(binary), folder);
  try {
    return await work(servers, folder);
  } catch (error) {
    servers.showLogs();
    throw error;
  } finally {
    await servers.destroy(servers.running);
    rmSync(folder, { recursive: true });
  }
}

async function createBackups(servers: Servers, folder: string): Promise<void> {
  const file = join(folder, "plain.db");
  await servers.run("sqlite3", "-bail", file, ...creationOf(mebibytes * ROWS_PER_MIB));
  await servers.raft("backup", "keygen", keyFile);
  servers.start(await servers.create(), ["--bootstrap"]);
  await servers.client.leader();
  await servers.raft("sql", "import", file);
  for (const { source, keyFlags } of [plain, encrypted]) {
    mkdirSync(source);
    await servers.raft("backup", "run", source, ...keyFlags);
  }
}

async function measureRound(binary: string): Promise<Figures> {
  console.log(binary);
  const main = new URL("sql/life/application_main.ts", import.meta.url);
  const application = await LoadProcess.start<ApplicationOrder>(main);
  return await withServers(binary, async (servers, folder) => {
    const meter = new Meter(servers, application);
    const figures = await new Recovery(servers, meter, { folder, perSecond }).run(plain, encrypted);
    for (const problem of meter.problems) console.error(problem);
    if (binary === values.binary && meter.problems.length > 0) process.exitCode = 1;
    return figures;
  }).finally(() => application.stop());
}

async function measureAge(servers: Servers, folder: string): Promise<void> {
  for (const [flag, { source }] of [["-e", plain], ["-d", encrypted]] as const) {
    const input = join(source, readdirSync(source).find((name) => name.endsWith(".snapshot"))!);
    const output = join(folder, `age${flag}`);
    servers.usage.reset();
    const startMs = performance.now();
    await servers.run("age", flag, "-i", keyFile, "-o", output, input);
    await servers.run("sync", output);
    const seconds = (performance.now() - startMs) / 1_000;
    printRow(`age ${flag} and sync`, seconds, servers.usage.sample().commandSeconds);
  }
}

console.log(JSON.stringify(describeMachine()));
await withServers(values.binary, createBackups);
printHeader();
const ownRounds: Figures[] = [];
const olderRounds: Figures[] = [];
for (let round = 0; round < rounds; round += 1) {
  ownRounds.push(await measureRound(values.binary));
  if (values.older !== undefined) olderRounds.push(await measureRound(values.older));
}
const older = values.older === undefined ? null : mediansOf(olderRounds);
console.log();
printRow("medians", "raft", ...older ? ["older", "ratio"] : []);
for (const [name, own] of Object.entries(mediansOf(ownRounds))) {
  printRow(name, own, ...older ? [older[name]!, (own / older[name]!).toFixed(2)] : []);
}
console.log();
printRow("other tools", "s", "CPU s");
await withServers(values.binary, measureAge);
await measureBaseBackup(root, mebibytes);
