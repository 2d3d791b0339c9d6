import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Transition } from "../../../src/core/consensus/tracing.ts";
import { type LogFields, silentLogger } from "../../../src/base/logger.ts";
import { TraceWriter } from "../../../src/cli/output/trace_writer.ts";
import { SimulatedWorld } from "../../../src/tools/simulator/world/simulated_runtime.ts";

const start: Transition = {
  name: "InitState",
  nid: "1",
  state: { term: 1, vote: "0", commit: 0 },
  role: "StateFollower",
  log: 1,
  conf: [["1"], []],
};

async function inWorld(
  body: (world: SimulatedWorld, path: string) => Promise<void>,
): Promise<void> {
  const world = new SimulatedWorld({
    seed: 1,
    onError: (error) => {
      throw error;
    },
  });
  const done = body(world, "trace.ndjson");
  await world.scheduler.run({ untilMs: 1000 });
  await done;
}

describe("TraceWriter", () => {
  it("appends one line per transition to an existing file", () =>
    inWorld(async (world, path) => {
      const runtime = world.addMachine("one").boot();
      for (const nid of ["1", "2"]) {
        const writer = await TraceWriter.open(runtime, path, silentLogger);
        writer.tracer({ ...start, nid });
        await writer.close();
      }
      const file = await runtime.files.open(path, "read");
      const bytes = new Uint8Array(await file.size());
      await file.read(bytes, 0);
      const lines = new TextDecoder().decode(bytes).trimEnd().split("\n");
      const second = String(lines[0]!.length + 1).padStart(16, "0");
      assert.deepEqual(lines.map((line) => JSON.parse(line)), [
        { tag: "trace", ts: "0000000000000000", event: start },
        { tag: "trace", ts: second, event: { ...start, nid: "2" } },
      ]);
      // etcd's validate.sh sorts the lines by this key.
      const keys = lines.map((line) => line.split(":").slice(2).join(":"));
      assert.ok(keys[0]! < keys[1]! && keys[1]!.startsWith(`"${second}"`), keys.join("\n"));
    }));

  it("logs one error and does not throw if the disk is full", () =>
    inWorld(async (world, path) => {
      const errors: LogFields[] = [];
      const machine = world.addMachine("one");
      const runtime = machine.boot();
      const logger = {
        ...silentLogger,
        error: (_: string, fields: LogFields = {}) => void errors.push(fields),
      };
      const writer = await TraceWriter.open(runtime, path, logger);
      machine.disk.faults.capacityBytes = 0;
      for (let i = 0; i < 3; i += 1) {
        writer.tracer(start);
        await new Promise<void>((resolve) => runtime.clock.setTimer(resolve, 1));
      }
      assert.equal(errors.length, 1);
      assert.equal(errors[0]?.["path"], path);
    }));
});
