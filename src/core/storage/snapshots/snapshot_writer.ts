/**
 * Writes snapshot files. A large state takes seconds to write, and the node must keep serving
 * requests. So the writer works in time slices of a few milliseconds, and sleeps between them to
 * leave CPU time for other threads and nodes on the host.
 *
 * The file is synced every few MiB. Otherwise the kernel would throttle the next write after too
 * many dirty pages, and that write would block the event loop.
 *
 * @module
 */
import { StorageError } from "../../../base/errors.ts";
import { SNAPSHOT_CHUNK_BYTES_MAX, SNAPSHOT_UNSYNCED_BYTES_MAX } from "../../../base/limits.ts";
import { crc32 } from "../../../base/crypto/checksum.ts";
import { nextTurn, sleep } from "../../../base/runtime/next_turn.ts";
import type { Clock, File, FileSystem, Runtime } from "../../../base/runtime/runtime.ts";
import { syncFile } from "../sync_file.ts";
import { type BackupListener, readBackup } from "./snapshot_file.ts";
import {
  encodeChunkHeader,
  encodeHeader,
  encodeTrailer,
  type SnapshotMeta,
  snapshotPath,
  TRAILER_BYTES,
} from "./snapshot_format.ts";
import type { StateChunks } from "./snapshot_store.ts";

export type FileSink = Pick<File, "write" | "sync">;

interface WriteSnapshotOptions {
  /** The destination file, which must be empty. */
  readonly file: FileSink;
  readonly clock: Clock;
  readonly meta: SnapshotMeta;
  readonly chunks: StateChunks;
  /** Checked after each time slice. Returning true aborts the write. */
  readonly isStopped: () => boolean;
}

/** Writes and syncs a complete snapshot file. Returns the size of the file. */
export async function writeSnapshotFile(options: WriteSnapshotOptions): Promise<number> {
  const { file, clock, meta, chunks, isStopped } = options;
  const writer = new SnapshotFileWriter(file, encodeHeader(meta));
  const slice = new TimeSlice(clock);
  for (let isDone = false; !isDone;) {
    isDone = writeForTimeSlice(writer, { slice, chunks });
    if (writer.unsyncedBytes >= SNAPSHOT_UNSYNCED_BYTES_MAX) {
      await slice.waitFor(writer.sync());
    } else if (!isDone) await (chunks.isUrgent ? slice.yieldNow() : slice.sleep());
    if (isStopped()) throw new StorageError("Cannot write the snapshot: the node is stopping");
  }
  writer.finish();
  await writer.sync();
  return writer.bytes;
}

interface CopySnapshotOptions {
  readonly from: string;
  /** The path of the destination data directory. */
  readonly path: string;
  readonly meta: SnapshotMeta;
  readonly onProgress?: BackupListener;
}

/**
 * Copies a snapshot file into a data directory with a new header, verifying every byte. The copy is
 * durable when this resolves, but has a temporary name until {@linkcode publishSnapshot} is called.
 */
export async function copySnapshot(
  runtime: Runtime,
  { from, path, meta, onProgress }: CopySnapshotOptions,
): Promise<void> {
  const file = await runtime.files.open(snapshotPath(path, meta, "writing"), "create");
  try {
    const writer = new SnapshotFileWriter(file, encodeHeader(meta));
    for await (const chunk of readBackup(runtime, from, onProgress)) {
      writer.writeState(chunk);
      if (writer.unsyncedBytes >= SNAPSHOT_UNSYNCED_BYTES_MAX) await writer.sync();
    }
    writer.finish();
    await writer.sync();
  } finally {
    await file.close();
  }
}

/** Durably renames a file written by {@linkcode copySnapshot} to its final name. */
export async function publishSnapshot(
  files: FileSystem,
  path: string,
  meta: SnapshotMeta,
): Promise<void> {
  await files.rename(snapshotPath(path, meta, "writing"), snapshotPath(path, meta, "snapshot"));
  await files.syncDirectory(`${path}/snapshots`);
}

/** Writes chunks until the time slice is used up. Returns true if there are no more chunks. */
function writeForTimeSlice(
  writer: SnapshotFileWriter,
  { slice, chunks }: { readonly slice: TimeSlice; readonly chunks: StateChunks },
): boolean {
  for (let isOver = false; !isOver;) {
    const next = chunks.next();
    if (next.done === true) return true;
    writer.writeState(next.value);
    chunks.giveBack?.(next.value);
    isOver = slice.recordWork(next.value.length);
  }
  return false;
}

