/** Runs `raft bench` with just enough operations to show that it measures. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { describe } from "node:test";
import { itWithKeys } from "../kit/shared_cluster.ts";

const FIELDS = [
  ...["operation", "clients", "inFlight", "valueBytes", "seconds", "operations", "errors"],
  ...["opsPerSecond", "p50Micros", "p95Micros", "p99Micros", "p999Micros", "maxMicros"],
];

describe("raft bench", () => {
  itWithKeys("reports all documented fields, and --verify finds no loss", async (context) => {
    const { cluster, folder } = context;
    const file = join(folder, "acknowledged");
    const words = ["--for", "5m", "--count", "50", "--in-flight", "16", "--clients", "4"];
    const put = await cluster.document(["bench", "put", ...words, "--acknowledged", file]);
    for (const field of FIELDS) assert.ok(field in put, field);
    assert.deepEqual([put.inFlight, put.clients, put.valueBytes], [16, 4, 128]);
    const mixed = await cluster.document(["bench", "mixed", "--keys", "100", ...words]);
    for (const { operations, errors } of [put, mixed]) {
      assert.deepEqual([operations, errors], [50, 0]);
    }
    assert.equal((await cluster.document(["bench", "get", "--verify", file])).lost, 0);
  });
});
