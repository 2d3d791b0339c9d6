/**
 * Runs a bank on three real nodes with the SQL store, and injects faults: kills of nodes and of
 * their child processes, pauses, partitions, full disks and disconnects of clients.
 *
 * Usage: bun scripts/cluster/sql_bank.ts [--for 20m] [--binary dist/raft] [--writers 6] [--pause 5ms]
 *                                [--older BINARY]
 *
 * With --older, the cluster starts with that binary, and is upgraded node by node before the faults
 * begin. In each mixed cluster, every node becomes the leader once and is killed.
 *
 * Lock holders and watchers run beside the bank during the faults. No two holders may overlap, and
 * no watcher may miss a change.
 *
 * The report lists the commits with an unknown outcome by cause and by the latest fault. For a
 * comparison, give --binary the previous release.
 *
 * Each client waits for --pause between its transactions. Exits with code 0 if all checks pass.
 * Prints the folder with the logs and the exported databases. Needs sqlite3, and root to mount a
 * small disk for each node.
 */
import { execFileSync, spawnSync } from "node:child_process";
import { randomInt, randomUUID } from "node:crypto";
import { readFileSync, rmSync, statfsSync } from "node:fs";
import { resolve } from "node:path";
import process from "node:process";
import { elapse, eventually } from "../../tests/e2e/kit/eventually.ts";
import { assertExit, runRaft } from "../../tests/e2e/kit/run_raft.ts";
import { SmallDisk } from "../../tests/e2e/kit/small_disk.ts";
import { HranaError, HranaStream, SqlCluster } from "../../tests/e2e/kit/sql_cluster.ts";
import { assertStopped, type TestNode } from "../../tests/e2e/kit/test_node.ts";
import { exitOnSignal } from "../bench/exit_on_signal.ts";
import { childrenOf } from "../bench/processes.ts";
import { readDuration, readOptions, readWholeNumber } from "../command_line.ts";
import { BankLocks } from "./bank_locks.ts";

const ACCOUNTS = 100;
const BALANCE = 1000;
/** The next fault must hit a cluster that is busy again. */
const COMMITS_BETWEEN_FAULTS = 50;
const RECOVERY_MS = 60_000;
/** The errors that a fault may cause, and after which the transaction must be absent. */
const RETRY_IS_SAFE = ["STREAM_EXPIRED", "UNAVAILABLE", "QUEUE_TIMEOUT", "SQLITE_FULL"];
const UNKNOWN = ["OUTCOME_UNKNOWN", "connection lost"];
/** Only the message of `OUTCOME_UNKNOWN` has its cause. The first match applies. */
const UNKNOWN_CAUSES = [
  ["no leader reported its outcome", "no leader answered the question"],
  ["has no record of that time", "the leader lacks the receipts"],
  ["before it had finished", "the receipt is empty"],
  ["too large to store", "the reply was too large"],
  // Before format 13, no node has a ticket.
  ["leader's response was lost", "the reply was lost, without a ticket"],
  ["were being replicated", "replication was interrupted, without a ticket"],
] as const;

const values = readOptions(import.meta.url, {
  for: { type: "string", default: "20m" },
  binary: { type: "string", default: "dist/raft" },
  writers: { type: "string", default: "6" },
  pause: { type: "string", default: "5ms" },
  older: { type: "string" },
});
const durationMs = readDuration(values, "for");
const pauseMs = readDuration(values, "pause");
const writers = readWholeNumber(values, "writers");
const command = [resolve(values.binary)];

const cluster = await SqlCluster.create({
  isProxied: true,
  flags: [
    ...["--election-timeout", "1s", "--sql-idle-timeout", "2s", "--segment-bytes", "4MiB"],
    ...["--snapshot-bytes", "48MiB", "--trailing-bytes", "8MiB", "--log-format", "json"],
  ],
}, values.older === undefined ? command : [resolve(values.older)]);
const { nodes, folder } = cluster.base;
exitOnSignal();
process.on("exit", () => {
  for (const { dataPath } of nodes) {
    spawnSync("umount", ["--lazy", dataPath]);
    // After a failure, the disks are evidence.
    if (process.exitCode === 0) rmSync(`${dataPath}.image`);
  }
});
for (const { dataPath } of nodes) SmallDisk.mount(dataPath, { mebibytes: 512, isOrdinary: true });

