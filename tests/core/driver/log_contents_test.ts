import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { type LogContents, logContents } from "../../../src/core/driver/log_contents.ts";
import { BadDataError } from "../../../src/base/errors.ts";
import type { Log } from "../../../src/core/storage/log/log.ts";
import type { SnapshotMeta } from "../../../src/core/storage/snapshots/snapshot_format.ts";
import { discardStaleLog } from "../../../src/core/storage/stores.ts";
import { batchTimestampMs } from "../../../src/tools/testing/log_batches.ts";
import { configurationAt, recoveredLog, snapshotAt } from "../storage/recovered_log.ts";

/** Returns the core's initial log state on an existing member. */
function contentsOf(log: Log, snapshot: SnapshotMeta | null): LogContents {
  return logContents(log, { snapshot, isJoining: false, isOnDisk: true });
}

describe("logContents", () => {
  it("returns the entire log if there is no snapshot", async () => {
    const log = await recoveredLog(1, [1, 1, 2], [1, 3]);
    assert.deepEqual(contentsOf(log, null), {
      baseIndex: 0,
      baseTerm: 0,
      lastIndex: 3,
      commitIndex: 0,
      lastTimestampMs: batchTimestampMs(3),
      termRuns: [{ term: 1, firstIndex: 1 }, { term: 2, firstIndex: 3 }],
      configurations: [1, 3].map((index) => ({ index, configuration: configurationAt(index) })),
    });
  });

  it("uses the first retained entry as the base if the log was compacted", async () => {
    const log = await recoveredLog(5, [2, 2, 3, 3, 3, 4]);
    const { baseIndex, baseTerm, commitIndex, termRuns } = contentsOf(log, snapshotAt(8));
    assert.deepEqual({ baseIndex, baseTerm, commitIndex }, {
      baseIndex: 5,
      baseTerm: 2,
      commitIndex: 8,
    });
    assert.deepEqual(termRuns, [
      { term: 2, firstIndex: 6 },
      { term: 3, firstIndex: 7 },
      { term: 4, firstIndex: 10 },
    ]);
  });

  it("takes baseIndex and baseTerm from the log's only entry if the snapshot ends at that entry", async () => {
    const log = await recoveredLog(8, [3]);
    const { baseIndex, baseTerm, lastIndex, termRuns } = contentsOf(log, snapshotAt(8));
    assert.deepEqual({ baseIndex, baseTerm, lastIndex, termRuns }, {
      baseIndex: 8,
      baseTerm: 3,
      lastIndex: 8,
      termRuns: [],
    });
  });

  it("uses the snapshot as the base if the log starts right after it", async () => {
    const log = await recoveredLog(9, [3, 5]);
    const { baseIndex, baseTerm, termRuns } = contentsOf(log, snapshotAt(8));
    assert.deepEqual({ baseIndex, baseTerm, termRuns }, {
      baseIndex: 8,
      baseTerm: 3,
      termRuns: [{ term: 3, firstIndex: 9 }, { term: 5, firstIndex: 10 }],
    });
  });

  it("reports base index 0 instead of the snapshot's index if a snapshot exists but the log still starts at index 1", async () => {
    const log = await recoveredLog(1, [1, 1, 3, 3], [1]);
    const { baseIndex, baseTerm, termRuns } = contentsOf(log, snapshotAt(3));
    assert.deepEqual({ baseIndex, baseTerm }, { baseIndex: 0, baseTerm: 0 });
    assert.equal(termRuns[0]!.firstIndex, 1);
  });

  it("takes the indexes, term, log time and configuration from the snapshot if the log was discarded", async () => {
    const log = await recoveredLog(1, [1, 1], [1, 2]);
    const snapshot = snapshotAt(8, 6);
    await discardStaleLog(log, snapshot);
    assert.deepEqual(contentsOf(log, snapshot), {
      baseIndex: 8,
      baseTerm: 3,
      lastIndex: 8,
      commitIndex: 8,
      lastTimestampMs: snapshot.logTimeMs,
      termRuns: [],
      configurations: [{ index: 6, configuration: configurationAt(6) }],
    });
  });

  it("rejects a log without a configuration, and suggests a different fix for on-disk and in-memory storage", async () => {
    const log = await recoveredLog(1, []);
    for (const [isOnDisk, fix] of [[true, /raft recover rejoin/], [false, /in-memory/]] as const) {
      assert.throws(
        () => logContents(log, { snapshot: null, isJoining: false, isOnDisk }),
        (error) => error instanceof BadDataError && fix.test(error.fix.join()),
      );
    }
  });

  it("returns the snapshot's configuration, followed by only those configurations in the log that come after the snapshot (bug: snapshot without its configuration)", async () => {
    const log = await recoveredLog(4, [2, 2, 3, 3, 4, 4], [5, 8]);
    const { configurations } = contentsOf(log, snapshotAt(6, 5));
    assert.deepEqual(configurations.map(({ index }) => index), [5, 8]);
    assert.deepEqual(configurations[0]!.configuration, configurationAt(5));
  });
});
