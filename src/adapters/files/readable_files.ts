/**
 * Read-only file access for clients, which do not need the full file system adapter.
 *
 * @module
 */
import { open, readdir, readFile } from "node:fs/promises";
import { plainBytes } from "../../base/bytes.ts";
import { TLS_FILE_BYTES_MAX } from "../../base/limits.ts";
import type { ReadableFiles } from "../../base/runtime/runtime.ts";
import { withFileError } from "../system_error.ts";

export const readableFiles: ReadableFiles = {
  read: (path) =>
    withFileError({ verb: "read", path }, async () => plainBytes(await readFile(path))),
  readDirectory: (path) => withFileError({ verb: "read", path }, () => readdir(path)),
};

/**
 * Reads as a node does: only up to the size of a file, and at most `TLS_FILE_BYTES_MAX`. A wrong
 * path on a command line, such as a device or a large file, then fails at once.
 */
export const limitedFiles: ReadableFiles = {
  async read(path) {
    await using file = await withFileError({ verb: "open", path }, () => open(path));
    return await withFileError({ verb: "read", path }, async () => {
      const bytes = new Uint8Array(Math.min((await file.stat()).size, TLS_FILE_BYTES_MAX));
      let length = 0;
      while (length < bytes.length) {
        const { bytesRead } = await file.read(bytes.subarray(length));
        if (bytesRead === 0) break;
        length += bytesRead;
      }
      return bytes.subarray(0, length);
    });
  },
  readDirectory: (path) => withFileError({ verb: "read the directory", path }, () => readdir(path)),
};
