/**
 * Records where a custom log (`openLog`) ended at a clean stop, so that the next start can check
 * that it has the same log (lost_log.ts).
 *
 * The record is one line of text in the file `CUSTOM_LOG_MARK`. Release 0.7.0 checks only that this
 * file exists.
 *
 * @module
 */
import { FileError, type FileSystem } from "../../base/runtime/runtime.ts";
import type { Index, Term } from "../../base/types.ts";
import { CUSTOM_LOG_MARK } from "./directory/own_files.ts";
import { syncFile } from "./sync_file.ts";

export interface StopRecord {
  /** The last durable entry. Closing a log may drop the later ones, which were not acknowledged. */
  readonly lastIndex: Index;
  readonly lastTerm: Term;
  readonly currentTerm: Term;
}

const RECORD_BYTES_MAX = 64;

/** The final newline shows that the write was complete. */
const RECORD_PATTERN = /^(\d+) (\d+) (\d+)\n$/;

/**
 * Reads where the custom log ended at the last clean stop. Returns null after a crash, or if an
 * older release wrote the file. The file must exist.
 */
export async function readStopRecord(files: FileSystem, path: string): Promise<StopRecord | null> {
  const file = await files.open(`${path}/${CUSTOM_LOG_MARK}`, "read");
  const bytes = new Uint8Array(RECORD_BYTES_MAX);
  const count = await file.read(bytes, 0).finally(() => file.close());
  const match = RECORD_PATTERN.exec(new TextDecoder().decode(bytes.subarray(0, count)));
  if (match === null) return null;
  return { lastIndex: Number(match[1]), lastTerm: Number(match[2]), currentTerm: Number(match[3]) };
}

/**
 * Records where the custom log ends, at a clean stop. Ignores a file error, such as a full disk.
 * The next start then proceeds as after a crash.
 */
export async function saveStopRecord(
  files: FileSystem,
  path: string,
  { lastIndex, lastTerm, currentTerm }: StopRecord,
): Promise<void> {
  try {
    await overwriteMark(files, path, `${lastIndex} ${lastTerm} ${currentTerm}\n`);
  } catch (error) {
    if (!(error instanceof FileError)) throw error;
  }
}

/**
 * Durably erases the record of a clean stop. This must complete before the log changes, or the
 * record could later approve an outdated log.
 */
export function clearStopRecord(files: FileSystem, path: string): Promise<void> {
  return overwriteMark(files, path, "");
}

async function overwriteMark(files: FileSystem, path: string, text: string): Promise<void> {
  const file = await files.open(`${path}/${CUSTOM_LOG_MARK}`, "write");
  try {
    await file.truncate(0);
    if (text !== "") file.write([new TextEncoder().encode(text)], 0);
    await syncFile(file);
  } finally {
    await file.close();
  }
}
