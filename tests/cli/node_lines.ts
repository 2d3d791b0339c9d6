import type { SimulatedMachine } from "../../src/tools/simulator/world/simulated_runtime.ts";
import { LineWorld, type RunningLine } from "./line_world.ts";
import { overrideFlags } from "../kit/override_flags.ts";

export function nodeAddress(id: number): string {
  return `node-${id}:7238`;
}

/** Runs nodes with `raft start` on virtual time, each on its own machine. */
export class NodeLines extends LineWorld {
  readonly #machines = new Map<number, SimulatedMachine>();

  constructor(seed: number) {
    super(seed, { nodeCount: 0 });
  }

  /** Starts or restarts a node, and adds it to the endpoints that commands use. */
  startNode(id: number, flags = ""): RunningLine {
    const machine = this.#machines.get(id) ?? this.world.addMachine(`node-${id}`);
    this.#machines.set(id, machine);
    const line = `start --id ${id} --listen ${nodeAddress(id)} --log-level error`;
    const running = this.start(overrideFlags(`${line} ${flags}`.trimEnd().split(" ")), machine);
    this.endpoints = [...this.#machines.keys()].filter((one) => this.isUp(one)).map(nodeAddress);
    return running;
  }

  /** Kills a node and removes it from the endpoints. */
  stopNode(id: number): void {
    this.#machines.get(id)!.crash("kill");
    this.endpoints = this.endpoints.filter((address) => address !== nodeAddress(id));
  }

  machineOf(id: number): SimulatedMachine {
    return this.#machines.get(id)!;
  }

  isUp(id: number): boolean {
    return (this.#machines.get(id)?.runtime ?? null) !== null;
  }
}
