/**
 * File helpers: syncing, truncating, rewriting or zeroing a range, opening a file that may not
 * exist, and detecting that an open file was deleted.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import { parentDirectory } from "../../base/runtime/file_path.ts";
import { type File, FileError, type FileSystem, type Runtime } from "../../base/runtime/runtime.ts";

/** The maximum number of zeros per write call, so that no write blocks the event loop for long. */
export const ZERO_SLICE_BYTES = 1024 * 1024;
const TRUNCATE_STEP_BYTES = 32 * 1024 * 1024;

export function syncFile(file: Pick<File, "sync">): Promise<void> {
  return new Promise((resolve, reject) => {
    file.sync((error) => {
      if (error === null) resolve();
      else reject(error);
    });
  });
}

/**
 * Shrinks a file to `bytes` with several small truncations. The system locks a file during a
 * truncation, which takes seconds for gigabytes. A synchronous read of that file would block the
 * event loop for as long. A crash can leave any size in between.
 */
export async function truncateInSteps(file: File, bytes: number): Promise<void> {
  let size = await file.size();
  do {
    size = Math.max(bytes, size - TRUNCATE_STEP_BYTES);
    await file.truncate(size);
  } while (size > bytes);
}

type FileRange = { readonly start: number; readonly end: number };

function allocateSliceBuffer({ start, end }: FileRange): Uint8Array {
  assert(start >= 0, () => `position ${start} is negative`);
  assert(end >= start, () => `the range ends at ${end}, before ${start}`);
  return new Uint8Array(Math.min(ZERO_SLICE_BYTES, end - start));
}

/** Writes a range back and syncs it, because its data may exist only in the page cache. */
export async function rewriteFile(file: File, range: FileRange): Promise<void> {
  const slice = allocateSliceBuffer(range);
  for (let at = range.start; at < range.end; at += slice.length) {
    const wanted = slice.subarray(0, range.end - at);
    const count = await file.read(wanted, at);
    assert(count === wanted.length, () => `read only ${count} of ${wanted.length} bytes at ${at}`);
    file.write([wanted], at);
  }
  await syncFile(file);
}

/** Overwrites a range of a file with zeros, and syncs it. */
export async function zeroFile(file: File, range: FileRange): Promise<void> {
  const zeros = allocateSliceBuffer(range);
  for (let at = range.start; at < range.end; at += zeros.length) {
    file.write([zeros.subarray(0, range.end - at)], at);
    await syncFile(file);
  }
}

export async function openIfExists(runtime: Runtime, path: string): Promise<File | null> {
  try {
    return await runtime.files.open(path, "read");
  } catch (error) {
    if (error instanceof FileError && error.code === "ENOENT") return null;
    throw error;
  }
}

/** Opens a file for writing. Durably creates its folder again if that was deleted. */
export async function openInFolder(
  files: Pick<FileSystem, "open" | "makeDirectory" | "syncDirectory">,
  path: string,
  mode: "write" | "create",
): Promise<File> {
  try {
    return await files.open(path, mode);
  } catch (error) {
    if (!(error instanceof FileError && error.code === "ENOENT")) throw error;
  }
  const folder = parentDirectory(path);
  await files.makeDirectory(folder);
  await files.syncDirectory(parentDirectory(folder));
  return await files.open(path, mode);
}

/** Resolves to false if an open file is known to be no longer at its path. Never rejects. */
export type PlaceCheck = () => Promise<boolean>;

/**
 * Returns the check for a file that has just been opened. Some systems have no inode numbers, or
 * report different ones for a path and for the open file. There, it tests only that the path exists.
 */
export async function createPlaceCheck(files: FileSystem, file: File): Promise<PlaceCheck> {
  if (await file.isInPlace?.() === true) return async () => await file.isInPlace?.() !== false;
  return () => files.size(file.path).then((bytes) => bytes !== null, () => true);
}
