/**
 * Repairs a log by cutting off a torn or damaged tail. Holds the lock of the data directory.
 *
 * The tail is first copied durably to `DATA/cut/`. It is then overwritten with zeros, as recovery
 * does with a torn tail. A crash between the two steps leaves the tail unchanged, possibly with a
 * copy.
 *
 * A *torn* tail was never acknowledged, so cutting it loses nothing. A *damaged* tail may have been
 * acknowledged. If the node continues without it, the cluster may lose committed entries. The
 * caller must warn the operator and get confirmation.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import {
  type File,
  FileError,
  type FileSystem,
  type Runtime,
} from "../../../base/runtime/runtime.ts";
import type { Index } from "../../../base/types.ts";
import { takeLock } from "../directory/directory_steps.ts";
import { summarizeLog, type SummarizeOptions } from "../inspection/log_summary.ts";
import { LogView } from "../inspection/log_view.ts";
import type { LogTail } from "../inspection/log_walk.ts";
import type { Problem } from "../inspection/problem.ts";
import { readSegmentHeader, segmentFirstIndex } from "../log/segment.ts";
import { syncFile, ZERO_SLICE_BYTES, zeroFile } from "../sync_file.ts";

/** A torn or damaged end of the log that can be cut off. */
export interface BadTail extends LogTail {
  readonly state: "torn" | "damaged";
  /** The last entry that remains after the cut. If none remains, the log's first index minus 1. */
  readonly lastIndexKept: Index;
}

/** The result of examining the tail of the log. */
export type TailFinding =
  | { readonly type: "clean"; readonly lastIndex: Index }
  | { readonly type: "bad tail"; readonly tail: BadTail }
  /** Cutting does not help, because the damage is elsewhere or valid entries follow it. */
  | { readonly type: "elsewhere"; readonly problems: readonly Problem[] };

interface CutTailOptions extends Pick<SummarizeOptions, "onProgress"> {
  /** Called with the result of the examination. The tail is cut only if this returns true. */
  readonly decide: (finding: TailFinding) => boolean;
}

/**
 * Locks the data directory at `path`, examines the tail of its log, and cuts off a bad tail if
 * `decide` returns true.
 *
 * @returns The path of the saved copy of the tail, relative to the data directory. Null if nothing
 *   was cut.
 * @throws {BadDataError} If the directory is in use.
 */
export async function cutTail(
  runtime: Runtime,
  path: string,
  { decide, onProgress }: CutTailOptions,
): Promise<string | null> {
  const lock = await takeLock(runtime.files, path);
  try {
    const finding = await findTail(runtime, path, onProgress);
    if (!decide(finding) || finding.type !== "bad tail") return null;
    return await cut(runtime.files, path, finding.tail);
  } finally {
    await lock.release();
  }
}

async function findTail(
  runtime: Runtime,
  path: string,
  onProgress: SummarizeOptions["onProgress"] = () => {},
): Promise<TailFinding> {
  const view = await LogView.open(runtime, path);
  try {
    const log = await summarizeLog(view, { onProgress, isAtRest: true });
    const { tail, problems, lastIndex } = log;
    const isInTail = ({ segment, offset }: Problem): boolean =>
      segment === tail.segment && offset >= tail.offset;
    if (log.segments.length === 0 || tail.state === "missing" || !problems.every(isInTail)) {
      return { type: "elsewhere", problems };
    }
    const { state } = tail;
    if (state === "clean") return { type: "clean", lastIndex };
    return { type: "bad tail", tail: { ...tail, state, lastIndexKept: lastIndex } };
  } finally {
    await view.close();
  }
}

/** Saves a copy of the tail, then overwrites the tail with zeros. Returns the name of the copy. */
async function cut(files: FileSystem, path: string, tail: BadTail): Promise<string> {
  const { segment, offset: start, bytes } = tail;
  const end = start + bytes;
  const file = await files.open(`${path}/log/${segment}`, "write");
  try {
    assert(await file.size() >= end, () => `"${file.path}" ends before ${end}`);
    const name = await keepCopy(files, path, { ...tail, file });
    await zeroFile(file, { start, end });
    await restoreSize(file, segment);
    return name;
  } finally {
    await file.close();
  }
}

/** Durably extends a truncated segment file to the size recorded in its header. */
async function restoreSize(file: File, segment: string): Promise<void> {
  const header = await readSegmentHeader(file, segmentFirstIndex(segment) ?? 0);
  assert("segmentBytes" in header, () => `"${file.path}" has no good header`);
  if (await file.size() >= header.segmentBytes) return;
  await file.truncate(header.segmentBytes);
  await syncFile(file);
}

/** Durably copies the tail of `file` to a new file in `cut/`, and returns the new file's name. */
async function keepCopy(
  files: FileSystem,
  path: string,
  { file, segment, offset, bytes }: BadTail & { readonly file: File },
): Promise<string> {
  await files.makeDirectory(`${path}/cut`);
  await files.syncDirectory(path);
  const { name, copy } = await createCopy(files, path, `cut/${segment}.${offset}`);
  try {
    for (let at = 0; at < bytes;) {
      const slice = new Uint8Array(Math.min(ZERO_SLICE_BYTES, bytes - at));
      const count = await file.read(slice, offset + at);
      assert(count === slice.length, () => `read ${count} of ${slice.length} bytes at ${at}`);
      copy.write([slice], at);
      at += count;
    }
    await syncFile(copy);
  } finally {
    await copy.close();
  }
  await files.syncDirectory(`${path}/cut`);
  return name;
}

/** Creates a new file named `base`. If that name is taken, appends a number. */
async function createCopy(
  files: FileSystem,
  path: string,
  base: string,
): Promise<{ readonly name: string; readonly copy: File }> {
  for (let number = 1;; number += 1) {
    const name = number === 1 ? base : `${base}.${number}`;
    try {
      return { name, copy: await files.open(`${path}/${name}`, "create") };
    } catch (error) {
      if (!(error instanceof FileError) || error.code !== "EEXIST") throw error;
    }
  }
}