const counts: Record<string, number> = {};
const violations = new Set<string>();
/** The transfers that a client has committed or read, as "POSITION|ID". */
const acknowledged = new Set<string>();
const seen = new Set<string>();
/** The ids of the transfers that must be absent. */
const failed = new Set<string>();
/** The current stream of each client. */
const streams = new Set<HranaStream>();
/** The highest position that any finished transaction has written or read. */
let newest = 0;
/** The position of the next large transfer. A timer would starve the others on a slow machine. */
let nextLargeAt = 0;
let isRunning = true;
let latestFault = "the start";
/** For each cause, the number of commits with an unknown outcome after each kind of fault. */
const unknownOutcomes: Record<string, Record<string, number>> = {};

const log = (line: string): void => console.log(new Date().toISOString(), line);
const pick = <T>(items: readonly T[]): T => items[randomInt(items.length)]!;
const anyUrl = (): string => cluster.urlOf(pick(nodes));
const codeOf = (error: unknown): string =>
  error instanceof HranaError ? error.code : "connection lost";
/** The SQL expression for the content of a receipt, which reveals pages of another transaction. */
const CONTENT = "replace(hex(zeroblob(bytes / 36)), '00', id)";

function count(name: string): void {
  counts[name] = (counts[name] ?? 0) + 1;
}

function causeOfUnknown(error: Error): string {
  if (error.name === "AbortError") return "the client disconnected";
  if (!(error instanceof HranaError)) return "the connection to the client's node failed";
  return UNKNOWN_CAUSES.find(([text]) => error.message.includes(text))?.[1] ?? error.message;
}

function countUnknown(error: Error): void {
  const byFault = unknownOutcomes[causeOfUnknown(error)] ??= { total: 0 };
  for (const name of ["total", latestFault]) byFault[name] = (byFault[name] ?? 0) + 1;
}

function check(holds: boolean, violation: string): void {
  if (holds || violations.has(violation)) return;
  violations.add(violation);
  log(`VIOLATION: ${violation}`);
}

async function readNewest(stream: HranaStream, least: number): Promise<number> {
  const [row] = await stream.execute("SELECT position, id FROM transfers ORDER BY 1 DESC LIMIT 1");
  if (row !== undefined) seen.add(row.join("|"));
  const position = Number(row?.[0] ?? 0);
  check(position >= least, `Stale read: position ${position}, expected at least ${least}`);
  return position;
}

/** Runs the statements between BEGIN and COMMIT. */
async function writeTransfer(
  stream: HranaStream,
  id: string,
  least: number,
): Promise<{ position: number; isLarge: boolean }> {
  const [source, target, amount] = [randomInt(ACCOUNTS), randomInt(ACCOUNTS), randomInt(1, 100)];
  const position = await readNewest(stream, least) + 1;
  // The client computes the balances, so that a lost update changes the total.
  for (const [account, change] of [[source, -amount], [target, amount]] as const) {
    const [row] = await stream.execute(`SELECT balance FROM accounts WHERE id = ${account}`);
    const balance = Number(row![0]) + change;
    await stream.execute(`UPDATE accounts SET balance = ${balance} WHERE id = ${account}`);
  }
  await stream.execute(
    `INSERT INTO transfers VALUES (${position}, '${id}', ${source}, ${target}, ${amount})`,
  );
  // Receipts cause checkpoints and snapshots. A large one needs several log entries.
  const isLarge = position > nextLargeAt;
  if (isLarge) nextLargeAt = position + randomInt(300);
  const [slot, bytes] = isLarge ? [0, 12_000_000] : [randomInt(1, 200), randomInt(60_000)];
  await stream.execute(
    `REPLACE INTO receipts SELECT ${slot}, id, bytes, ${CONTENT}
     FROM (SELECT '${id}' AS id, ${bytes} AS bytes)`,
  );
  return { position, isLarge };
}

