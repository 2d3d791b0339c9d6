/**
 * Takes a three-node SQL cluster through a follower read, a lost lock, a failover, a kill of all
 * nodes, a backup and a restore. It also reports whether the page check is active. The same executable serves as the nodes and as the client.
 *
 * Usage: bun scripts/platforms/journey.ts [--binary FILE] [--wine] [--slow]
 *
 *   --binary  the executable (default: the one that npm run build creates)
 *   --wine    run it with the program in the variable WINE
 *   --slow    use longer timeouts, for an emulated processor
 */
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import process from "node:process";
import { eventually } from "../../tests/e2e/kit/eventually.ts";
import { findFreePorts } from "../../tests/e2e/kit/free_ports.ts";
import { BINARY_PATH } from "../build/build_constants.ts";
import { readOptions } from "../command_line.ts";
import { Executable, type Run } from "./executable.ts";

const values = readOptions(import.meta.url, {
  binary: { type: "string", default: BINARY_PATH },
  wine: { type: "boolean", default: false },
  slow: { type: "boolean", default: false },
});

const IDS = [1, 2, 3];
const RESTORED_ID = 4;
const EXIT_LOCK_LOST = 123;
const STEP_TIMEOUT_MS = 15 * 60_000;
const UNCOMMITTED_WAIT_MS = 5_000;
const WAIT = "5m";
const NOTES = "SELECT group_concat(body) FROM all_notes";

const binary = resolve(values.binary);
const folder = mkdtempSync(join(tmpdir(), "raft-journey-"));
const nodePorts = await findFreePorts(RESTORED_ID);
const apiPorts = await findFreePorts(RESTORED_ID);
const addressOf = (id: number): string => `127.0.0.1:${nodePorts[id - 1]}`;
const apiOf = (id: number): string => `127.0.0.1:${apiPorts[id - 1]}`;
const variables = {
  RAFT_ENDPOINTS: IDS.map(addressOf).join(","),
  RAFT_TIMEOUT: WAIT,
};
const raft = new Executable({ binary, usesWine: values.wine, folder, variables });
const pathOf = (name: string): string => raft.path(join(folder, name));
const identityFlags = (id: number): string[] => ["--id", `${id}`, "--data", pathOf(`data-${id}`)];
const nodes = new Map<number, Run>();

function startNode(id: number, ...formation: string[]): void {
  const node = raft.start([
    ...["start", ...identityFlags(id), ...formation, "--listen", addressOf(id), "--api", apiOf(id)],
    ...["--store", "sql", "--sql-timeout", WAIT, "--log-format", "json"],
    ...["--election-timeout", values.slow ? "15s" : "5s"],
  ]);
  nodes.set(id, node);
}

async function killNodes(ids: readonly number[]): Promise<void> {
  const killed = ids.map((id) => nodes.get(id)!);
  await Promise.all(killed.map((node) => node.kill()));
  // A node repairs such files by itself, so no other check would notice the report.
  for (const node of killed) {
    assert.doesNotMatch(node.stderr(), /state_damaged|state_discarded|sql_page_damaged/);
  }
}

async function leaderId(): Promise<number> {
  return JSON.parse(await raft.output("status", "-o", "json")).leader.id;
}

async function waitUntilHealthy(): Promise<void> {
  await raft.output("wait", "healthy", "--voters", "3", "--timeout", WAIT);
}

async function formCluster(): Promise<void> {
  startNode(1, "--bootstrap");
  for (const id of [2, 3]) startNode(id, "--join", addressOf(1));
  await waitUntilHealthy();
  await raft.output("put", "color", "blue");
  await raft.output(
    "sql",
    "CREATE TABLE drafts (body TEXT); CREATE VIEW all_notes AS SELECT body FROM drafts; " +
      "ALTER TABLE drafts RENAME TO notes; INSERT INTO notes VALUES ('first')",
  );
}

/** The check must be active on Linux. Returns the result of `raft doctor`, which the step prints. */
async function reportPageCheck(): Promise<string> {
  const doctor = raft.start(["doctor", "-o", "json"]);
  await doctor.ended;
  const checks: Record<string, string>[] = JSON.parse(doctor.stdout()).checks;
  const results = checks.filter(({ name }) => name === "SQL page check");
  const isActive = results.length > 0 && results.every(({ status }) => status === "ok");
  const summary = results.map(({ message }) => message).join("; ");
  assert.equal(isActive, process.platform === "linux" && !values.wine, summary);
  return `${isActive ? "active" : "not active"}: ${summary}`;
}

