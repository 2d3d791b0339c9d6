/**
 * A simulated disk. Its contents persist across process restarts.
 *
 * A write is immediately visible to every reader. File contents are durable after the file is
 * synced, and its name after the directories on its path are synced. Concurrent calls can complete
 * in any order, as with a thread pool.
 *
 * A killed process loses no written data. Its pending calls are dropped, except for file syncs. A
 * power loss also discards some unsynced data (see power_loss.ts). A call that crashes its process
 * stays pending forever, except for the synchronous `write` and `readNow`, which throw.
 *
 * A failed write-back behaves as on Linux. Each descriptor reports the error to one sync, and later
 * syncs succeed without the lost pages. Reads return the older bytes after an eviction.
 *
 * A disk can be slow in two ways. After `dropCache`, reads take `coldReadMs`. `readNow`, and a
 * write of a part of a page, block the process for that long. With `syncBytesPerMs`, each sync
 * delays the later syncs and cold reads.
 */
import { assert } from "../../../base/assert.ts";
import {
  type File,
  FileError,
  type FileLock,
  type FileSystem,
  LockedError,
  type LockHolder,
  type WriteBackWatch,
} from "../../../base/runtime/runtime.ts";
import type { Prng } from "../prng.ts";
import { ceilToTimeStep, drawLatencyMs, type Latency } from "./latency.ts";
import type { SimulatedInode, WriteBackFailure } from "./simulated_inode.ts";
import { SimulatedNamespace } from "./simulated_namespace.ts";
import { SimulatedCrashError, type SimulatedProcess } from "./simulated_process.ts";
import type { SimulatedScheduler } from "./simulated_scheduler.ts";

const PAGE_BYTES = 4096;
/**
 * The pages of a failed write-back stay in the cache for this long, unless a sync reports the
 * failure or the file has a watch. No program that syncs only periodically could detect an earlier
 * eviction.
 */
const UNREPORTED_EVICTION_MS = 30_000;
/** The possible delays between the report of a failed write-back and the eviction of its pages. */
const REPORTED_EVICTION_MS = [10, 300, 5_000];
/** The possible delays between a failed write-back of a watched file and the eviction. */
const WATCHED_EVICTION_MS = [0, ...REPORTED_EVICTION_MS];

export interface SimulatedDiskOptions {
  readonly scheduler: SimulatedScheduler;
  readonly prng: Prng;
  readonly faults?: Partial<DiskFaults>;
}

/** `effect` runs after the latency has passed. */
interface DiskRequest<Result> {
  readonly owner: SimulatedProcess;
  readonly kind: DiskCallKind;
  readonly path: string;
  readonly latency: Latency;
  readonly effect: () => Result;
}

interface OpenFile {
  readonly owner: SimulatedProcess;
  readonly inode: SimulatedInode;
  readonly path: string;
  /** The failure that this descriptor has already reported or missed. */
  knownFailure: WriteBackFailure | null;
}

/** A simulated disk with its page cache. */
export class SimulatedDisk {
  /** The latencies and fault settings of the disk. You can change them at any time. */
  readonly faults: DiskFaults;
  readonly #scheduler: SimulatedScheduler;
  readonly #prng: Prng;
  readonly #evictionPrng: Prng;
  /** Tracked only with `replacesOnlyClosedFiles` or `countsOpenFiles`. */
  readonly #openFiles = new Set<OpenFile>();
  readonly #watches = new Set<OpenFile>();
  #namespace: SimulatedNamespace;
  readonly #locks = new Map<string, SimulatedProcess>();
  #callCount = 0;
  #stalledUntilMs = 0;
  /** The time at which the disk has written all syncs, at the rate of `syncBytesPerMs`. */
  #busyUntilMs = 0;
  #failNextSync = false;

  /** Creates an empty disk. */
  constructor(options: SimulatedDiskOptions) {
    this.faults = { ...healthyDisk(), ...options.faults };
    this.#scheduler = options.scheduler;
    this.#prng = options.prng;
    this.#evictionPrng = options.prng.fork("evictions");
    this.#namespace = new SimulatedNamespace(options.prng);
  }

  /** The number of calls so far. It identifies crash points. */
  get callCount(): number {
    return this.#callCount;
  }

