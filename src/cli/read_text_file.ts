/**
 * Reads a text file that a flag or an argument names.
 *
 * @module
 */
import { decodeText, EncodingError } from "../base/text/decode_text.ts";
import type { UserFiles } from "../base/runtime/process.ts";
import { UsageError } from "../base/usage_error.ts";

/** Throws a {@linkcode UsageError} if the file is not text. */
export async function readTextFile(files: Pick<UserFiles, "read">, path: string): Promise<string> {
  try {
    return decodeText(await files.read(path), path);
  } catch (cause) {
    if (!(cause instanceof EncodingError)) throw cause;
    throw new UsageError(cause.message, { fix: cause.fix, cause });
  }
}
