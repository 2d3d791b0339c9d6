/** The startup checks that the log, the snapshot and the hard state are consistent. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { BadDataError } from "../../../src/base/errors.ts";
import type { Log } from "../../../src/core/storage/log/log.ts";
import type { MemoryLog } from "../../../src/core/storage/log/memory_log.ts";
import type { SnapshotMeta } from "../../../src/core/storage/snapshots/snapshot_format.ts";
import { checkNoGap, checkTerm, discardStaleLog } from "../../../src/core/storage/stores.ts";
import { recoveredLog, snapshotAt } from "./recovered_log.ts";

/** Runs `discardStaleLog`, and checks that a log that is kept still has the same first index. */
async function isDiscarded(log: MemoryLog, snapshot: SnapshotMeta): Promise<boolean> {
  const firstBefore = log.firstIndex;
  const discarded = await discardStaleLog(log, snapshot);
  if (!discarded) assert.equal(log.firstIndex, firstBefore);
  return discarded;
}

describe("checkNoGap", () => {
  it("accepts a log that starts at index 1 or has no gap after the snapshot", async () => {
    checkNoGap(await recoveredLog(1, [1, 1]), null);
    checkNoGap(await recoveredLog(1, [1, 1]), snapshotAt(2));
    checkNoGap(await recoveredLog(11, [3]), snapshotAt(10));
    checkNoGap(await recoveredLog(5, [3]), snapshotAt(10));
  });

  it("rejects a log that starts after a gap", async () => {
    const cases: [Log, SnapshotMeta | null][] = [
      [await recoveredLog(2, [1]), null],
      [await recoveredLog(12, [3]), snapshotAt(10)],
    ];
    for (const [log, snapshot] of cases) {
      assert.throws(() => checkNoGap(log, snapshot), BadDataError);
    }
  });
});

describe("discardStaleLog", () => {
  it("keeps a log that holds the snapshot's last entry or starts right after it", async () => {
    assert.equal(await isDiscarded(await recoveredLog(1, [1, 2, 3]), snapshotAt(3)), false);
    assert.equal(await isDiscarded(await recoveredLog(2, [3, 3, 4]), snapshotAt(3)), false);
    assert.equal(await isDiscarded(await recoveredLog(4, [3, 4]), snapshotAt(3)), false);
    assert.equal(await isDiscarded(await recoveredLog(4, []), snapshotAt(3)), false);
  });

  it("empties a log that ends before the snapshot (bug: half-installed snapshot)", async () => {
    for (
      const found of [
        await recoveredLog(1, [1, 1]),
        await recoveredLog(1, []),
        await recoveredLog(5, [3]),
      ]
    ) {
      const log = found as MemoryLog;
      assert.equal(await isDiscarded(log, snapshotAt(9)), true);
      assert.deepEqual([log.firstIndex, log.lastIndex], [10, 9]);
      // The reset is durable, so the next start has nothing to discard.
      assert.equal(await isDiscarded(log.crash(), snapshotAt(9)), false);
    }
  });

  it("does not leave a log that looks new if it is interrupted", async () => {
    const log = await recoveredLog(1, [1, 1]);
    log.truncatePrefix = () => {
      throw new RangeError("crash");
    };
    await assert.rejects(discardStaleLog(log, snapshotAt(9)), RangeError);
    assert.equal(log.lastIndex, 1);
  });

  it("empties a log that conflicts with the snapshot's end (bug: stale snapshot)", async () => {
    for (const terms of [[1, 1, 2, 2, 2], [1, 1, 4, 4], [1, 1, 2]]) {
      const log = await recoveredLog(1, terms);
      assert.equal(await isDiscarded(log, snapshotAt(3)), true, terms.join(" "));
      assert.deepEqual([log.firstIndex, log.lastIndex], [4, 3]);
    }
  });
});

describe("checkTerm", () => {
  it("rejects a term lower than that of the last entry", async () => {
    const log = await recoveredLog(1, [1, 3]);
    checkTerm({ currentTerm: 3, votedFor: 0 }, log, null);
    checkTerm({ currentTerm: 0, votedFor: 0 }, await recoveredLog(1, []), null);
    assert.throws(() => checkTerm({ currentTerm: 2, votedFor: 0 }, log, null), {
      name: "BadDataError",
      message:
        "The hard state (term and vote) is older than the log: its term is 2, but entry 2 has term 3",
    });
  });

  it("rejects a term lower than that of the snapshot", async () => {
    const log = await recoveredLog(11, []);
    checkTerm({ currentTerm: 3, votedFor: 0 }, log, snapshotAt(10));
    assert.throws(() => checkTerm({ currentTerm: 2, votedFor: 0 }, log, snapshotAt(10)), {
      message:
        "The hard state (term and vote) is older than the log: its term is 2, but entry 10 has term 3",
    });
  });
});