class SnapshotFileWriter {
  readonly #file: FileSink;
  #bytes = 0;
  #syncedBytes = 0;
  #stateBytes = 0;
  #chunkCount = 0;
  #checksum: number;

  constructor(file: FileSink, header: Uint8Array) {
    this.#file = file;
    this.#checksum = crc32(header);
    this.#write([header]);
  }

  get bytes(): number {
    return this.#bytes;
  }

  get unsyncedBytes(): number {
    return this.#bytes - this.#syncedBytes;
  }

  writeState(state: Uint8Array): void {
    for (let at = 0; at < state.length; at += SNAPSHOT_CHUNK_BYTES_MAX) {
      const body = state.subarray(at, at + SNAPSHOT_CHUNK_BYTES_MAX);
      const position = { number: this.#chunkCount, previousChecksum: this.#checksum };
      const { bytes, checksum } = encodeChunkHeader(body, position);
      this.#write([bytes, body]);
      this.#checksum = checksum;
      this.#chunkCount += 1;
      this.#stateBytes += body.length;
    }
  }

  finish(): void {
    this.#write([encodeTrailer({
      chunkCount: this.#chunkCount,
      stateBytes: this.#stateBytes,
      totalBytes: this.#bytes + TRAILER_BYTES,
      previousChecksum: this.#checksum,
    })]);
  }

  async sync(): Promise<void> {
    const bytes = this.#bytes;
    await syncFile(this.#file);
    this.#syncedBytes = bytes;
  }

  #write(parts: readonly Uint8Array[]): void {
    this.#file.write(parts, this.#bytes);
    for (const part of parts) this.#bytes += part.length;
  }
}

/** The target length of a time slice. The last step of a slice can run beyond it. */
const SLICE_MS = 2;

/** The maximum bytes per slice, so that a slice ends even if the clock does not advance. */
const SLICE_BYTES = 1024 * 1024;

/** The shortest sleep. For less than this, the slice only yields to the event loop. */
const SLEEP_MS_MIN = 1;

/**
 * The longest sleep. A very long slice means that the process was paused, not that the CPU is busy.
 */
const SLEEP_MS_MAX = 50;

/**
 * Splits long work into slices of a few milliseconds, and yields to the event loop between them.
 */
export class TimeSlice {
  readonly #clock: Clock;
  #startMs: number;
  #bytes = 0;
  /** The part of the last wait that has not replaced a sleep yet. */
  #waitedMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#startMs = clock.nowMs();
  }

  /** Records `bytes` of work. Returns true if the slice is used up and the caller should yield. */
  recordWork(bytes: number): boolean {
    this.#bytes += bytes;
    return this.#bytes >= SLICE_BYTES || this.#clock.nowMs() >= this.#startMs + SLICE_MS;
  }

  /** Yields to the event loop, then starts the next slice. */
  async yieldNow(): Promise<void> {
    await nextTurn(this.#clock);
    this.#beginSlice();
  }

  /** Waits for I/O, then starts the next slice. The CPU was free, so later sleeps are shorter. */
  async waitFor(io: Promise<void>): Promise<void> {
    const startMs = this.#clock.nowMs();
    await io;
    this.#waitedMs = this.#clock.nowMs() - startMs;
    await this.yieldNow();
  }

  /**
   * Like `yieldNow`, but for background work: sleeps for twice as long as the slice took. If the CPU is
   * busy, slices take longer, so the sleeps get longer too.
   */
  async sleep(): Promise<void> {
    const dueMs = Math.min(SLEEP_MS_MAX, 2 * (this.#clock.nowMs() - this.#startMs));
    const sleepMs = dueMs - this.#waitedMs;
    this.#waitedMs = Math.max(0, -sleepMs);
    if (sleepMs < SLEEP_MS_MIN) return await this.yieldNow();
    await sleep(this.#clock, sleepMs);
    this.#beginSlice();
  }

  #beginSlice(): void {
    this.#bytes = 0;
    this.#startMs = this.#clock.nowMs();
  }
}
