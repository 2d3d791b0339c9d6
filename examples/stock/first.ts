/**
 * The first release of a state machine that counts items in stock. It has a deliberate bug: a
 * client can take more items than are in stock. second.ts fixes the bug with a rolling upgrade.
 *
 * Usage: raft start --id 1 --bootstrap --state-machine first.ts
 *
 * Then, in another terminal:
 *
 *   raft propose "add 5"
 *   raft propose "take 7"
 *   raft query all         # prints {"count":-2}
 */
import { joinChunks, type StateMachine } from "raft";

const encode = (value: unknown) => new TextEncoder().encode(JSON.stringify(value));
const decode = (bytes: Uint8Array) => new TextDecoder().decode(bytes);

/** A command is `add N` or `take N`. */
export default class Stock implements StateMachine {
  #state = { count: 0 };

  /**
   * Rejects an unknown command before it is appended to the log. This includes the commands that
   * later releases add.
   */
  refusal(command: Uint8Array): string | null {
    return /^(add|take) \d+$/.test(decode(command)) ? null : "want: add N, or take N";
  }

  apply(command: Uint8Array): Uint8Array {
    const [verb, amount] = decode(command).split(" ");
    this.#state.count += verb === "add" ? Number(amount) : -Number(amount);
    return this.query();
  }

  query(): Uint8Array {
    return encode(this.#state);
  }

  *takeSnapshot(): Generator<Uint8Array, void> {
    yield encode(this.#state);
  }

  async restoreSnapshot(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    this.#state = JSON.parse(decode(await joinChunks(chunks)));
  }
}
