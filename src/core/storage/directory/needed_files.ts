/**
 * Detects that a log segment or a snapshot that a restart needs has disappeared from the data
 * directory of a running node.
 *
 * The node removes and replaces these files too. That must raise no alarm, even during a check. So
 * own_directory.ts passes each rename and removal through this class, which marks the segment first.
 * A snapshot needs no mark, because it is removed only after another one has become the latest.
 *
 * @module
 */
import type { File, FileSystem } from "../../../base/runtime/runtime.ts";
import type { Index } from "../../../base/types.ts";
import { segmentFirstIndex } from "../log/segment.ts";
import { snapshotName } from "../snapshots/snapshot_format.ts";
import type { SnapshotStore } from "../snapshots/snapshot_store.ts";
import { isFileMissing } from "../storage_errors.ts";
import { createPlaceCheck, type PlaceCheck } from "../sync_file.ts";

interface OpenSegment {
  readonly path: string;
  readonly firstIndex: Index;
  readonly isInPlace: PlaceCheck;
  /** True from the start of the node's own removal or replacement of the file. */
  isRetired: boolean;
}

export class NeededFiles {
  /** Null until the node runs. */
  snapshots: Pick<SnapshotStore, "latest"> | null = null;
  /** False for a custom snapshot store, which has no files in the data directory. */
  hasSnapshotFiles = false;
  readonly #files: FileSystem;
  readonly #path: string;
  /** In log order. Empty for a custom log. */
  #segments: readonly OpenSegment[] = [];

  constructor(files: FileSystem, path: string) {
    this.#files = files;
    this.#path = path;
  }

  /** Starts to check a file that was opened for writing, if it is a log segment. */
  async add(path: string, file: File): Promise<void> {
    const folder = `${this.#path}/log/`;
    const firstIndex = path.startsWith(folder)
      ? segmentFirstIndex(path.slice(folder.length))
      : null;
    if (firstIndex === null) return;
    const isInPlace = await createPlaceCheck(this.#files, file);
    const others = this.#segments.filter((one) => one.path !== path);
    this.#segments = [...others, { path, firstIndex, isInPlace, isRetired: false }]
      .sort((a, b) => a.firstIndex - b.firstIndex);
  }

  /** Renames a file. The checks skip a segment that it replaces until `add` has the new file. */
  async rename(from: string, to: string): Promise<void> {
    const replaced = this.#segments.find(({ path }) => path === to);
    if (replaced === undefined) return await this.#files.rename(from, to);
    await retire(replaced, () => this.#files.rename(from, to));
  }

  /** Removes a file. A segment that the log no longer needs may already have been deleted. */
  async remove(path: string): Promise<void> {
    const segment = this.#segments.find((one) => one.path === path);
    if (segment === undefined) return await this.#files.remove(path);
    await retire(segment, () =>
      this.#files.remove(path).catch((error) => {
        if (!isFileMissing(error)) throw error;
      }));
    this.#segments = this.#segments.filter((one) => one !== segment);
  }

  /**
   * True if `path` is in `log/` or `spare/`, and the last segment is lost. Those folders may then
   * belong to another log, so the node must not change them.
   */
  async isInLostLog(path: string): Promise<boolean> {
    const last = this.#segments.at(-1);
    const isInLog = ["log", "spare"].some((name) =>
      `${path}/`.startsWith(`${this.#path}/${name}/`)
    );
    if (!isInLog || last === undefined) return false;
    return !await last.isInPlace() && !last.isRetired;
  }

  /** Returns the path of a needed file that is missing or was replaced, or null. */
  async findLost(): Promise<string | null> {
    return await this.#findLostSegment() ?? await this.#findLostSnapshot();
  }

  /** The oldest segments are not needed if the snapshot covers them. A gap prevents a restart. */
  async #findLostSegment(): Promise<string | null> {
    const segments = this.#segments;
    let hasEarlierFile = false;
    for (const [at, segment] of segments.entries()) {
      const isInPlace = await segment.isInPlace();
      if (segment.isRetired) continue;
      const snapshotIndex = this.snapshots?.latest?.meta.lastIncludedIndex ?? 0;
      const isCovered = (segments[at + 1]?.firstIndex ?? Infinity) <= snapshotIndex + 1;
      if (isInPlace) hasEarlierFile = true;
      else if (hasEarlierFile || !isCovered) return segment.path;
    }
    return null;
  }

  /** A snapshot never changes, so a copy is as good as the original. */
  async #findLostSnapshot(): Promise<string | null> {
    const latest = this.snapshots?.latest ?? null;
    if (latest === null || !this.hasSnapshotFiles) return null;
    const path = `${this.#path}/snapshots/${snapshotName({ ...latest.meta, state: "snapshot" })}`;
    // An error does not prove a loss.
    const bytes = await this.#files.size(path).catch(() => latest.totalBytes);
    return bytes !== latest.totalBytes && latest === this.snapshots?.latest ? path : null;
  }
}

/** Runs `change`, which removes or replaces the segment's file. The checks resume if it fails. */
async function retire(segment: OpenSegment, change: () => Promise<void>): Promise<void> {
  segment.isRetired = true;
  try {
    await change();
  } catch (error) {
    segment.isRetired = false;
    throw error;
  }
}
