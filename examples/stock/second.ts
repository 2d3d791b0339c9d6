/**
 * The second release of the state machine in first.ts. At version 1, it behaves exactly like the
 * first release, including the bug. At version 2, it refuses to take more items than are in stock,
 * and it accepts the new command "reserve".
 *
 * Usage: raft start --id 1 --bootstrap --state-machine second.ts
 *
 * To upgrade a cluster that runs first.ts, follow docs/guides/state-machine-upgrades.md.
 */
import { type ApplyContext, joinChunks, type Versioned, type VersionedStateMachine } from "raft";

const encode = (value: unknown) => new TextEncoder().encode(JSON.stringify(value));
const decode = (bytes: Uint8Array) => new TextDecoder().decode(bytes);

/** A command is `add N`, `take N` or `reserve N`. */
export default class Stock implements VersionedStateMachine {
  readonly machineVersions = { oldest: 1, newest: 2 };
  #state: { count: number; reserved?: number } = { count: 0 };

  versionOf(command: Uint8Array): number {
    return decode(command).startsWith("reserve ") ? 2 : 1;
  }

  /**
   * Called when the cluster switches to version 2. Before that, the state has no `reserved` field,
   * so results and snapshots are identical to those of the first release.
   */
  upgrade(): void {
    this.#state.reserved = 0;
  }

  refusal(command: Uint8Array): string | null {
    return /^(add|take|reserve) \d+$/.test(decode(command)) ? null : "want: add, take or reserve N";
  }

  apply(command: Uint8Array, { version }: Versioned<ApplyContext>): Uint8Array {
    const [verb, text] = decode(command).split(" ");
    const amount = Number(text);
    const state = this.#state;
    if (version >= 2 && verb !== "add" && amount > state.count) return encode("not enough");
    state.count += verb === "add" ? amount : -amount;
    if (verb === "reserve") state.reserved! += amount;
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