  /** The total size of all files, in bytes. */
  get usedBytes(): number {
    const open = this.faults.countsOpenFiles ? [...this.#openFiles] : [];
    const inodes = open.filter(({ owner }) => owner.alive).map(({ inode }) => inode);
    return this.#namespace.usedBytes(inodes);
  }

  /**
   * Returns the size of a file, or null if it does not exist.
   *
   * @ignore
   */
  sizeOf(path: string): number | null {
    return this.#namespace.file(path)?.sizeBytes ?? null;
  }

  /** Returns the file system for a process. A crash releases its locks. */
  mount(owner: SimulatedProcess): FileSystem {
    owner.onCrash((kind) => {
      for (const [path, holder] of this.#locks) {
        if (holder === owner) this.#locks.delete(path);
      }
      if (kind === "power_loss") this.#namespace.losePower();
    });
    return this.#createFileSystem(owner);
  }

  /** Holds all syncs and reads until `durationMs` has passed. */
  stall(durationMs: number): void {
    assert(durationMs >= 0, () => `durationMs ${durationMs} is negative`);
    this.#stalledUntilMs = Math.max(this.#stalledUntilMs, this.#scheduler.nowMs + durationMs);
  }

  /**
   * Drops a file's synced pages from the page cache. Does nothing if the file does not exist.
   *
   * @ignore
   */
  dropCache(path: string): void {
    this.#namespace.file(path)?.dropCache();
  }

  /** Fails the next sync of a file with `EIO`. */
  failNextSync(): void {
    this.#failNextSync = true;
  }

  /**
   * Fails a background write of a file's unsynced pages, with an error code such as `EIO`, `ENOSPC`
   * or `EDQUOT`. The next sync reports the error. Does nothing if the file does not exist.
   */
  failWriteBack(path: string, code: string): void {
    const inode = this.#namespace.file(path);
    if (inode === null) return;
    inode.failWriteBack();
    const error = new FileError(code, path, `Cannot sync "${path}": a write has failed (${code})`);
    inode.lastFailure = { error, isReported: false };
    const isWatched = [...this.#watches].some((one) => one.inode === inode && one.owner.alive);
    const delayMs = isWatched
      ? this.#evictionPrng.pick(WATCHED_EVICTION_MS)
      : UNREPORTED_EVICTION_MS;
    this.#scheduleEviction(inode, delayMs);
  }

  /**
   * Simulates bit rot: flips the bits that are set in `mask`, in the byte at `offset` of a file.
   */
  corrupt(corruption: { path: string; offset: number; mask: number }): void {
    const inode = this.#namespace.file(corruption.path);
    assert(inode !== null, () => `file "${corruption.path}" does not exist`);
    inode.corrupt(corruption.offset, corruption.mask);
  }

  /**
   * Returns the content of a file as a process would read it, or null if the file does not exist.
   */
  content(path: string): Uint8Array | null {
    return this.#namespace.content(path);
  }

  /** Like `content`, but without the changes that only the page cache has. */
  durableContent(path: string): Uint8Array | null {
    return this.#namespace.file(path)?.durableContent() ?? null;
  }

  /** Copies the contents of another disk. Call it before any process uses this disk. */
  copyFrom(other: SimulatedDisk): void {
    this.#namespace = other.#namespace.fork();
  }

  /** Returns the names of the entries in a directory. */
  list(path: string): string[] {
    return this.#namespace.list(path);
  }

  #createFileSystem(owner: SimulatedProcess): FileSystem {
    const metadata = <Result>(kind: DiskCallKind, path: string, effect: () => Result) =>
      this.#scheduleRequest({ owner, kind, path, latency: this.faults.metadataLatency, effect });
    return {
      open: (path, mode, options) =>
        metadata("open", path, () => this.#open(owner, path, { mode, ...options })),
      readDirectory: (path) => metadata("readDirectory", path, () => this.#namespace.list(path)),
      makeDirectory: (path) =>
        metadata("makeDirectory", path, () => this.#namespace.makeDirectory(path)),
      rename: (from, to) => metadata("rename", to, () => this.#rename(from, to)),
      replacesOnlyClosedFiles: this.faults.replacesOnlyClosedFiles ?? false,
      remove: (path) => metadata("remove", path, () => this.#namespace.remove(path)),
      removeDirectory: (path) =>
        metadata("remove", path, () => this.#namespace.removeDirectory(path)),
      size: (path) => metadata("size", path, () => this.#namespace.file(path)?.sizeBytes ?? null),
      freeBytes: (path) => metadata("freeBytes", path, () => this.#freeBytes()),
      capacityBytes: (path) => metadata("freeBytes", path, () => this.faults.capacityBytes),
      syncDirectory: (path) => this.#syncDirectory(owner, path),
      lock: (path) => metadata("lock", path, () => this.#lock(owner, path)),
      lockHolder: (path) => metadata("lock", path, () => this.#lockHolder(path)),
    };
  }

  #rename(from: string, to: string): void {
    const blockingFiles = this.faults.replacesOnlyClosedFiles ? this.#openFiles : [];
    for (const { owner, inode } of blockingFiles) {
      if (owner.alive && this.#namespace.refersTo(to, inode)) {
        throw new FileError("EPERM", to, `Cannot replace "${to}": it is open`);
      }
    }
    this.#namespace.rename(from, to);
  }

  #open(
    owner: SimulatedProcess,
    path: string,
    { mode, mustExist = false }: { mode: string; mustExist?: boolean },
  ): File {
    const known = this.#namespace.file(path);
    if (known === null && (mode === "read" || (mode === "write" && mustExist))) {
      throw new FileError("ENOENT", path, `Cannot open "${path}": there is no such file`);
    }
    if (known !== null && mode === "create") {
      throw new FileError("EEXIST", path, `Cannot create "${path}": it exists`);
    }
    const inode = known ?? this.#namespace.create(path);
    const knownFailure = inode.lastFailure?.isReported ? inode.lastFailure : null;
    const file = { owner, inode, path, knownFailure };
    inode.openCount += 1;
    const { replacesOnlyClosedFiles, countsOpenFiles } = this.faults;
    if (replacesOnlyClosedFiles || countsOpenFiles) this.#openFiles.add(file);
    let isOpen = true;
    const request = <Result>(kind: DiskCallKind, effect: () => Result) =>
      this.#scheduleRequest({ owner, kind, path, latency: this.faults.metadataLatency, effect });
    return {
      path,
      write: (parts, position) => {
        if (mode === "read") {
          throw new FileError("EBADF", path, `Cannot write "${path}": it is open for reading`);
        }
        this.#write(file, parts, position);
      },
      sync: (done) => this.#sync(file, done),
      read: (target, position) => this.#read(file, target, position),
      readNow: (target, position) => this.#readNow(file, target, position),
      size: () => request("size", () => inode.sizeBytes),
      truncate: (bytes) =>
        request("truncate", () => {
          if (!this.#hasSpace(bytes - inode.sizeBytes)) {
            throw new FileError("ENOSPC", path, `Cannot extend "${path}": the disk is full`);
          }
          inode.truncate(bytes);
        }),
      reserve: (bytes) =>
        request("reserve", () => {
          assert(inode.sizeBytes === 0, () =>
            `"${path}" is not empty: it has ${inode.sizeBytes} ` +
            "bytes");
          const { capacityBytes } = this.faults;
          if (this.usedBytes + bytes > capacityBytes) return false;
          inode.truncate(bytes);
          return true;
        }),
      forget: () => {},
      // Bypass `#scheduleRequest`, because tests rely on this check never failing and taking no time.
      isInPlace: async () => this.#namespace.refersTo(path, inode),
      watchWriteBacks: async () => this.faults.lacksWriteBackWatch ? null : this.#watch(file),
      close: () =>
        request("close", () => {
          if (isOpen) inode.openCount -= 1;
          isOpen = false;
          this.#openFiles.delete(file);
        }),
    };
  }

  #watch(file: OpenFile): WriteBackWatch {
    const descriptor = { ...file };
    this.#watches.add(descriptor);
    return {
      takeFailure: () => {
        const failure = descriptor.inode.lastFailure;
        if (failure === null || failure === descriptor.knownFailure) return null;
        descriptor.knownFailure = failure;
        failure.isReported = true;
        return failure.error;
      },
      close: async () => void this.#watches.delete(descriptor),
    };
  }

  #write({ owner, inode, path }: OpenFile, parts: readonly Uint8Array[], start: number): void {
    if (!owner.alive) throw new SimulatedCrashError(owner.name);
    const verdict = this.#beginCall({ owner, kind: "write", path });
    if (verdict === "crash-before") throw new SimulatedCrashError(owner.name);
    if (verdict instanceof Error) throw verdict;
    let end = start;
    for (const part of parts) end += part.length;
    // The kernel must read a page before it can change only a part of it.
    const isInColdPage = (at: number): boolean => at % PAGE_BYTES !== 0 && inode.isCold(at, 1);
    if (isInColdPage(start) || isInColdPage(end)) this.#blockForColdRead(owner);
    const failure = this.#drawWriteError(path, end - inode.sizeBytes);
    // A failed write can be partial, because the kernel copies the data one page at a time.
    let limit = failure === null ? end : this.#drawShortWriteEnd(start, end);
    if (failure !== null && this.faults.countsOpenFiles) {
      limit = Math.min(limit, inode.sizeBytes + this.#freeBytes());
    }
    let position = start;
    for (const part of parts) {
      const space = Math.max(0, limit - position);
      const fitting = part.length <= space ? part : part.subarray(0, space);
      if (fitting.length > 0) inode.write(fitting, position);
      position += part.length;
    }
    if (this.#prng.chance(this.faults.writeBackChance)) inode.writeBack();
    if (failure !== null) throw failure;
    if (verdict === "ok") return;
    owner.crash("power_loss");
    throw new SimulatedCrashError(owner.name);
  }

  #freeBytes(): number {
    const freeBytes = Math.max(0, this.faults.capacityBytes - this.usedBytes);
    return Math.min(Number.MAX_SAFE_INTEGER, freeBytes);
  }

  #drawShortWriteEnd(position: number, end: number): number {
    const reached = this.#prng.range(position, end);
    return reached === end ? end : Math.max(position, reached - reached % PAGE_BYTES);
  }

  #drawWriteError(path: string, bytes: number): FileError | null {
    if (this.faults.writeErrorChance > 0 && this.#prng.chance(this.faults.writeErrorChance)) {
      return new FileError("EIO", path, `Cannot write "${path}": input or output error`);
    }
    if (this.#hasSpace(bytes)) return null;
    return new FileError("ENOSPC", path, `Cannot write "${path}": the disk is full`);
  }

  #hasSpace(bytes: number): boolean {
    const { capacityBytes } = this.faults;
    return capacityBytes === Infinity || bytes <= 0 || this.usedBytes + bytes <= capacityBytes;
  }

  #sync(file: OpenFile, done: (error: Error | null) => void): void {
    const { owner, inode, path } = file;
    if (!owner.alive) return;
    const verdict = this.#beginCall({ owner, kind: "sync", path });
    if (verdict === "crash-before") return;
    const batch = inode.beginSync();
    const { syncBytesPerMs } = this.faults;
    if (syncBytesPerMs !== undefined) {
      const writeMs = ceilToTimeStep(batch.pages.size * PAGE_BYTES / syncBytesPerMs);
      this.#busyUntilMs = this.#scheduler.nowMs + this.#queueMs + writeMs;
    }
    let failure = verdict instanceof Error ? verdict : null;
    const unlucky = this.faults.syncErrorChance > 0 &&
      this.#prng.chance(this.faults.syncErrorChance);
    if (failure === null && (this.#failNextSync || unlucky)) {
      failure = new FileError("EIO", path, `Cannot sync "${path}": input or output error`);
      this.#failNextSync = false;
    }
    // The kernel completes a sync even if the process has died. After a power loss this has no
    // effect, because the inode has discarded the batch.
    this.#scheduler.schedule(() => {
      if (failure === null) inode.completeSync(batch);
      else {
        inode.failSync(batch);
        inode.lastFailure = { error: failure, isReported: false };
      }
      if (verdict === "crash-after") owner.crash("power_loss");
      this.#reportSync(file, done);
    }, this.#drawDelayMs(this.faults.syncLatency));
  }

  /** Completes a sync with the file's latest failure, unless the descriptor already knows it. */
  #reportSync(file: OpenFile, done: (error: Error | null) => void): void {
    const { owner, inode } = file;
    const failure = inode.lastFailure;
    if (failure === null || failure === file.knownFailure) return owner.deliver(() => done(null));
    file.knownFailure = failure;
    failure.isReported = true;
    const evictsAtOnce = this.#prng.chance(0.5);
    if (evictsAtOnce && !owner.alive) inode.evictFailedPages();
    // The eviction waits for a paused process, which has not received the error yet.
    owner.deliver(() => {
      if (evictsAtOnce) inode.evictFailedPages();
      else this.#scheduleEviction(inode, this.#evictionPrng.pick(REPORTED_EVICTION_MS));
      done(failure.error);
    });
  }

  #scheduleEviction(inode: SimulatedInode, delayMs: number): void {
    const failure = inode.lastFailure;
    this.#scheduler.schedule(() => {
      // A later failure schedules its own eviction, which this one must not precede.
      if (inode.lastFailure === failure) inode.evictFailedPages();
    }, delayMs);
  }

  #read(file: OpenFile, target: Uint8Array, position: number): Promise<number> {
    const { owner, inode, path } = file;
    const { readLatency, coldReadMs = 0 } = this.faults;
    const latency = inode.isCold(position, target.length)
      ? { minMs: coldReadMs, typicalMs: coldReadMs, tailChance: 0, tailMs: 0 }
      : readLatency;
    const effect = () => this.#readOrFail(file, target, position);
    return this.#scheduleRequest({ owner, kind: "read", path, latency, effect });
  }

