/** Many connections can exceed the total memory limit while each stays within its own limit. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { CLIENTS_HELD_BYTES_MAX } from "../../../../src/base/limits.ts";
import { type BufferHolder, MemoryLimit } from "../../../../src/server/node/port/memory_limit.ts";
import { LimitReports } from "../../../../src/core/driver/limit_reports.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import { DriverClock } from "../../../core/driver/driver_world.ts";

const TENTH = CLIENTS_HELD_BYTES_MAX / 10;

describe("MemoryLimit", () => {
  it("closes the largest connections of the client that uses the most memory, until the total is within the limit", async () => {
    const clock = new DriverClock();
    const reports = new LimitReports(clock, silentLogger);
    const names: string[] = [];
    const limit = new MemoryLimit(clock, reports);
    const connect = (clientName: string, tenths: number): void => {
      const holder: BufferHolder = {
        clientName,
        heldBytes: tenths * TENTH,
        unsentBytes: 0,
        cut: () => {
          limit.delete(holder);
          names.push(`${clientName} ${tenths}`);
        },
      };
      limit.add(holder);
      limit.startChecks();
    };
    connect("careful", 4);
    for (const tenths of [1, 2, 3]) connect("greedy", tenths);
    await clock.pass(1_000);
    assert.deepEqual([names, limit.isReached], [[], false], "exactly at the limit");
    connect("greedy", 1);
    assert.equal(limit.isReached, true);
    await clock.pass(1_000);
    assert.deepEqual(names, ["greedy 3"]);
    assert.equal(reports.rejectionCounts["bytes_of_clients"], 1);
  });
});
