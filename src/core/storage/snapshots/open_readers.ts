/**
 * Tracks the open readers of snapshot files. A replaced snapshot has no name, but occupies the disk
 * until its last reader is closed. The node counts that space as available, and closes those
 * readers when it needs the space.
 *
 * @module
 */
import { RefusedError } from "../../../base/errors.ts";
import { READER_MARGIN_BYTES, STATE_SPACE_CHECK_MS } from "../../../base/limits.ts";
import type { Clock, TimerHandle } from "../../../base/runtime/runtime.ts";
import type {
  SnapshotReader,
  SnapshotReaders,
  SnapshotStore,
  StoredSnapshot,
} from "./snapshot_store.ts";

/** A reader without a read for this long has stalled. */
const STALLED_MS = 10_000;

/** Thrown by every read after the node has closed the reader to free disk space. */
export class ReaderClosedError extends RefusedError {
  constructor() {
    super("The node ended the transfer of its snapshot, so the received data is incomplete", [
      "a newer snapshot has replaced it, and the node needed its disk space",
    ], { fix: ["try again with a faster destination, or enlarge the node's disk"] });
  }
}

interface OpenReader {
  readonly snapshot: StoredSnapshot;
  readonly close: () => Promise<void>;
  lastReadAtMs: number;
  isEnded: boolean;
}

type Store = Pick<SnapshotStore, "latest" | "older" | "freeBytes">;

export class OpenReaders implements SnapshotReaders {
  readonly #clock: Clock;
  readonly #store: Store;
  readonly #readers = new Set<OpenReader>();
  #timer: TimerHandle | null = null;

  constructor(clock: Clock, store: Store) {
    this.#clock = clock;
    this.#store = store;
  }

  get replacedBytes(): number {
    const snapshots = new Set(this.#replacedReaders.map(({ snapshot }) => snapshot));
    return [...snapshots].reduce((sum, { totalBytes }) => sum + totalBytes, 0);
  }

  get isAdvancing(): boolean {
    const nowMs = this.#clock.nowMs();
    return [...this.#readers].some(({ lastReadAtMs }) => nowMs - lastReadAtMs < STALLED_MS);
  }

  /** Registers `reader`, and returns the reader to use in its place. */
  add(reader: SnapshotReader): SnapshotReader {
    const { snapshot } = reader;
    let closed: Promise<void> | undefined;
    const close = (): Promise<void> =>
      closed ??= reader.close().finally(() => this.#readers.delete(open));
    const open: OpenReader = { snapshot, close, lastReadAtMs: this.#clock.nowMs(), isEnded: false };
    const throwIfEnded = (): void => {
      if (open.isEnded) throw new ReaderClosedError();
    };
    const read = async (offset: number, bytesMax: number): Promise<Uint8Array> => {
      throwIfEnded();
      open.lastReadAtMs = this.#clock.nowMs();
      // If the file is closed during the read, its descriptor may already belong to another file.
      return await reader.read(offset, bytesMax).finally(throwIfEnded);
    };
    this.#readers.add(open);
    this.watchSpace();
    return { snapshot, read, close };
  }

  async makeSpace(bytes: number): Promise<void> {
    if (this.replacedBytes === 0) return;
    const freeBytes = await this.#store.freeBytes() ?? Infinity;
    if (freeBytes < bytes + READER_MARGIN_BYTES) await this.closeReplaced();
  }

  async closeReplaced(): Promise<void> {
    for (const reader of this.#replacedReaders) {
      reader.isEnded = true;
      await reader.close().catch(() => {});
    }
  }

  /** Checks the free space periodically, for as long as a replaced snapshot is open. */
  watchSpace(): void {
    if (this.#timer !== null || this.replacedBytes === 0) return;
    this.#timer = this.#clock.setTimer(() => {
      this.#timer = null;
      void this.makeSpace(0).then(() => this.watchSpace());
    }, STATE_SPACE_CHECK_MS);
  }

  /** Ends the checks. The owners of the readers still close them. */
  stop(): void {
    this.#readers.clear();
    if (this.#timer !== null) this.#clock.clearTimer(this.#timer);
  }

  get #replacedReaders(): OpenReader[] {
    const { latest, older = [] } = this.#store;
    const storedIds = [latest, ...older].map((one) => one?.meta.snapshotId);
    return [...this.#readers].filter(({ snapshot }) =>
      !storedIds.includes(snapshot.meta.snapshotId)
    );
  }
}