async function transfer(stream: HranaStream): Promise<void> {
  const [id, least] = [randomUUID(), newest];
  failed.add(id);
  await stream.execute(pick(["BEGIN", "BEGIN IMMEDIATE"]));
  const { position, isLarge } = await writeTransfer(stream, id, least).catch(async (error) => {
    // Some applications ignore an error and continue. That must not write outside the transaction.
    await stream.execute(`INSERT INTO strays VALUES ('${id}')`).catch(() => {});
    count("statements after an error");
    throw error;
  });
  if (randomInt(20) === 0) return count("rollbacks");
  try {
    await stream.execute("COMMIT", { closes: randomInt(4) === 0 });
  } catch (error) {
    count(`COMMIT failed: ${codeOf(error)}`);
    if (UNKNOWN.includes(codeOf(error))) {
      failed.delete(id);
      countUnknown(error as Error);
    }
    throw error;
  }
  failed.delete(id);
  acknowledged.add(`${position}|${id}`);
  newest = Math.max(newest, position);
  count(isLarge ? "large commits" : "commits");
}

/** Reads the total in two requests, which must see the same state. */
async function audit(stream: HranaStream): Promise<void> {
  const least = newest;
  await stream.execute("BEGIN TRANSACTION READONLY");
  const [even] = await stream.execute("SELECT sum(balance) FROM accounts WHERE id % 2 = 0");
  const position = await readNewest(stream, least);
  const [odd] = await stream.execute("SELECT sum(balance) FROM accounts WHERE id % 2 = 1");
  const total = Number(even![0]) + Number(odd![0]);
  check(total === ACCOUNTS * BALANCE, `The total is ${total}`);
  newest = Math.max(newest, position);
  count("audits");
}

/** Reads outside a transaction, so that the receiving node runs the statement itself. */
async function readLocally(stream: HranaStream): Promise<void> {
  const least = newest;
  const [row] = await stream.execute(
    `SELECT position, id, (SELECT sum(balance) FROM accounts),
       (SELECT count(*) FROM receipts WHERE slot = ${randomInt(200)} AND content != ${CONTENT})
     FROM transfers ORDER BY 1 DESC LIMIT 1`,
    { closes: randomInt(2) === 0 },
  );
  const position = Number(row?.[0] ?? 0);
  check(position >= least, `Stale local read: position ${position}, expected at least ${least}`);
  if (row === undefined) return;
  seen.add(`${position}|${row[1]}`);
  check(Number(row[2]) === ACCOUNTS * BALANCE && row[3] === "0", `Torn local read: ${row}`);
  newest = Math.max(newest, position);
  count("reads outside transactions");
}

/** Runs transactions on one stream, until one of them fails or is left open. */
async function useStream(work: typeof audit, stream: HranaStream): Promise<void> {
  try {
    while (isRunning && !stream.isInTransaction) {
      await work(stream);
      if (!stream.isInTransaction) await elapse(pauseMs);
    }
  } catch (error) {
    count(`error: ${codeOf(error)}`);
    check([...RETRY_IS_SAFE, ...UNKNOWN].includes(codeOf(error)), `Unexpected ${error}`);
    check((error as Error).name !== "TimeoutError", "A request received no response");
  }
}

/** Each client has a home node, so that a paused node does not block all clients. */
async function runClient(work: typeof audit, home: TestNode): Promise<void> {
  while (isRunning) {
    const stream = new HranaStream(randomInt(20) === 0 ? anyUrl : () => cluster.urlOf(home));
    streams.add(stream);
    await useStream(work, stream);
    streams.delete(stream);
    await stream.close();
    await elapse(pauseMs);
  }
}

async function kill(victims: readonly TestNode[]): Promise<void> {
  await Promise.all(victims.map((node) => node.kill()));
  await elapse(randomInt(4000));
  await cluster.start();
}