  #readNow(file: OpenFile, target: Uint8Array, position: number): number {
    const { owner, inode, path } = file;
    if (!owner.alive) throw new SimulatedCrashError(owner.name);
    const verdict = this.#beginCall({ owner, kind: "read", path });
    if (verdict instanceof Error) throw verdict;
    if (inode.isCold(position, target.length)) this.#blockForColdRead(owner);
    if (verdict === "ok") return this.#readOrFail(file, target, position);
    if (verdict === "crash-after") owner.crash("power_loss");
    throw new SimulatedCrashError(owner.name);
  }

  #blockForColdRead(owner: SimulatedProcess): void {
    const queueMs = Math.max(0, this.#queueMs - owner.blockedMs);
    owner.block(queueMs + (this.faults.coldReadMs ?? 0));
  }

  #readOrFail({ inode, path }: OpenFile, target: Uint8Array, position: number): number {
    if (this.faults.readErrorChance > 0 && this.#prng.chance(this.faults.readErrorChance)) {
      throw new FileError("EIO", path, `Cannot read "${path}": input or output error`);
    }
    return inode.read(target, position);
  }

  #syncDirectory(owner: SimulatedProcess, path: string): Promise<void> {
    let effect: () => void;
    try {
      effect = this.#namespace.beginSync(path);
    } catch (error) {
      effect = () => {
        throw error;
      };
    }
    const latency = this.faults.syncLatency;
    return this.#scheduleRequest({ owner, kind: "syncDirectory", path, latency, effect });
  }

  #lockHolder(path: string): LockHolder | null {
    const holder = this.#locks.get(path);
    return holder === undefined ? null : { pid: holder.number };
  }

  #lock(owner: SimulatedProcess, path: string): FileLock {
    const holder = this.#locks.get(path);
    if (holder !== undefined) throw new LockedError(path, holder.number);
    this.#locks.set(path, owner);
    const effect = () => {
      if (this.#locks.get(path) === owner) this.#locks.delete(path);
    };
    const latency = this.faults.metadataLatency;
    return {
      release: () => this.#scheduleRequest({ owner, kind: "unlock", path, latency, effect }),
    };
  }

  /** Counts a call and runs the `onCall` hook, which may crash the process. */
  #beginCall(call: { owner: SimulatedProcess; kind: DiskCallKind; path: string }): DiskVerdict {
    this.#callCount++;
    const { kind, path } = call;
    const verdict = this.faults.onCall?.({ kind, path, number: this.#callCount }) ?? "ok";
    if (verdict === "crash-before") call.owner.crash("power_loss");
    return verdict;
  }

  #scheduleRequest<Result>(request: DiskRequest<Result>): Promise<Result> {
    const { owner } = request;
    return new Promise((resolve, reject) => {
      if (!owner.alive) return;
      const verdict = this.#beginCall(request);
      if (verdict === "crash-before") return;
      this.#scheduler.schedule(() => {
        if (!owner.alive) return;
        let settle: () => void;
        try {
          if (verdict instanceof Error) throw verdict;
          const result = request.effect();
          settle = () => resolve(result);
        } catch (error) {
          settle = () => reject(error);
        }
        if (verdict === "crash-after") owner.crash("power_loss");
        owner.deliver(settle);
      }, this.#drawDelayMs(request.latency));
    });
  }

  #drawDelayMs(latency: Latency): number {
    const waitMs = drawLatencyMs(this.#prng, latency);
    if (latency === this.faults.metadataLatency) return waitMs;
    const isCachedRead = latency === this.faults.readLatency;
    const stalledMs = Math.max(0, this.#stalledUntilMs - this.#scheduler.nowMs);
    return waitMs + (isCachedRead ? stalledMs : this.#queueMs);
  }

  /** How long a sync or a cold read that starts now waits for a stall, or for earlier syncs. */
  get #queueMs(): number {
    return Math.max(0, Math.max(this.#stalledUntilMs, this.#busyUntilMs) - this.#scheduler.nowMs);
  }
}

/** The kinds of file system calls. Each call is a possible crash point. */
export type DiskCallKind =
  | "open"
  | "readDirectory"
  | "makeDirectory"
  | "rename"
  | "remove"
  | "size"
  | "freeBytes"
  | "syncDirectory"
  | "lock"
  | "unlock"
  | "write"
  | "sync"
  | "read"
  | "truncate"
  | "reserve"
  | "close";

/** One file system call, as passed to the `onCall` hook. */
export interface DiskCall {
  /** The kind of operation. */
  readonly kind: DiskCallKind;
  /** The path of the file or directory. */
  readonly path: string;
  /** The sequence number of the call on this disk, starting at 1. */
  readonly number: number;
}

/**
 * The outcome of a disk call: success, a power loss before or after the call takes effect, or an
 * error to fail the call with.
 */
export type DiskVerdict = "ok" | "crash-before" | "crash-after" | Error;

/** The latencies and fault settings of a disk. You can change the fields during a run. */
export interface DiskFaults {
  /** How long a sync takes. */
  syncLatency: Latency;
  /** How long a read takes. */
  readLatency: Latency;
  /**
   * How long a read takes, even a synchronous one, if it needs a page that `dropCache` has dropped.
   *
   * @ignore
   */
  coldReadMs?: number | undefined;
  /**
   * If set, the syncs of all files share one queue, which writes this many bytes per millisecond.
   *
   * @ignore
   */
  syncBytesPerMs?: number | undefined;
  /** How long all other asynchronous calls take. */
  metadataLatency: Latency;
  /** The probability that a write flushes some dirty sectors to disk without a sync. */
  writeBackChance: number;
  /** The probability that a file sync fails with `EIO`. */
  syncErrorChance: number;
  /** The probability that a read fails with `EIO`. */
  readErrorChance: number;
  /** The probability that a write fails with `EIO`. Some of its bytes may still be written. */
  writeErrorChance: number;
  /** The limit for the total size of all files. A write that exceeds it fails with `ENOSPC`. */
  capacityBytes: number;
  /**
   * If true, a removed file counts towards `capacityBytes` until it is closed, and the part of a
   * failed write that succeeds stays within that limit. Default: false.
   *
   * @ignore
   */
  readonly countsOpenFiles?: boolean;
  /**
   * If true, only a sync reports a failed write-back of a file that is opened later, as on Node and
   * Deno. Default: false.
   *
   * @ignore
   */
  lacksWriteBackWatch?: boolean;
  /** If true, a rename fails while its target is open, as on Windows. Default: false. */
  readonly replacesOnlyClosedFiles?: boolean;
  /** A hook that decides the outcome of each call. Null lets every call proceed. */
  onCall: ((call: DiskCall) => DiskVerdict) | null;
}

/** True if an injected disk fault or a crash caused `error`. */
export function isDiskFault(error: unknown): boolean {
  if (error instanceof FileError) return ["EIO", "ENOSPC", "EDQUOT"].includes(error.code);
  return error instanceof SimulatedCrashError ||
    (error instanceof Error && isDiskFault(error.cause));
}

export function healthyDisk(): DiskFaults {
  return {
    syncLatency: { minMs: 0.125, typicalMs: 0.5, tailChance: 0.01, tailMs: 20 },
    readLatency: { minMs: 0.03125, typicalMs: 0.125, tailChance: 0.01, tailMs: 5 },
    metadataLatency: { minMs: 0.015625, typicalMs: 0.0625, tailChance: 0, tailMs: 0 },
    writeBackChance: 0.05,
    syncErrorChance: 0,
    readErrorChance: 0,
    writeErrorChance: 0,
    capacityBytes: Infinity,
    onCall: null,
  };
}
