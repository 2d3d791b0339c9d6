/**
 * In-memory stores that a test can kill. Only data written to `Disk` survives. Tests create faulty
 * stores by overriding a method.
 */
import { StorageError } from "../../../src/base/errors.ts";
import type {
  HardState,
  HardStateStore,
} from "../../../src/core/storage/directory/hard_state_store.ts";
import type { ObjectStore } from "../../../src/core/storage/snapshots/object_store.ts";
import type { HardStateWorld } from "../../../src/tools/testing/hard_state_contract.ts";
import type { SnapshotWorld } from "../../../src/tools/testing/snapshot_contract.ts";

export type Disk = Map<string, unknown>;

/** Simulates disk latency with a few microtasks. */
export async function wait(): Promise<void> {
  for (let turn = 0; turn < 3; turn += 1) await Promise.resolve();
}

/** Stores the term and the vote atomically. */
export class MemoryHardState implements HardStateStore {
  state: HardState;
  isBroken = false;
  protected readonly disk: Disk;
  #saving: Promise<void> = Promise.resolve();

  constructor(disk: Disk) {
    this.disk = disk;
    this.state = this.load();
  }

  save(state: HardState): Promise<void> {
    const saved = this.isBroken
      ? Promise.reject(new StorageError("Broken by a test"))
      : this.store(state).then(() => void (this.state = state));
    this.#saving = saved.catch(() => {});
    return saved;
  }

  close(): Promise<void> {
    return this.#saving;
  }

  protected load(): HardState {
    return this.disk.get("state") as HardState ?? { currentTerm: 0, votedFor: 0 };
  }

  protected async store(state: HardState): Promise<void> {
    await wait();
    this.disk.set("state", state);
    await wait();
  }
}

export function hardStateWorld(
  open: (disk: Disk) => MemoryHardState = (disk) => new MemoryHardState(disk),
): HardStateWorld {
  let disk: Disk = new Map();
  return {
    open: async () => open(disk),
    restart: async () => open(disk = new Map(disk)),
    failNextSave: (store) => void ((store as MemoryHardState).isBroken = true),
  };
}

export class MemoryObjects implements ObjectStore {
  isBroken = false;
  protected readonly disk: Disk;

  constructor(disk: Disk) {
    this.disk = disk;
  }

  async put(name: string, bytes: Uint8Array): Promise<void> {
    await wait();
    if (this.isBroken) {
      this.isBroken = false;
      throw new Error("Broken by a test");
    }
    this.disk.set(name, bytes);
    await wait();
  }

  async get(name: string): Promise<Uint8Array | null> {
    await wait();
    return this.disk.get(name) as Uint8Array ?? null;
  }

  async remove(name: string): Promise<void> {
    await wait();
    this.disk.delete(name);
  }

  async list(): Promise<string[]> {
    return [...this.disk.keys()];
  }

  async close(): Promise<void> {}
}

export function snapshotWorld(
  open: (disk: Disk) => MemoryObjects = (disk) => new MemoryObjects(disk),
): SnapshotWorld {
  let disk: Disk = new Map();
  return {
    open: async () => open(disk),
    restart: async () => open(disk = new Map(disk)),
    failNextPut: (store) => void ((store as MemoryObjects).isBroken = true),
  };
}