async function fill(victims: readonly TestNode[]): Promise<void> {
  const paths = victims.map(({ dataPath }) => `${dataPath}/lost+found/ballast`);
  // Repeat, because the nodes free space when they delete old files.
  for (let seconds = randomInt(4, 12); seconds > 0; seconds -= 1) {
    // This takes every free block and then fails. Writing them would stall the proxies.
    for (const path of paths) spawnSync("fallocate", ["--length", "1G", path]);
    for (const path of paths) if (statfsSync(path).bavail === 0) count("seconds of full disks");
    await elapse(1000);
  }
  for (const path of paths) rmSync(path);
}

const faults: Record<string, (node: TestNode) => Promise<void>> = {
  "kill": (node) => kill([node]),
  "kill a child": async () => {
    const children = nodes.flatMap((node) => childrenOf(node.process.pid));
    if (children.length === 0) return;
    if (spawnSync("kill", ["-KILL", `${pick(children)}`]).status === 0) count("children killed");
  },
  "pause": async (node) => {
    node.signal("SIGSTOP");
    await elapse(randomInt(500, 5000));
    node.signal("SIGCONT");
  },
  "partition": async (node) => {
    cluster.base.isolate(node);
    await elapse(randomInt(500, 8000));
    cluster.base.heal();
  },
  "disconnect the clients": async () => {
    for (let remaining = 5; remaining > 0; remaining -= 1) {
      for (const stream of streams) if (randomInt(2) === 0) stream.disconnect();
      await elapse(randomInt(500));
    }
  },
  "fill a disk": (node) => fill([node]),
  "kill all": () => kill(nodes),
  "fill all disks": () => fill(nodes),
};

/** Waits until the cluster is busy again after the named event. */
async function awaitCommits(name: string): Promise<void> {
  const before = acknowledged.size;
  const look = async (): Promise<true | null> => {
    for (const { id, isRunning } of nodes) check(isRunning, `Node ${id} exited after "${name}"`);
    await cluster.start();
    return acknowledged.size >= before + COMMITS_BETWEEN_FAULTS || null;
  };
  await eventually({ what: `commits after "${name}"`, withinMs: RECOVERY_MS, look });
}

async function injectFaults(locks: BankLocks): Promise<void> {
  const endMs = performance.now() + durationMs;
  let remaining: string[] = [];
  while (performance.now() < endMs) {
    await elapse(randomInt(5000));
    if (remaining.length === 0) remaining = Object.keys(faults);
    const name = remaining.splice(randomInt(remaining.length), 1)[0]!;
    const leader = await cluster.leader();
    const node = pick([leader, pick(nodes)]);
    log(`${name} (node ${node.id}, leader ${leader.id}) after ${acknowledged.size} commits`);
    count(`fault: ${name}`);
    latestFault = name;
    for (const follower of cluster.base.others(leader)) {
      if (childrenOf(follower.process.pid).length > 0) count("followers with readers at a fault");
    }
    await faults[name]!(node);
    await Promise.all([awaitCommits(name), locks.awaitProgress(name)]);
  }
}

/** Makes each node the leader in each mixed cluster, so that both releases forward to each other. */
async function upgrade(): Promise<void> {
  await awaitCommits("the start");
  latestFault = "upgrade";
  for (const node of nodes) {
    log(`upgrade (node ${node.id}) after ${acknowledged.size} commits`);
    count("upgraded nodes");
    assertStopped(await node.stop(), node.log);
    node.command = command;
    await cluster.start();
    await awaitCommits("upgrade");
    if (node === nodes.at(-1)) return;
    for (const leader of nodes) {
      await cluster.lead(leader);
      await awaitCommits("transfer");
      log(`kill (leader ${leader.id}) after ${acknowledged.size} commits`);
      await kill([leader]);
      await awaitCommits("kill");
    }
  }
}

