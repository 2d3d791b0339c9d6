/**
 * Read-only file access for clients, which do not need the full file system adapter.
 *
 * @module
 */
import { readdir, readFile } from "node:fs/promises";
import { plainBytes } from "../../../bytes.ts";
import type { ReadableFiles } from "../../runtime.ts";
import { withFileError } from "../system_error.ts";

export const readableFiles: ReadableFiles = {
  read: (path) =>
    withFileError({ verb: "read", path }, async () => plainBytes(await readFile(path))),
  readDirectory: (path) => withFileError({ verb: "read", path }, () => readdir(path)),
};
