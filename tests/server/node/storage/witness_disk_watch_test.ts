import assert from "node:assert/strict";
import { it } from "node:test";
import { setImmediate } from "node:timers/promises";
import { WITNESS_PROBE_MS, WITNESS_PROBE_WRITE_MS } from "../../../../src/base/limits.ts";
import { watchWitnessDisk } from "../../../../src/server/node/storage/witness_disk_watch.ts";
import { ManualClock } from "../../../kit/manual_clock.ts";

it("watchWitnessDisk writes one block per write interval", async () => {
  const clock = new ManualClock();
  const writtenAtMs: number[] = [];
  watchWitnessDisk({
    clock,
    directory: {
      probeWrites: (depth) => {
        if (depth === "write") writtenAtMs.push(clock.atMs - WITNESS_PROBE_MS);
        return Promise.resolve();
      },
    },
    signal: new AbortController().signal,
    report: (fault) => assert.equal(fault, null),
  });
  for (const tick of clock.dueUntil(3 * WITNESS_PROBE_WRITE_MS)) {
    tick();
    await setImmediate();
  }
  assert.deepEqual(writtenAtMs, [0, WITNESS_PROBE_WRITE_MS, 2 * WITNESS_PROBE_WRITE_MS]);
});
