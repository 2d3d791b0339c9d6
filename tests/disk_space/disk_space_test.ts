/** Runs simulate_disk_space.ts in a child process, because it needs a build with smaller sizes. */
import assert from "node:assert/strict";
import { type ChildProcessByStdio, spawn } from "node:child_process";
import process from "node:process";
import { createInterface } from "node:readline";
import type { Readable, Writable } from "node:stream";
import { after, describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { ENTRY_SPACE_SEEDS, seedsOf, shardOf, SQL_SPACE_SEEDS } from "../kit/slice.ts";

const SCRIPT = fileURLToPath(new URL("run_seeds.ts", import.meta.url));

/**
 * In the first, the leader ended a `VACUUM` several times, until its parts had filled the disks. In
 * the second, a cancelled import used the reserve as if a snapshot would have ended it. In the
 * third, a follower that other files had stopped caught up too early, and stayed overdrawn. In
 * the fourth, the pages of an ended `UPDATE` prevented a snapshot, and its retries filled the disk. In
 * the fifth, a requested snapshot failed, although it fitted without the WAL. In the sixth, a
 * stopped follower resumed for a write in flight, and took two more segments.
 */
const KEPT_SQL_SEEDS = [1288758, 1289099, 1289118, 1315967, 66034, 1368066];

/** A restarted follower filled its log while it replayed, and its state then outgrew the reserve. */
const KEPT_KEY_SEEDS = [41040];

/**
 * In the first, each retry of the log met a failing snapshot that had filled the disk. In the
 * second, a follower could not receive a snapshot, and the other one filled its disk. In the third,
 * two logs stopped beside other files before the leader had restricted writes.
 */
const KEPT_TYPED_SEEDS = [342090, 342078, 376869];

const SEEDS = {
  sql: [...seedsOf(SQL_SPACE_SEEDS), ...shardOf(KEPT_SQL_SEEDS)],
  keys: [...seedsOf(ENTRY_SPACE_SEEDS), ...shardOf(KEPT_KEY_SEEDS)],
  typed: [...seedsOf(ENTRY_SPACE_SEEDS), ...shardOf(KEPT_TYPED_SEEDS)],
};

let child: ChildProcessByStdio<Writable, Readable, null> | undefined;
let lines: AsyncIterator<string>;

/** Returns the fault of the seed, or null. All seeds share one process. */
async function faultOf(store: string, seed: number): Promise<string | null> {
  if (child === undefined) {
    child = spawn(process.execPath, [SCRIPT], { stdio: ["pipe", "pipe", "inherit"] });
    lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  }
  child.stdin.write(`${store} ${seed}\n`);
  const { done, value } = await lines.next();
  assert.ok(!done, "the simulation has crashed");
  return JSON.parse(value);
}

describe("a cluster near the limit of its disks", () => {
  after(() => void child?.kill());

  for (const [store, seeds] of Object.entries(SEEDS)) {
    for (const seed of seeds) {
      it(`keeps writing ${store} data with seed ${seed}`, { timeout: 300_000 }, async () => {
        const replay = `echo ${store} ${seed} | VERBOSE=1 npx bun tests/disk_space/run_seeds.ts`;
        const fault = await faultOf(store, seed);
        assert.ok(fault === null, `${fault}\nTo replay it: ${replay}`);
      });
    }
  }
});