/** Exports the node's own copy of the database. */
async function exportFrom({ address, dataPath }: TestNode, index: number): Promise<string> {
  const look = async (): Promise<true | null> =>
    (await cluster.client.status({ endpoint: address })).appliedIndex >= index || null;
  await eventually({ what: `${address} to catch up`, withinMs: RECOVERY_MS, look });
  const path = `${dataPath}.db`;
  const flags = ["--consistency", "stale", "--endpoints", address, "--timeout", "60s"];
  assertExit(await runRaft(["sql", "export", path, ...flags], { command }), 0);
  return path;
}

function checkDatabase(path: string): void {
  const query = (sql: string): string =>
    execFileSync("sqlite3", [path, sql], { encoding: "utf8", maxBuffer: 2 ** 30 }).trim();
  const expect = (sql: string, expected: string): void => {
    const actual = query(sql);
    check(actual === expected, `${sql}: "${actual}", expected "${expected}"`);
  };
  expect("PRAGMA integrity_check", "ok");
  expect("PRAGMA foreign_key_check", "");
  expect("SELECT id FROM strays", "");
  expect("SELECT sum(balance) FROM accounts", `${ACCOUNTS * BALANCE}`);
  expect(`SELECT id FROM receipts WHERE content != ${CONTENT}`, "");
  expect(
    `SELECT id FROM accounts a WHERE balance != ${BALANCE} +
     (SELECT total(amount * ((target = a.id) - (source = a.id))) FROM transfers)`,
    "",
  );
  const stored = new Set(query("SELECT position, id FROM transfers").split("\n"));
  for (const row of acknowledged) check(stored.has(row), `An acknowledged commit is lost: ${row}`);
  for (const row of seen) check(stored.has(row), `A read saw a commit that is missing: ${row}`);
  for (const row of stored) check(!failed.has(row.slice(-36)), `A failed transfer exists: ${row}`);
}

log(`Logs and exports are in ${folder}`);
await cluster.start();
await cluster.execute("CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance)");
await cluster.execute(
  "CREATE TABLE transfers (position INTEGER PRIMARY KEY, id UNIQUE, source, target, amount)",
);
await cluster.execute(
  "CREATE TABLE receipts (slot INTEGER PRIMARY KEY, id REFERENCES transfers (id), bytes, content)",
);
await cluster.execute("CREATE TABLE strays (id)");
const accounts = Array.from({ length: ACCOUNTS }, (_, id) => `(${id}, ${BALANCE})`);
await cluster.execute(`INSERT INTO accounts VALUES ${accounts.join()}`);

const clients = [
  ...Array.from({ length: writers }, (_, i) => runClient(transfer, nodes[i % nodes.length]!)),
  ...nodes.map((node) => runClient(audit, node)),
  ...nodes.map((node) => runClient(readLocally, node)),
];
try {
  if (values.older !== undefined) await upgrade();
  const locks = new BankLocks(cluster.base, { count, check });
  await locks.start();
  await injectFaults(locks);
  await locks.finish();
} catch (error) {
  check(false, String(error));
}
isRunning = false;
await Promise.all(clients);
for (const line of nodes.flatMap((node) => node.log.split("\n"))) {
  const event = /"event":"(\w+)"/.exec(line)?.[1];
  if (event !== undefined) count(`log: ${event}`);
  // A node that repairs itself would otherwise hide the damage from the comparison of the files.
  check(!/alarm|damaged|stuck/.test(event ?? ""), line);
}
console.log(Object.fromEntries(Object.entries(counts).sort(([a], [b]) => a.localeCompare(b))));
console.log("Commits with an unknown outcome:", unknownOutcomes);

const { commitIndex } = await cluster.client.status({ endpoint: (await cluster.leader()).address });
const paths = await Promise.all(nodes.map((node) => exportFrom(node, commitIndex)));
const first = readFileSync(paths[0]!);
for (const path of paths) check(first.equals(readFileSync(path)), `${path} differs from node 1`);
checkDatabase(paths[0]!);
log(
  `${violations.size} violations. Checked ${acknowledged.size} acknowledged, ${seen.size} read ` +
    `and ${failed.size} failed transfers, and three exports of ${first.length} bytes.`,
);
process.exitCode = violations.size === 0 ? 0 : 1;
process.exit();
