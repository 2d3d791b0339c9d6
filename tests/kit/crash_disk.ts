/**
 * A disk for crash-point tests, built on simulated_namespace.ts without a clock. Calls take effect
 * immediately and in order. A callback runs before and after each effect, and in the middle of each
 * write. The callback can fork the disk, so a test can crash the fork without rerunning the
 * operation up to that point.
 */
import { assert } from "../../src/base/assert.ts";
import {
  type Clock,
  type File,
  FileError,
  type FileSystem,
  type Network,
  type Runtime,
} from "../../src/base/runtime/runtime.ts";
import { Prng } from "../../src/tools/simulator/prng.ts";
import type { PowerLoss } from "../../src/tools/simulator/world/power_loss.ts";
import type { DiskCallKind } from "../../src/tools/simulator/world/simulated_disk.ts";
import type { SimulatedInode } from "../../src/tools/simulator/world/simulated_inode.ts";
import { SimulatedNamespace } from "../../src/tools/simulator/world/simulated_namespace.ts";

/** The kernel processes a write one page at a time. */
const PAGE_BYTES = 4096;

export interface CrashInstant {
  readonly kind: DiskCallKind;
  readonly path: string;
  readonly progress: "not done" | "half done" | "done";
}

export class CrashDisk {
  /** Called synchronously at each crash point. */
  onInstant: ((instant: CrashInstant) => void) | null = null;
  readonly #names: SimulatedNamespace;
  #changeCount = 0;

  constructor(names: SimulatedNamespace = new SimulatedNamespace(new Prng("crash disk"))) {
    this.#names = names;
  }

  /** Increases with every change to the disk. */
  get changeCount(): number {
    return this.#changeCount;
  }

  /** The number of directory changes that are not durable yet. */
  get unsyncedNames(): number {
    return this.#names.unsyncedCount;
  }

  fork(): CrashDisk {
    return new CrashDisk(this.#names.fork());
  }

  /** Discards the unsynced changes that `loss` selects. */
  losePower(loss: PowerLoss): void {
    this.#names.losePower(loss);
    this.#changeCount += 1;
  }

  /** A fingerprint. Two disks with the same fingerprint behave identically from now on. */
  describe(): string {
    return this.#names.fingerprint();
  }

  /** The file's content as a process would read it, or null if the file does not exist. */
  content(path: string): Uint8Array | null {
    return this.#names.content(path);
  }

  list(path: string): string[] {
    return this.#names.list(path);
  }

  /** Creates a runtime on this disk, with a frozen clock and seeded randomness. */
  boot(seed: string): Runtime {
    const clock: Clock = {
      nowMs: () => 0,
      wallMs: () => 0,
      setTimer: () => null,
      clearTimer: () => {},
      defer: (callback) => queueMicrotask(callback),
    };
    const network: Network = {
      listen: () => Promise.reject(new Error("There is no network")),
      connect: () => Promise.reject(new Error("There is no network")),
    };
    const random = new Prng(seed);
    return { name: "crash disk", version: "1", network, files: this.#files(), clock, random };
  }

  #files(): FileSystem {
    const names = this.#names;
    const call = <Result>(kind: DiskCallKind, path: string, effect: () => Result) =>
      this.#call({ kind, path, effect });
    const change = <Result>(kind: DiskCallKind, path: string, effect: () => Result) =>
      this.#call({ kind, path, effect, changes: true });
    return {
      open: (path, mode) => this.#open(path, mode),
      readDirectory: (path) => call("readDirectory", path, () => names.list(path)),
      makeDirectory: (path) => this.#makeDirectory(path),
      rename: (from, to) => change("rename", to, () => names.rename(from, to)),
      remove: (path) => change("remove", path, () => names.remove(path)),
      removeDirectory: (path) => change("remove", path, () => names.removeDirectory(path)),
      size: (path) => call("size", path, () => names.file(path)?.sizeBytes ?? null),
      freeBytes: (path) => call("freeBytes", path, () => null),
      syncDirectory: (path) => change("syncDirectory", path, () => names.beginSync(path)()),
      lock: (path) => call("lock", path, () => ({ release: () => call("unlock", path, () => {}) })),
      lockHolder: (path) => call("lock", path, () => null),
    };
  }

  async #call<Result>(
    { kind, path, effect, changes = false }: {
      readonly kind: DiskCallKind;
      readonly path: string;
      readonly effect: () => Result;
      readonly changes?: boolean;
    },
  ): Promise<Result> {
    this.onInstant?.({ kind, path, progress: "not done" });
    const result = effect();
    if (changes) this.#changeCount += 1;
    this.onInstant?.({ kind, path, progress: "done" });
    return result;
  }

