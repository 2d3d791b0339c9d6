/** Runs the offline commands on the directory of a node that is writing and compacting its log. */
import assert from "node:assert/strict";
import { describe } from "node:test";
import { KeyWriter } from "../kit/key_writer.ts";
import { assertExit, documentOf, type Json, runRaft } from "../kit/run_raft.ts";
import { itWithKeys } from "../kit/shared_cluster.ts";

const VERIFICATIONS = 3;

describe("raft log and raft doctor", () => {
  itWithKeys("find no errors on a busy node", async ({ cluster, prefix, dataPath }) => {
    const { store } = await cluster.client();
    const writer = new KeyWriter(store, { prefix, count: 16, pauseMs: 5 });
    let lastIndex = 0;
    for (let count = 0; count < VERIFICATIONS; count += 1) {
      const [compaction, answer] = await Promise.all([
        cluster.run(["snapshot", "trigger"]),
        runRaft(["log", "verify", dataPath, "-o", "json"]),
      ]);
      assertExit(compaction, 0);
      const verdict = documentOf(answer);
      assert.deepEqual([verdict.ok, verdict.tornTail, verdict.inUse], [true, false, true]);
      assert(verdict.lastIndex >= lastIndex, `${verdict.lastIndex} after ${lastIndex}`);
      lastIndex = verdict.lastIndex;
    }
    await writer.stop();
    const [first] = documentOf(await runRaft(["log", "info", dataPath, "-o", "json"])).snapshots;
    assert(first.index > 0);
    const { checks } = await cluster.document(["doctor", "--data", dataPath]);
    const names = checks.map(({ name }: Json) => name);
    assert(names.includes("stored data") && names.includes("quorum"), names.join());
  });
});
