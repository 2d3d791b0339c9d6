/**
 * An in-memory backup destination that the hosts of a fleet share, each through its own mount. File
 * writes are atomic, but a crash can happen between any two calls.
 */
import { NO_KEYS } from "../../../server/backup/encryption/backup_keys.ts";
import {
  type Destination,
  throwIfAborted,
} from "../../../server/backup/destination/destination.ts";
import { sleep } from "../../../base/runtime/next_turn.ts";
import { FileError } from "../../../base/runtime/runtime.ts";
import type { SimulatedRuntime } from "../world/simulated_runtime.ts";
import { simulatedKeys } from "./simulated_cipher.ts";

const STORE_NAME = "/backups";

export class SimulatedBackupStore {
  readonly files: Map<string, Uint8Array> = new Map();
  /** Called after a file was written. */
  onWrite: (name: string, writer: SimulatedRuntime) => void = () => {};
  /** Called before a file is removed. */
  onRemove: (name: string, remover: SimulatedRuntime) => void = () => {};
}

export class StoreMount {
  /** While the store is unmounted, calls go to a local directory at the mount point. */
  state: "mounted" | "unmounted" | "unreachable" = "mounted";
  latencyMs = 5;
  /** The text of the host's key file. Null starts the next process without `--backup-key`. */
  keyFile: string | null = null;
  readonly store: SimulatedBackupStore;
  readonly #mountPoint = new SimulatedBackupStore();

  constructor(store: SimulatedBackupStore) {
    this.store = store;
  }

  destinationFor(runtime: SimulatedRuntime): Destination {
    const readKeyFile = (): string => this.keyFile ?? "";
    const keys = this.keyFile === null ? NO_KEYS : simulatedKeys(runtime.clock, readKeyFile);
    const visit: Destination["open"] = (signal) => ({
      keys,
      list: async (prefix) =>
        [...(await this.#accessStore(runtime, signal)).files]
          .filter(([name]) => name.startsWith(prefix))
          .map(([name, { length }]) => ({ name, bytes: length })),
      async *listFolder(folder) {
        yield (await visit(signal).list(folder)).map(({ name }) => name);
      },
      listUnfinished: () => Promise.resolve([]),
      write: async (name, { totalBytes, chunks }) => {
        const bytes = new Uint8Array(totalBytes);
        let offset = 0;
        for await (const chunk of chunks) {
          bytes.set(chunk, offset);
          offset += chunk.length;
        }
        const store = await this.#accessStore(runtime, signal);
        store.files.set(name, bytes);
        store.onWrite(name, runtime);
      },
      read: async (name, { offset, bytes }) => {
        const content = (await this.#accessStore(runtime, signal)).files.get(name);
        if (content !== undefined) return content.slice(offset, offset + bytes);
        throw new FileError("ENOENT", name, `Cannot read "${name}": there is no such file`);
      },
      remove: async (name) => {
        const store = await this.#accessStore(runtime, signal);
        if (store.files.has(name)) store.onRemove(name, runtime);
        store.files.delete(name);
      },
    });
    return { name: STORE_NAME, open: visit };
  }

  async #accessStore(
    runtime: SimulatedRuntime,
    signal: AbortSignal,
  ): Promise<SimulatedBackupStore> {
    throwIfAborted(signal);
    await sleep(runtime.clock, this.latencyMs);
    if (this.state === "mounted") return this.store;
    if (this.state === "unmounted") return this.#mountPoint;
    throw new FileError("ETIMEDOUT", STORE_NAME, `"${STORE_NAME}" is unreachable`);
  }
}
