/**
 * Repairs a log by cutting off a torn or damaged tail. The tail is first copied durably to
 * `DATA/cut/`, and then overwritten with zeros.
 *
 * A *torn* tail was never acknowledged, so cutting it loses nothing. Cutting a *damaged* tail may
 * lose committed entries, so the caller must warn the operator and get confirmation.
 */
import { assert } from "../../base/assert.ts";
import { type File, FileError, type FileSystem, type Runtime } from "../../base/runtime/runtime.ts";
import type { Index } from "../../base/types.ts";
import { withLock } from "../../core/storage/directory/directory_steps.ts";
import { CUSTOM_LOG_MARK } from "../../core/storage/directory/own_files.ts";
import { summarizeLog, type SummarizeOptions } from "../inspection/log_summary.ts";
import { LogView } from "../inspection/log_view.ts";
import type { LogTail } from "../inspection/log_walk.ts";
import type { Problem } from "../../core/storage/problem.ts";
import { readSegmentHeader, segmentFirstIndex } from "../../core/storage/log/segment.ts";
import { clearStopRecord } from "../../core/storage/stop_record.ts";
import { syncFile, ZERO_SLICE_BYTES, zeroFile } from "../../core/storage/sync_file.ts";

export interface BadTail extends LogTail {
  readonly state: "torn" | "damaged";
  /** If no entry remains, the log's first index minus 1. */
  readonly lastIndexKept: Index;
}

export type TailFinding =
  | { readonly type: "clean"; readonly lastIndex: Index }
  | { readonly type: "bad tail"; readonly tail: BadTail }
  /** Cutting does not help, because the damage is elsewhere or valid entries follow it. */
  | { readonly type: "elsewhere"; readonly problems: readonly Problem[] };

interface CutTailOptions extends Pick<SummarizeOptions, "onProgress"> {
  /** The tail is cut only if this returns true. */
  readonly shouldCut: (finding: TailFinding) => boolean;
}

/**
 * Cuts a bad tail off the log if `shouldCut` agrees, and saves a copy of it. Takes the directory
 * lock. Returns the relative path of the saved copy, or null if nothing was cut.
 */
export async function cutTail(
  runtime: Runtime,
  path: string,
  { shouldCut, onProgress }: CutTailOptions,
): Promise<string | null> {
  return await withLock(runtime.files, path, async () => {
    const finding = await findTail(runtime, path, onProgress);
    if (!shouldCut(finding) || finding.type !== "bad tail") return null;
    // The record of a clean stop would make the node refuse the log without the lost entries.
    const hadCustomLog = await runtime.files.size(`${path}/${CUSTOM_LOG_MARK}`) !== null;
    const losesEntries = finding.tail.state === "damaged";
    if (hadCustomLog && losesEntries) await clearStopRecord(runtime.files, path);
    return await cutBadTail(runtime.files, path, finding.tail);
  });
}

async function findTail(
  runtime: Runtime,
  path: string,
  onProgress: SummarizeOptions["onProgress"] = () => {},
): Promise<TailFinding> {
  const view = await LogView.open(runtime, path);
  try {
    const log = await summarizeLog(view, { onProgress, isOffline: true });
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

async function cutBadTail(files: FileSystem, path: string, tail: BadTail): Promise<string> {
  const { segment, offset: start, bytes } = tail;
  const end = start + bytes;
  const file = await files.open(`${path}/log/${segment}`, "write");
  try {
    assert(await file.size() >= end, () => `"${file.path}" ends before ${end}`);
    const name = await backUpTail(files, path, { ...tail, file });
    await zeroFile(file, { start, end });
    await restoreSegmentSize(file, segment);
    return name;
  } finally {
    await file.close();
  }
}

/** Extends a truncated segment file to the size in its header. */
async function restoreSegmentSize(file: File, segment: string): Promise<void> {
  const header = await readSegmentHeader(file, segmentFirstIndex(segment) ?? 0);
  assert("segmentBytes" in header, () => `"${file.path}" has no valid header`);
  if (await file.size() >= header.segmentBytes) return;
  await file.truncate(header.segmentBytes);
  await syncFile(file);
}

async function backUpTail(
  files: FileSystem,
  path: string,
  { file, segment, offset, bytes }: BadTail & { readonly file: File },
): Promise<string> {
  await files.makeDirectory(`${path}/cut`);
  await files.syncDirectory(path);
  const { name, copy } = await createUniqueFile(files, path, `cut/${segment}.${offset}`);
  try {
    for (let at = 0; at < bytes;) {
      const slice = new Uint8Array(Math.min(ZERO_SLICE_BYTES, bytes - at));
      const count = await file.read(slice, offset + at);
      assert(count === slice.length, () => `read only ${count} of ${slice.length} bytes at ${at}`);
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

async function createUniqueFile(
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
