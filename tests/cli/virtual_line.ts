import { SimulatedWorld } from "../../src/tools/simulator/world/simulated_runtime.ts";
import { drain } from "../kit/microtask_drain.ts";
import { settle } from "../kit/waiting.ts";
import { FakeHost } from "./fake_host.ts";
import { loadedCatalogue } from "./loaded_catalogue.ts";
import { type Ran, runLine, type World } from "./run_line.ts";

/** An event that a test causes while the command runs. */
export interface TimedAction {
  /** Virtual milliseconds after the start of the command. */
  readonly atMs: number;
  readonly act: () => void;
}

/** Like `runLine`, but waits take no real time, and the load of the machine has no effect. */
export function runVirtualLine(
  line: string | readonly string[],
  options: Omit<World, "runtime" | "catalogue"> & { readonly action?: TimedAction } = {},
): Promise<Ran> {
  const { host = new FakeHost(), action, ...rest } = options;
  const world = new SimulatedWorld({ seed: 1, drain });
  const runtime = world.addMachine("desk").boot();
  host.nowMs = () => runtime.clock.nowMs() + host.aheadMs;
  if (action !== undefined) runtime.clock.setTimer(action.act, action.atMs);
  return settle(world, runLine(line, { ...rest, host, runtime, catalogue: loadedCatalogue }));
}
