import type { SimulatedMachine } from "../../../src/tools/simulator/world/simulated_runtime.ts";
import { LineWorld, type RunningLine } from "./line_world.ts";

/** Where a node listens. */
export function nodeAddress(id: number): string {
  return `node-${id}:7238`;
}

/** Nodes that `raft start` runs on virtual time, each on a machine of its own. */
export class NodeLines extends LineWorld {
  readonly #machines = new Map<number, SimulatedMachine>();

  constructor(seed: number) {
    super(seed, { nodeCount: 0 });
  }

  /** Starts a node with these flags, again where it has run before; lines ask it from now on. */
  startNode(id: number, flags = ""): RunningLine {
    const machine = this.#machines.get(id) ?? this.world.addMachine(`node-${id}`);
    this.#machines.set(id, machine);
    const line = `start --id ${id} --listen ${nodeAddress(id)} --insecure --log-level error`;
    const running = this.start(flags === "" ? line : `${line} ${flags}`, machine);
    this.endpoints = [...this.#machines.keys()].filter((one) => this.isUp(one)).map(nodeAddress);
    return running;
  }

  /** Kills a node; lines ask the others. */
  stopNode(id: number): void {
    this.#machines.get(id)!.crash("kill");
    this.endpoints = this.endpoints.filter((address) => address !== nodeAddress(id));
  }

  /** The machine of a node, with its disk. */
  machineOf(id: number): SimulatedMachine {
    return this.#machines.get(id)!;
  }

  /** Whether a node runs. */
  isUp(id: number): boolean {
    return (this.#machines.get(id)?.runtime ?? null) !== null;
  }
}