  /** Creates one level at a time, like `mkdir -p`. */
  async #makeDirectory(path: string): Promise<void> {
    const parts = path.split("/").filter((part) => part !== "");
    const kind = "makeDirectory";
    this.onInstant?.({ kind, path, progress: "not done" });
    for (let count = 1; count <= parts.length; count += 1) {
      const before = this.#names.unsyncedCount;
      this.#names.makeDirectory(`/${parts.slice(0, count).join("/")}`);
      if (this.#names.unsyncedCount > before) this.#changeCount += 1;
      const progress = count === parts.length ? "done" : "half done";
      this.onInstant?.({ kind, path, progress });
    }
  }

  async #open(path: string, mode: "read" | "write" | "create"): Promise<File> {
    this.onInstant?.({ kind: "open", path, progress: "not done" });
    const known = this.#names.file(path);
    if (known === null && mode === "read") {
      throw new FileError("ENOENT", path, `Cannot open "${path}": there is no such file`);
    }
    if (known !== null && mode === "create") {
      throw new FileError("EEXIST", path, `Cannot create "${path}": it exists`);
    }
    const inode = known ?? this.#names.create(path);
    if (known === null) this.#changeCount += 1;
    this.onInstant?.({ kind: "open", path, progress: "done" });
    const call = <Result>(kind: DiskCallKind, effect: () => Result, changes = false) =>
      this.#call({ kind, path, effect, changes });
    return {
      path,
      write: (parts, position) => {
        assert(mode !== "read", () => `"${path}" is open for reading`);
        this.#write({ inode, path, parts, position });
      },
      sync: (done) => {
        const synced = call("sync", () => inode.completeSync(inode.beginSync()), true);
        synced.then(() => done(null), done);
      },
      read: (target, position) => call("read", () => inode.read(target, position)),
      readNow: (target, position) => inode.read(target, position),
      size: () => call("size", () => inode.sizeBytes),
      truncate: (bytes) => call("truncate", () => inode.truncate(bytes), true),
      reserve: (bytes) =>
        call("reserve", () => {
          assert(inode.sizeBytes === 0, () => `"${path}" has ${inode.sizeBytes} bytes`);
          inode.truncate(bytes);
          return true;
        }, true),
      forget: () => {},
      close: () => call("close", () => {}),
    };
  }

  /**
   * The kernel writes from the start, by pages or parts. A killed process or a full disk can stop
   * it after any of them. One adapter (system_files.ts) writes the first part last, so the other
   * parts can also exist without the first.
   */
  #write({ inode, path, parts, position }: {
    readonly inode: SimulatedInode;
    readonly path: string;
    readonly parts: readonly Uint8Array[];
    readonly position: number;
  }): void {
    const halfDone = (): void => {
      this.#changeCount += 1;
      this.onInstant?.({ kind: "write", path, progress: "half done" });
    };
    this.onInstant?.({ kind: "write", path, progress: "not done" });
    const end = parts.reduce((sum, part) => sum + part.length, position);
    if (parts.length > 1) this.#writeFirstPartLast({ inode, parts, position, halfDone });
    const middle = Math.floor((position + end) / 2 / PAGE_BYTES) * PAGE_BYTES;
    let at = position;
    for (const part of parts) {
      const head = part.subarray(0, Math.max(0, middle - at));
      if (head.length > 0) inode.write(head, at);
      if (at < middle && at + part.length > middle) halfDone();
      if (head.length < part.length) inode.write(part.subarray(head.length), at + head.length);
      at += part.length;
      if (at < end) halfDone();
    }
    this.#changeCount += 1;
    this.onInstant?.({ kind: "write", path, progress: "done" });
  }

  /** Exposes a crash point with all parts written but the first, then restores the file. */
  #writeFirstPartLast({ inode, parts, position, halfDone }: {
    readonly inode: SimulatedInode;
    readonly parts: readonly Uint8Array[];
    readonly position: number;
    readonly halfDone: () => void;
  }): void {
    const { sizeBytes } = inode;
    const start = position + (parts[0]?.length ?? 0);
    const end = parts.reduce((sum, part) => sum + part.length, position);
    const before = new Uint8Array(Math.max(0, Math.min(end, sizeBytes) - start));
    inode.read(before, start);
    let at = start;
    for (const part of parts.slice(1)) {
      inode.write(part, at);
      at += part.length;
    }
    halfDone();
    if (end > sizeBytes) inode.truncate(sizeBytes);
    inode.write(before, start);
  }
}
