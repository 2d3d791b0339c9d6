/**
 * Serves the live queries of a `TestReplica`. Results arrive without any virtual time, and a
 * subscription continues after the replica has replaced its state machine.
 *
 * @module
 */
import { AbortedError } from "../../base/errors.ts";
import type { Bytes, Index, LogTimeMs } from "../../base/types.ts";
import type { OpenWatch, WatchReader } from "../../client/watch_opener.ts";
import type { CommandGate } from "../../core/state_machine/exactly_once/command_gate.ts";
import type {
  MachineWatches,
  WatchHandle,
  WatchHost,
} from "../../core/state_machine/machine_watches.ts";

interface Replica {
  readonly clock: WatchHost["clock"];
  readonly index: Index;
  readonly logTimeMs: LogTimeMs;
}

export class TestSubscriptions {
  readonly #watchHandles = new Map<WatchReader, WatchHandle | null>();
  #watches!: MachineWatches;

  /** Moves all subscriptions to the state machine of `gate`. */
  attach(gate: CommandGate, replica: Replica): void {
    this.#watches = gate.store.watches!;
    this.#watches.serveQueries!({
      clock: replica.clock,
      appliedIndex: () => replica.index,
      queryContext: () => gate.activeVersion.queryContext({ logTimeMs: replica.logTimeMs }),
      wake: () => this.deliver(),
    });
    for (const reader of this.#watchHandles.keys()) this.#openWatch(reader);
  }

  open(reader: WatchReader, signal: AbortSignal | undefined): OpenWatch {
    const close = (): void => {
      signal?.removeEventListener("abort", abort);
      this.#watchHandles.get(reader)?.end();
      this.#watchHandles.delete(reader);
    };
    const abort = (): void => {
      close();
      reader.failed(new AbortedError(signal!, "no"));
    };
    signal?.addEventListener("abort", abort);
    this.#openWatch(reader);
    return { processHold: { enter: () => {}, leave: () => {} }, catchUp: () => {}, close };
  }

  deliver(): void {
    while (this.#watches.isBehind) this.#watches.catchUp();
  }

  #openWatch(reader: WatchReader): void {
    this.#watchHandles.get(reader)?.end();
    const handle = this.#watches.open(reader.request(), {
      takesMore: true,
      told: (_, result) => reader.received(result as Bytes),
      ended: () => {},
      failed: (_, error) => {
        this.#watchHandles.delete(reader);
        reader.failed(error);
      },
    }, 0);
    this.#watchHandles.set(reader, handle);
    this.deliver();
  }
}
