/**
 * The writer of a snapshot file. It works in slices of a few milliseconds, between which other
 * events get their turn: a large state takes seconds, and a node must answer meanwhile. Between two
 * slices it rests, for other threads and nodes on the machine have work that somebody waits for.
 *
 * The file is synced every few MiB. The kernel lets a process that has written much more than the
 * disk takes wait in its next write, and a write blocks the loop.
 *
 * @module
 */
import { StorageError } from "../../../base/errors.ts";
import { SNAPSHOT_CHUNK_BYTES_MAX, SNAPSHOT_UNSYNCED_BYTES_MAX } from "../../../base/limits.ts";
import { crc32 } from "../../../base/runtime/checksum.ts";
import { nextTurn } from "../../../base/runtime/next_turn.ts";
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

/** What {@linkcode writeSnapshotFile} works with. */
interface WriteSnapshotOptions {
  /** An empty file. */
  readonly file: File;
  readonly clock: Clock;
  readonly meta: SnapshotMeta;
  readonly chunks: StateChunks;
  /** Asked after each slice: whether to give up. */
  readonly isStopped: () => boolean;
}

/** Writes and syncs everything, and resolves to the length of the file. */
export async function writeSnapshotFile(options: WriteSnapshotOptions): Promise<number> {
  const { file, clock, meta, chunks, isStopped } = options;
  const writer = new SnapshotFileWriter(file, encodeHeader(meta));
  const slice = new TimeSlice(clock);
  for (let isDone = false; !isDone;) {
    isDone = drawSlice(writer, { slice, chunks });
    if (writer.unsyncedBytes >= SNAPSHOT_UNSYNCED_BYTES_MAX) {
      await writer.sync();
      await slice.end();
    } else if (!isDone) await slice.rest();
    if (isStopped()) throw new StorageError("Cannot write the snapshot: the node is stopping");
  }
  writer.finish();
  await writer.sync();
  return writer.bytes;
}

/** What {@linkcode copySnapshot} copies. */
interface CopySnapshotOptions {
  /** The snapshot file whose state is copied. */
  readonly from: string;
  /** The data directory that gets it. */
  readonly path: string;
  /** The header that it gets. */
  readonly meta: SnapshotMeta;
  readonly progressed?: BackupListener;
}

/**
 * Copies the state of a snapshot file into a data directory, under another header; every byte is
 * verified. The copy is durable when this resolves, and counts once it is published.
 */
export async function copySnapshot(
  runtime: Runtime,
  { from, path, meta, progressed }: CopySnapshotOptions,
): Promise<void> {
  const file = await runtime.files.open(snapshotPath(path, meta, "writing"), "create");
  try {
    const writer = new SnapshotFileWriter(file, encodeHeader(meta));
    for await (const chunk of readBackup(runtime, from, progressed)) {
      writer.put(chunk);
      if (writer.unsyncedBytes >= SNAPSHOT_UNSYNCED_BYTES_MAX) await writer.sync();
    }
    writer.finish();
    await writer.sync();
  } finally {
    await file.close();
  }
}

/** Has a copy in the data directory at `path` count as a snapshot, durably. */
export async function publishSnapshot(
  files: FileSystem,
  path: string,
  meta: SnapshotMeta,
): Promise<void> {
  await files.rename(snapshotPath(path, meta, "writing"), snapshotPath(path, meta, "snapshot"));
  await files.syncDirectory(`${path}/snapshots`);
}

/** Writes some chunks; true where there are no more. */
function drawSlice(
  writer: SnapshotFileWriter,
  { slice, chunks }: { readonly slice: TimeSlice; readonly chunks: StateChunks },
): boolean {
  for (let isOver = false; !isOver;) {
    const next = chunks.next();
    if (next.done === true) return true;
    writer.put(next.value);
    chunks.giveBack?.(next.value);
    isOver = slice.spend(next.value.length);
  }
  return false;
}

/** Puts the parts of a snapshot one behind the other. */
class SnapshotFileWriter {
  readonly #file: File;
  #bytes = 0;
  #syncedBytes = 0;
  #stateBytes = 0;
  #chunkCount = 0;
  #checksum: number;

  constructor(file: File, header: Uint8Array) {
    this.#file = file;
    this.#checksum = crc32(header);
    this.#write([header]);
  }

  /** The length of the file. */
  get bytes(): number {
    return this.#bytes;
  }

  get unsyncedBytes(): number {
    return this.#bytes - this.#syncedBytes;
  }

  /** Writes some of the state. */
  put(state: Uint8Array): void {
    for (let at = 0; at < state.length; at += SNAPSHOT_CHUNK_BYTES_MAX) {
      const body = state.subarray(at, at + SNAPSHOT_CHUNK_BYTES_MAX);
      const place = { number: this.#chunkCount, previousChecksum: this.#checksum };
      const { bytes, checksum } = encodeChunkHeader(body, place);
      this.#write([bytes, body]);
      this.#checksum = checksum;
      this.#chunkCount += 1;
      this.#stateBytes += body.length;
    }
  }

  /** Writes the trailer. */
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

/** How long one slice takes, but for the last piece of work that was begun in it. */
const SLICE_MS = 2;

/** The most bytes of one slice: on a clock that stands still it must end too. */
const SLICE_BYTES = 1024 * 1024;

/** No timer is set for less. */
const REST_MS_MIN = 1;

/** A process that stood still has not taken longer because others had work. */
const REST_MS_MAX = 50;

/**
 * Long work in slices of a few milliseconds, between which other events get their turn: a large
 * state takes seconds to write or to read, and a node must answer meanwhile.
 */
export class TimeSlice {
  readonly #clock: Clock;
  #startMs: number;
  #bytes = 0;

  /** Begins the first slice. */
  constructor(clock: Clock) {
    this.#clock = clock;
    this.#startMs = clock.nowMs();
  }

  /** Notes what was done in it; true where it is time for others. */
  spend(bytes: number): boolean {
    this.#bytes += bytes;
    return this.#bytes >= SLICE_BYTES || this.#clock.nowMs() >= this.#startMs + SLICE_MS;
  }

  /** Lets others have their turn, and begins the next slice. */
  async end(): Promise<void> {
    await nextTurn(this.#clock);
    this.#begin();
  }

  /**
   * The same for work that nobody waits for: leaves the processor alone for twice as long as the
   * slice took. Where others want it too a slice takes longer, and so does the rest.
   */
  async rest(): Promise<void> {
    const restMs = Math.min(REST_MS_MAX, 2 * (this.#clock.nowMs() - this.#startMs));
    if (restMs < REST_MS_MIN) return await this.end();
    await new Promise<void>((resolve) => this.#clock.setTimer(resolve, restMs));
    this.#begin();
  }

  #begin(): void {
    this.#bytes = 0;
    this.#startMs = this.#clock.nowMs();
  }
}
