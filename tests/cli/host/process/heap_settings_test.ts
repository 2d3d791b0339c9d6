import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { heapSettings, usesBuiltInStore } from "../../../../src/cli/host/process/heap_settings.ts";

const MIB = 1024 * 1024;

describe("heapSettings", () => {
  it("makes the allocator return freed memory to the OS quickly only if the machine is known to have at most 512 MiB", () => {
    const delays = [0, 192, 512, 513].map((size) =>
      heapSettings(size * MIB)["MIMALLOC_PURGE_DELAY"]
    );
    assert.deepEqual(delays, [undefined, "100", "100", undefined]);
  });

  it("makes the allocator return the gaps between values only below a limit of 1 GiB", () => {
    const given = [0, 640, 1024].map((size) => heapSettings(size * MIB)["MIMALLOC_PURGE_HOLES"]);
    assert.deepEqual(given, [undefined, "1", undefined]);
  });

  it("stops the program for collections only under a limit that keeps the pauses short", () => {
    const given = [0, 256, 512].map((size) => heapSettings(size * MIB)["BUN_JSC_useConcurrentGC"]);
    assert.deepEqual(given, [undefined, "0", undefined]);
  });

  it("collects garbage more often only if the node certainly runs the built-in store", () => {
    const youngMiB = (args: string[], environment = {}, limitMiB = 0) => {
      const settings = heapSettings(limitMiB * MIB, usesBuiltInStore(args, environment));
      return Number(settings["BUN_JSC_gcMaxHeapSize"]) / MIB;
    };
    assert.equal(youngMiB(["start", "--data", "config"], { RAFT_CONFIG: "" }), 10);
    assert.equal(youngMiB(["start"], {}, 512), 8);
    assert.equal(youngMiB(["start", "--data", "sql"]), 10);
    assert.equal(youngMiB(["start", "--store", "sql"]), 24);
    assert.equal(youngMiB(["start", "--store=sql"]), 24);
    assert.equal(youngMiB(["start"], { RAFT_STORE: "sql" }), 24);
    assert.equal(youngMiB(["start", "--store", "sql"], {}, 512), 8);
    for (const flag of ["--state-machine", "--state-machine=a.ts", "--config", "--config=a"]) {
      assert.equal(youngMiB(["start", flag]), 24, flag);
    }
    for (const name of ["RAFT_STATE_MACHINE", "RAFT_CONFIG"]) {
      assert.equal(youngMiB(["start"], { [name]: "a" }), 24, name);
    }
  });
});
