import {
  runtimeContract,
  type RuntimeHarness,
} from "../../../../src/tools/testing/runtime_contract.ts";
import { SimulatedWorld } from "../../../../src/tools/simulator/world/simulated_runtime.ts";
import { drain } from "../../../kit/microtask_drain.ts";
import { settle } from "../../../kit/waiting.ts";

async function createHarness(seed: number): Promise<RuntimeHarness> {
  // The latency is constant, because the contract needs messages that arrive in the same turn.
  const loopbackLatency = { minMs: 0.0625, typicalMs: 0.0625, tailChance: 0, tailMs: 0 };
  const world = new SimulatedWorld({
    seed,
    drain,
    network: { loopbackLatency, splitChance: 0 },
  });
  const machine = world.addMachine("one");
  const silent = world.addMachine("silent");
  const runtime = machine.boot();
  silent.boot();
  silent.crash("power_loss");
  const run = (body: () => Promise<void>) => settle(world, body(), Infinity);
  await run(() => runtime.files.makeDirectory("/data"));
  return {
    runtime,
    host: "one",
    directory: "/data",
    run,
    silentAddress: () => Promise.resolve({ host: "silent", port: 7238 }),
    dispose: () => Promise.resolve(),
  };
}

let seed = 0;
runtimeContract({ name: "simulated", createHarness: () => createHarness(seed++) });
