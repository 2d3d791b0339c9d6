/** Acknowledged writes survive a simultaneous crash of all nodes. */
import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { sliceOf, valuesOf } from "../kit/slice.ts";
import { eventually, TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import { KeyWriter } from "./kit/key_writer.ts";
import { runKillAll } from "./kit/kill_all.ts";
import { documentOf, startRaft } from "./kit/run_raft.ts";
import { itWithCluster, type TestCluster } from "./kit/test_cluster.ts";

/** The number of acknowledged writes before the second bench starts, and again before the kill. */
const PUTS = 1_000;
const KEYS = "100000";

/** Parses the `KEY INDEX` lines of acknowledged writes, and returns each key's highest index. */
function readAcknowledged(path: string): Map<string, number> {
  const indexes = new Map<string, number>();
  if (!existsSync(path)) return indexes;
  // Drop the text after the last newline, because the writer may have been killed mid-line.
  const lines = readFileSync(path, "utf8").split("\n").slice(0, -1);
  for (const line of lines) {
    const [key = "", index] = line.split(" ");
    indexes.set(key, Math.max(indexes.get(key) ?? 0, Number(index)));
  }
  return indexes;
}

function countAcknowledged(path: string): number {
  return existsSync(path) ? readFileSync(path, "utf8").split("\n").length - 1 : 0;
}

/** Two benches and a library client write. Then all nodes are killed at once and restarted. */
async function killUnderBench(cluster: TestCluster): Promise<void> {
  await cluster.start();
  const path = join(cluster.folder, "acknowledged");
  await cluster.document([
    ...["bench", "put", "--count", String(PUTS), "--for", "10m", "--keys", KEYS],
    ...["--in-flight", "256", "--acknowledged", path],
  ]);
  const countBefore = countAcknowledged(path);

  const writer = new KeyWriter((await cluster.client()).store, { prefix: "crash/", count: 32 });
  const bench = startRaft([
    ...["bench", "put", "--for", "10m", "--keys", KEYS],
    ...["--acknowledged", path, "--endpoints", cluster.endpoints.join(",")],
  ]);
  await eventually({
    what: "acknowledged writes of the second bench and of the writer",
    look: () =>
      countAcknowledged(path) >= countBefore + PUTS && writer.acknowledged.size >= 100 || null,
  });
  for (const node of cluster.nodes) node.signal("SIGKILL");
  await Promise.all(cluster.nodes.map((node) => node.process.ended));
  await bench.kill();

  await cluster.start();
  await writer.stop();
  const { store } = await cluster.client();
  await writer.assertKept(store);

  const acknowledged = readAcknowledged(path);
  const found = new Map<string, { text: string; revision: number }>();
  for await (const { key, value, revision } of store.items("k")) {
    const text = new TextDecoder().decode(value);
    found.set(new TextDecoder().decode(key), { text, revision });
  }
  for (const [key, index] of acknowledged) {
    const item = found.get(key);
    assert(item !== undefined, `${key}, acknowledged at index ${index}, is lost`);
    // A later write whose response was in flight may be present. An earlier write must not be.
    assert(item.revision >= index, `${key} is at ${item.revision}, acknowledged at ${index}`);
    assert.equal(item.text, "v".repeat(128));
  }
  const checked = documentOf(await cluster.run(["bench", "get", "--verify", path, "-o", "json"]));
  assert.equal(checked.lost, 0);
  assert.equal(checked.keys, acknowledged.size);
  await cluster.caughtUp();
}

/** Kills all nodes repeatedly, at times derived from a seed. See `scripts/cluster/kill_all.ts`. */
async function killRepeatedly(): Promise<void> {
  const { numRuns: rounds, seed } = valuesOf({ whole: 8, slice: 1 });
  const report = await runKillAll({
    seed: `kill ${seed}`,
    rounds,
    writes: 64,
    acknowledgedMax: 2_000,
  });
  const { acknowledged, startMs } = report;
  assert.equal(startMs.length, rounds);
  assert(acknowledged >= rounds, `${acknowledged} writes were acknowledged`);
}

describe("durability: SIGKILL of all nodes", () => {
  const scenarios = [
    () =>
      itWithCluster(
        { name: "loses no acknowledged write, by value and revision" },
        killUnderBench,
      ),
    () => it("loses no write in repeated kills", { timeout: TEST_TIMEOUT_MS }, killRepeatedly),
  ];
  for (const register of sliceOf(scenarios, { oneIn: 2 })) register();
});
