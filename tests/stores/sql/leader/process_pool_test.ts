import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { setImmediate } from "node:timers/promises";
import { collectGarbage } from "../../../../src/adapters/process/collect_garbage.ts";
import { ProcessPool } from "../../../../src/stores/sql/leader/process_pool.ts";
import type {
  PipelineCall,
  ServiceParts,
  Task,
  Worker,
} from "../../../../src/stores/sql/leader/service_parts.ts";
import type {
  SqlProcessListener,
  SqlReport,
} from "../../../../src/stores/sql/protocol/sql_process.ts";
import { ManualMemory, MIB } from "../../../kit/manual_memory.ts";

/** A pool with one started reader. The test decides when a process reports, and how late. */
function createPool(limits = {}, limitMib = 1024) {
  let nowMs = 0;
  const memory = new ManualMemory(limitMib * MIB);
  const parts = {
    host: { clock: { nowMs: () => nowMs }, memory },
    machine: { pageCheck: { settings: null } },
    limits,
    startProcess: (_: string, listener: SqlProcessListener) => ({ listener, send() {} }),
  } as unknown as ServiceParts;
  const send = (worker: Worker): void => pool.send(worker, {} as Task, { type: "drop", stream: 0 });
  const pool = new ProcessPool(parts, "", { started: send, reported() {}, exited() {} });
  const listenerOf = (worker: Worker): SqlProcessListener =>
    Reflect.get(worker.process, "listener");
  const readers = () => [...pool.workers].filter(({ purpose }) => purpose === "reads");
  const pick = () => pool.pickReader({ arrivedMs: nowMs } as PipelineCall);
  const finishTasks = (runMs: number) => {
    nowMs += runMs;
    for (const worker of readers()) {
      if (worker.tasks.length > 0) listenerOf(worker).reported({ status: "done" } as SqlReport);
    }
  };
  const queued = () => readers().map(({ tasks }) => tasks.length);
  const load = ({ runMs = 2, inFlight = 60, steps = 1_000 } = {}) => {
    for (let step = 0; step < steps; step += 1) {
      finishTasks(runMs);
      while (queued().reduce((sum, count) => sum + count) < inFlight) send(pick()!);
    }
  };
  pick();
  finishTasks(0);
  return { pool, memory, load, queued, readers, listenerOf };
}

describe("ProcessPool", () => {
  it("shares a sustained backlog between two readers, and lets the second become idle", () => {
    const { load, queued } = createPool();
    load();
    assert.deepEqual(queued().map((count) => count > 20), [true, true]);
    load({ runMs: 0.1 });
    assert.deepEqual(queued(), [60, 0]);
  });

  it("keeps one reader for quick reads, even after a pause", () => {
    const { load, queued } = createPool();
    load({ runMs: 0.1 });
    load({ runMs: 5_000, steps: 1 });
    load({ runMs: 0.1 });
    assert.deepEqual(queued(), [60]);
  });

  it("keeps one reader for one client with slow reads", () => {
    const { load, queued } = createPool();
    load({ runMs: 100, inFlight: 1 });
    assert.deepEqual(queued(), [1]);
  });

  it("respects the limit on readers", () => {
    const { load, queued } = createPool({ readers: 1 });
    load();
    assert.deepEqual(queued(), [60]);
  });

  it("keeps using the first reader if the second cannot start", () => {
    const { pool, load, queued, readers, listenerOf } = createPool();
    for (let step = 0; step < 1_000 && readers().length === 1; step += 1) load({ steps: 1 });
    listenerOf(readers()[1]!).exited("out of memory");
    assert.equal(pool.hasFailedStart, false);
    load();
    assert.deepEqual(queued(), [60]);
  });

  // The tasks refer to their calls, and so to the results of any later attempts.
  it("does not retain a second reader that has exited", async () => {
    const pools = Array.from({ length: 10 }, () => createPool());
    const exitedReaders = pools.map(({ load, readers, listenerOf }) => {
      load();
      const second = readers()[1]!;
      listenerOf(second).exited("out of memory");
      return new WeakRef(second);
    });
    // A WeakRef keeps its target until the current task ends.
    await setImmediate();
    collectGarbage();
    const retained = exitedReaders.filter((reader) => reader.deref() !== undefined);
    // The engine may find a stale reference on its stack.
    assert.ok(retained.length < pools.length / 2, `${retained.length} readers are retained`);
  });
});

describe("ProcessPool near its memory limit", () => {
  it("starts only as many readers as can grow at the same time", () => {
    const canAddThird = (limitMib: number) => {
      const { pool, load, readers } = createPool({}, limitMib);
      load();
      assert.equal(readers().length, 2);
      return pool.canAddReader("reads");
    };
    assert.deepEqual([256, 512].map(canAddThird), [false, true]);
  });

  it("starts no second reader for a backlog, and gives an existing one no more work", () => {
    const { memory, load, queued } = createPool({}, 256);
    memory.otherProcessBytes = 200 * MIB;
    load();
    assert.deepEqual(queued(), [60]);
    memory.otherProcessBytes = 100 * MIB;
    load();
    assert.deepEqual(queued().map((count) => count > 20), [true, true]);
    memory.otherProcessBytes = 200 * MIB;
    load();
    assert.deepEqual(queued(), [60, 0]);
  });

  it("queues a large request behind another task only if its copies fit", () => {
    const { pool, memory, load, readers } = createPool();
    const call = { body: new Uint8Array(2 * MIB) } as PipelineCall;
    const mayQueue = () => pool.hasMemoryToQueue(readers()[0]!, call);
    memory.otherProcessBytes = 950 * MIB;
    assert.equal(mayQueue(), true);
    load({ steps: 1 });
    assert.equal(mayQueue(), false);
    memory.otherProcessBytes = 724 * MIB;
    assert.equal(mayQueue(), true);
  });
});
