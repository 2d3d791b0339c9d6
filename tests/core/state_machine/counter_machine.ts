/** A minimal state machine. Each command adds one byte to a sum, and the query reads the sum. */
import { BadDataError } from "../../../src/base/errors.ts";
import type { ApplyContext, StateMachine } from "../../../src/core/state_machine/state_machine.ts";

const REFUSED = Uint8Array.of(0xff);

function encodeSum(sum: number): Uint8Array {
  const bytes = new Uint8Array(8);
  new DataView(bytes.buffer).setFloat64(0, sum);
  return bytes;
}

/** Decodes a result of {@linkcode CounterMachine}. Returns NaN for a rejection. */
export function decodeSum(result: Uint8Array): number {
  if (result.length !== 8) return Number.NaN;
  return new DataView(result.buffer, result.byteOffset, 8).getFloat64(0);
}

export class CounterMachine implements StateMachine {
  /** The contexts of all applied commands, in order. */
  readonly contexts: ApplyContext[] = [];
  #sum = 0;

  apply(command: Uint8Array, context: ApplyContext): Uint8Array {
    this.contexts.push({ ...context });
    if (command.length !== 1) return REFUSED;
    this.#sum += command[0]!;
    return encodeSum(this.#sum);
  }

  query(query: Uint8Array): Uint8Array {
    return query.length === 0 ? encodeSum(this.#sum) : REFUSED;
  }

  takeSnapshot(): Iterator<Uint8Array, void> {
    return [encodeSum(this.#sum)].values() as Iterator<Uint8Array, void>;
  }

  async restoreSnapshot(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const bytes: number[] = [];
    for await (const chunk of chunks) bytes.push(...chunk);
    if (bytes.length !== 8) throw new BadDataError(`The sum has ${bytes.length} bytes`, []);
    this.#sum = decodeSum(Uint8Array.from(bytes));
  }
}
