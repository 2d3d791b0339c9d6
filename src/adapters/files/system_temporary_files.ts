/**
 * The `TemporaryFiles` implementation based on node:fs. It uses the directory in `TMPDIR`.
 *
 * @module
 */
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TemporaryFile, TemporaryFiles } from "../../base/runtime/temporary_files.ts";
import { removeTreeSync, retryWhileInUseSync } from "./file_in_use.ts";
import { fileError } from "../system_error.ts";

export const systemTemporaryFiles: TemporaryFiles = { makeDirectory, removeDirectory, createFile };

function makeDirectory(): string {
  const path = join(tmpdir(), "raft-machine-");
  return wrapFileErrors("create the temporary directory", path, () => fs.mkdtempSync(path));
}

function removeDirectory(path: string): void {
  wrapFileErrors("remove", path, () => removeTreeSync(path));
}

function createFile(): TemporaryFile {
  const path = join(tmpdir(), `raft-${crypto.randomUUID()}`);
  const descriptor = wrapFileErrors("create the temporary file", path, () => {
    const opened = fs.openSync(path, "wx+", 0o600);
    retryWhileInUseSync({ verb: "remove", path }, () => fs.unlinkSync(path));
    return opened;
  });
  let size = 0;
  const transfer = (verb: string, length: number, some: (done: number) => number): void =>
    wrapFileErrors(`${verb} the temporary file`, path, () => {
      for (let done = 0; done < length;) {
        const count = some(done);
        if (count === 0) {
          throw Object.assign(new Error("the system transferred 0 bytes"), { code: "EIO" });
        }
        done += count;
      }
    });
  return {
    append: (bytes) => {
      const { length } = bytes;
      const write = (at: number) => fs.writeSync(descriptor, bytes, at, length - at, size + at);
      transfer("write", length, write);
      size += length;
    },
    read: (target, position) => {
      const { length } = target;
      const read = (at: number) => fs.readSync(descriptor, target, at, length - at, position + at);
      transfer("read", length, read);
    },
    close: () => fs.closeSync(descriptor),
  };
}

function wrapFileErrors<Result>(verb: string, path: string, call: () => Result): Result {
  try {
    return call();
  } catch (error) {
    throw fileError({ verb, path, error });
  }
}
