import type { HelperPipe } from "../../src/base/runtime/process.ts";
import type { SimulatedProcess } from "../../src/tools/simulator/world/simulated_process.ts";

class LineEnd implements HelperPipe {
  readonly #owner: SimulatedProcess;
  readonly #arrived: Uint8Array[] = [];
  #isOver = false;
  #wake: () => void = () => {};
  other!: LineEnd;

  constructor(owner: SimulatedProcess) {
    this.#owner = owner;
    owner.onCrash(() => this.close());
  }

  write(text: string): void {
    this.other.#receive(new TextEncoder().encode(text));
  }

  close(): void {
    this.other.#receive(null);
  }

  async *chunks(): AsyncIterable<Uint8Array> {
    for (;;) {
      const chunk = this.#arrived.shift();
      if (chunk !== undefined) yield chunk;
      else if (this.#isOver) return;
      else await new Promise<void>((resolve) => this.#wake = resolve);
    }
  }

  /** Queues a chunk, or null for end of stream, when the owning process next runs. */
  #receive(chunk: Uint8Array | null): void {
    this.#owner.schedule(() => {
      if (chunk === null) this.#isOver = true;
      else this.#arrived.push(chunk);
      this.#wake();
    }, 0);
  }
}

/** A simulated pipe between a guard and its partner process. It closes if either one crashes. */
export class LinePair {
  readonly first: HelperPipe;
  readonly second: HelperPipe;

  constructor(one: SimulatedProcess, other: SimulatedProcess) {
    const [first, second] = [new LineEnd(one), new LineEnd(other)];
    first.other = second;
    second.other = first;
    this.first = first;
    this.second = second;
  }
}
