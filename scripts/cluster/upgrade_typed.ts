/**
 * Release check: upgrades a typed cluster node by node from an older binary, rolls back, and upgrades
 * again, while clients schedule timers and request effects.
 *
 * Usage: bun scripts/cluster/upgrade_typed.ts --older BINARY [--held]
 *
 *   --held   starts from a cluster that the older binary holds in an earlier format
 *
 * Exits with code 0 if no command failed, each timer fired once, in order and not early, each effect
 * ran with its own id and had one outcome, and all nodes have the same state after a final restart.
 * The older binary is the previous release. The new binary is dist/raft.
 */
import assert from "node:assert/strict";
import { cpSync, mkdirSync, symlinkSync } from "node:fs";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { FORMAT_MAX } from "../../src/base/types.ts";
import { checkEffects, checkTimers, readAttempts } from "../../tests/e2e/kit/agenda_checks.ts";
import machine from "../../tests/e2e/kit/agenda_machine.ts";
import { elapse, eventually } from "../../tests/e2e/kit/eventually.ts";
import { assertExit, documentOf, raftCommand, runRaft } from "../../tests/e2e/kit/run_raft.ts";
import { TestCluster } from "../../tests/e2e/kit/test_cluster.ts";
import { readOptions } from "../command_line.ts";

const { older: binary, held } = readOptions(import.meta.url, {
  "older": { type: "string" },
  "held": { type: "boolean" },
});
assert(binary !== undefined, "--older is missing: the path of an older raft");
const older = [resolve(binary)];

const WRITERS = 4;
const PAUSE_MS = 50;
/** Long enough for timers to stay pending while several nodes restart. */
const DELAY_MS_MAX = 20_000;

const pathOf = (relative: string): string => fileURLToPath(new URL(relative, import.meta.url));
const cluster = await TestCluster.create();
const attemptsPath = join(cluster.folder, "attempts");
// Outside the repository, each binary supplies its own release of the library.
const machinePath = join(cluster.folder, "machine.ts");
cpSync(pathOf("../../tests/e2e/kit/agenda_machine.ts"), machinePath);
mkdirSync(join(cluster.folder, "node_modules"));
symlinkSync(pathOf("../../node_modules/zod"), join(cluster.folder, "node_modules/zod"));
const FLAGS = ["--state-machine", machinePath, "--snapshot-every", "300"];
const withAttempts = (command: readonly string[]): string[] => {
  return ["env", `ATTEMPTS_PATH=${attemptsPath}`, ...command];
};

/** The number of jobs that the clients have started. */
let count = 0;
let isStopping = false;

/** Sends a command and a query with the older binary. */
async function useOlderClient(): Promise<void> {
  const start = { name: `job ${count += 1}`, afterMs: 0 };
  const flags = ["--endpoints", cluster.endpoints.join(","), "--timeout", "60s"];
  for (const args of [["propose", JSON.stringify({ start })], ["query", '{"isIdle":null}']]) {
    assertExit(await runRaft([...args, ...flags], { command: older }), 0);
  }
}

async function roll(command: readonly string[], format: number, ...flags: string[]): Promise<void> {
  for (const node of cluster.nodes) {
    await node.stop();
    node.command = withAttempts(command);
    await node.start([...FLAGS, ...flags]);
    assertExit(await cluster.run(["wait", "healthy", "-t", "60s"]), 0);
    await useOlderClient();
  }
  const look = async () => (await cluster.status()).format === format || null;
  await eventually({ what: `the data to have format ${format}`, look });
  console.log(`restarted all nodes with ${[command.at(-1), ...flags].join(" ")}: format ${format}`);
}

try {
  const { format } = documentOf(await runRaft(["version", "-o", "json"], { command: older }));
  for (const node of cluster.nodes) node.command = withAttempts(older);
  await Promise.all(
    cluster.nodes.map((node) => node.start(held ? [...FLAGS, "--hold-format"] : FLAGS)),
  );
  assertExit(await cluster.run(["wait", "healthy", "--voters", "3", "-t", "60s"]), 0);
  const client = machine.client((await cluster.client()).raft);
  const load = Promise.all(Array.from({ length: WRITERS }, async () => {
    for (; !isStopping; await elapse(PAUSE_MS)) {
      const [name, afterMs] = [`job ${count += 1}`, count * 7_919 % DELAY_MS_MAX];
      await client.start({ name, afterMs }, { timeoutMs: 60_000 });
    }
  }));
  // Prevent an unhandled rejection. The promise is awaited below.
  load.catch(() => {});
  await eventually({ what: "pending timers", look: () => count >= 100 || null });
  console.log(`the older release runs in format ${(await cluster.status()).format}`);
  await roll(raftCommand, format, "--hold-format");
  await roll(older, format);
  await roll(raftCommand, FORMAT_MAX);
  if (format === FORMAT_MAX) await roll(older, format);
  await roll(raftCommand, FORMAT_MAX);
  isStopping = true;
  await load;
  await elapse(DELAY_MS_MAX);
  await eventually({ what: "all work", look: async () => await client.isIdle() || null });
  const [state, attempts] = [await client.all(), readAttempts(attemptsPath)];
  for (const endpoint of cluster.endpoints) assert.deepEqual(await client.all({ endpoint }), state);
  assert.equal(state.started.length, count);
  checkTimers(state, attempts);
  checkEffects(state, attempts);
  assertExit(await cluster.run(["health"]), 0);
  console.log(`${count} timers fired once, and ${state.finished.length} effects had one outcome`);
} catch (error) {
  cluster.showLogs();
  throw error;
} finally {
  isStopping = true;
  await cluster.dispose();
}
