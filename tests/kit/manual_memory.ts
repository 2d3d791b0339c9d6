import type { MemoryGauge, MemoryReading } from "../../src/base/runtime/runtime.ts";

export const MIB: number = 2 ** 20;

/** A gauge whose figures the test sets. */
export class ManualMemory implements MemoryGauge {
  limitBytes: number;
  /** The live memory of this process. */
  liveBytes: () => number = () => 0;
  garbageBytes = 0;
  otherProcessBytes = 0;
  readCount = 0;

  constructor(limitBytes: number) {
    this.limitBytes = limitBytes;
  }

  read(): MemoryReading {
    this.readCount += 1;
    const { limitBytes } = this;
    return { limitBytes, usedBytes: this.ownBytes() + this.otherProcessBytes };
  }

  ownBytes(): number {
    return this.liveBytes() + this.garbageBytes;
  }

  collectGarbage(): void {
    this.garbageBytes = 0;
  }
}
