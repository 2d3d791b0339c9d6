/**
 * Files that are read as a whole, for a client that needs nothing else of the file system.
 *
 * @module
 */
import { readdir, readFile } from "node:fs/promises";
import { plainBytes } from "../../bytes.ts";
import type { ReadableFiles } from "../runtime.ts";
import { explain } from "./system_error.ts";

/** The files of this machine. */
export const readableFiles: ReadableFiles = {
  read: (path) => explain({ verb: "read", path }, async () => plainBytes(await readFile(path))),
  readDirectory: (path) => explain({ verb: "read", path }, () => readdir(path)),
};