async function readOnFollower(): Promise<void> {
  const leader = await leaderId();
  const follower = IDS.find((id) => id !== leader)!;
  const response = await fetch(`http://${apiOf(follower)}/v2/pipeline`, {
    method: "POST",
    body: JSON.stringify({ requests: [{ type: "execute", stmt: { sql: NOTES } }] }),
  });
  assert.match(await response.text(), /"value":"first"/);
}

/** The command's child holds a second lock, which becomes free only if that child is stopped. */
async function loseLock(): Promise<void> {
  const isWindows = values.wine || process.platform === "win32";
  const shell = isWindows ? ["cmd", "/c"] : ["sh", "-c", '"$@"; exit', "sh"];
  const ttl = ["--ttl", values.slow ? "60s" : "20s"];
  const child = [raft.path(binary), "lock", "inner", ...ttl];
  const holder = raft.start(["lock", "outer", ...ttl, "--", ...shell, ...child]);
  await eventually({ what: "the token of the inner lock", look: () => holder.stdout() || null });
  await raft.output("lock", "break", "outer", "--confirm", "outer");
  assert.equal(await holder.ended, EXIT_LOCK_LOST, holder.stderr());
  const next = await raft.output(
    "lock",
    "inner",
    ...ttl,
    "--wait",
    WAIT,
    "--",
    ...shell,
    "echo",
    "ran",
  );
  assert.equal(next, "ran");
}

async function failOver(): Promise<void> {
  const leader = await leaderId();
  await killNodes([leader]);
  // Unlike a write, a read is always retried until the next leader responds.
  assert.equal(await raft.output("sql", NOTES), "first");
  await raft.output("sql", "INSERT INTO notes VALUES ('second')");
  startNode(leader);
  await waitUntilHealthy();
}

/** Without a leader, the follower cannot forward the read, so its own SQLite must run it. */
async function readWithoutLeader(): Promise<void> {
  const leader = await leaderId();
  const follower = IDS.find((id) => id !== leader)!;
  await killNodes(IDS.filter((id) => id !== follower));
  const stale = ["--consistency", "stale", "--endpoints", addressOf(follower)];
  assert.equal(await raft.output("sql", NOTES, ...stale), "first,second");
}

async function checkData(...flags: string[]): Promise<void> {
  assert.equal(await raft.output("get", "color", ...flags), "blue");
  assert.equal(await raft.output("sql", NOTES, ...flags), "first,second");
}

/** The leader is killed last, with an uncommitted write that it must later remove from its log. */
async function killAllAndRestart(): Promise<void> {
  const leader = await leaderId();
  const followers = IDS.filter((id) => id !== leader);
  await killNodes(followers);
  const write = { method: "PUT", body: "red", signal: AbortSignal.timeout(UNCOMMITTED_WAIT_MS) };
  const response = await fetch(`http://${apiOf(leader)}/v1/kv/color`, write).catch(() => null);
  assert.ok(!response?.ok, "a write succeeded without a quorum");
  await killNodes([leader]);
  for (const id of followers) startNode(id);
  await checkData();
  startNode(leader);
  await waitUntilHealthy();
}

async function backUp(): Promise<void> {
  mkdirSync(join(folder, "backups"));
  await raft.output("backup", "run", pathOf("backups"));
}

async function restore(): Promise<void> {
  await killNodes(IDS);
  await raft.output("backup", "restore", pathOf("backups"), ...identityFlags(RESTORED_ID));
  startNode(RESTORED_ID);
  await checkData("--endpoints", addressOf(RESTORED_ID));
  await killNodes([RESTORED_ID]);
}

const STEPS = {
  "three nodes": formCluster,
  "a read on a follower": readOnFollower,
  "the page check": reportPageCheck,
  "a lost lock": loseLock,
  "a failover": failOver,
  "a kill of all nodes": killAllAndRestart,
  "a backup": backUp,
  "a read without a leader": readWithoutLeader,
  "a restore": restore,
};

function stepTimeout(): Promise<never> {
  return new Promise((_, reject) => {
    setTimeout(() => reject(new Error("The step timed out")), STEP_TIMEOUT_MS).unref();
  });
}

for (const [name, step] of Object.entries(STEPS)) {
  const startMs = performance.now();
  let outcome: string | void;
  try {
    outcome = await Promise.race([step(), stepTimeout()]);
  } catch (error) {
    console.error(`  FAILED  ${name}: ${error}\nThe logs and the data are in ${folder}`);
    await raft.killAll();
    process.exit(1);
  }
  console.log(`  ok  ${name} (${Math.round((performance.now() - startMs) / 1000)} s)`);
  if (outcome) console.log(`      ${outcome}`);
}
// On Windows, the SQLite processes of a killed node keep their files open for a moment.
rmSync(folder, { recursive: true, maxRetries: 10 });
