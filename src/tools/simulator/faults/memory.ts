/**
 * Takes the memory of nodes away, as another program in their containers would.
 *
 * @module
 */
import type { MemoryGauge, MemoryReading } from "../../../base/runtime/runtime.ts";
import { drawNode, type FaultContext } from "./fault_context.ts";

const LIMIT_BYTES = 1024 * 1024 * 1024;
/** The use of a node during a shortage. It is so low that even a tiny state counts as the cause. */
const OWN_BYTES = 1024 * 1024;

export class SimulatedMemory implements MemoryGauge {
  /** The number of active faults. */
  shortageCount = 0;

  read(): MemoryReading {
    return { limitBytes: LIMIT_BYTES, usedBytes: this.shortageCount > 0 ? LIMIT_BYTES : 0 };
  }

  ownBytes(): number {
    return this.shortageCount > 0 ? OWN_BYTES : 0;
  }

  collectGarbage(): void {}
}

export function memoryShort(fault: FaultContext): void {
  const { prng, cluster } = fault;
  const nodes = prng.chance(0.6) ? [drawNode(fault)] : cluster.nodes;
  fault.addToTimeline(`nodes ${nodes.map(({ id }) => id).join(", ")} are short of memory`);
  for (const { machine: { memory } } of nodes) {
    if (!(memory instanceof SimulatedMemory)) continue;
    memory.shortageCount += 1;
    fault.onEnd(() => memory.shortageCount -= 1);
  }
}
