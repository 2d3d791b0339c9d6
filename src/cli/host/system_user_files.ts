/**
 * Implements `UserFiles` with node:fs.
 *
 * @module
 */
import process from "node:process";
import { isatty } from "node:tty";
import { plainBytes } from "../../base/bytes.ts";
import { orElse } from "../../base/or_else.ts";
import { fs, os, paths, util } from "../../base/runtime/lazy_builtins.ts";
import { isWindows } from "../../base/runtime/platform.ts";
import type { AppendFile, FileStream, UserFiles } from "../../base/runtime/process.ts";
import { FileError } from "../../base/runtime/runtime.ts";
import { removeTreeSync, retryWhileInUse } from "../../adapters/files/file_in_use.ts";
import { fileError, withFileError } from "../../adapters/system_error.ts";
import { checkPathResolvable } from "../../adapters/working_directory.ts";

const READ_BYTES = 64 * 1024;
/** Each read switches between threads, so the reads of a large file grow to this size. */
const LARGE_READ_BYTES = 1024 * 1024;

export function openToAppend(path: string): number {
  checkPathResolvable(path);
  try {
    return fs.openSync(path, "a");
  } catch (error) {
    throw fileError({ verb: "open", path, error });
  }
}

export class SystemUserFiles implements UserFiles {
  /** Returns `path` unchanged if the working directory was deleted. */
  absolutePath(path: string): string {
    return orElse(() => paths.resolve(path), path);
  }

  realPath(path: string): Promise<string> {
    return fs.promises.realpath(path).catch(() => this.absolutePath(path));
  }

  read(path: string): Promise<Uint8Array> {
    return withFileError(
      { verb: "read", path },
      async () => plainBytes(await fs.promises.readFile(path)),
    );
  }

  /** Reads without offsets, so that it also works for a pipe. */
  async *chunks(path: string): AsyncIterable<Uint8Array> {
    const file = await withFileError({ verb: "open", path }, () => fs.promises.open(path, "r"));
    try {
      // A pipe returns little at a time, so most of a large buffer would be wasted.
      const isPipe = await this.isStream(path);
      for (let totalBytes = 0;;) {
        const isLarge = totalBytes >= LARGE_READ_BYTES && !isPipe;
        const bytes = new Uint8Array(isLarge ? LARGE_READ_BYTES : READ_BYTES);
        const { bytesRead } = await withFileError(
          { verb: "read", path },
          () => file.read(bytes, 0, bytes.length, null),
        );
        if (bytesRead === 0) return;
        totalBytes += bytesRead;
        yield bytes.subarray(0, bytesRead);
      }
    } finally {
      await file.close();
    }
  }

  async isStream(path: string): Promise<boolean> {
    const stats = await fs.promises.stat(path).catch(() => null);
    return stats !== null && !stats.isFile() && !stats.isDirectory();
  }

  async openStream(path: string): Promise<FileStream> {
    const file = await withFileError({ verb: "open", path }, () => fs.promises.open(path, "a"));
    return {
      isTerminal: isatty(file.fd),
      write: async (bytes) => {
        for (let rest = bytes; rest.length > 0;) {
          const part = rest;
          const { bytesWritten } = await withFileError(
            { verb: "write", path },
            () => file.write(part, 0, part.length, null),
          );
          rest = part.subarray(bytesWritten);
        }
      },
      close: () => withFileError({ verb: "close", path }, () => file.close()),
    };
  }

  async replace(
    path: string,
    text: string,
    { isPrivate = false, staysOwn = false } = {},
  ): Promise<void> {
    if (await this.isStream(path)) {
      return await withFileError({ verb: "write", path }, () => fs.promises.appendFile(path, text));
    }
    const { createReplacement } = await import("../../adapters/files/owned_folder.ts");
    const fresh = `${path}.${process.pid}`;
    return await withFileError({ verb: "write", path }, async () => {
      try {
        const mode = isPrivate ? 0o600 : 0o666;
        // A file with this name is either a leftover or a symlink that must not be followed.
        await fs.promises.rm(fresh, { force: true });
        const descriptor = staysOwn
          ? await util.promisify(fs.open)(fresh, "wx", mode)
          : await createReplacement(fresh, { of: path, mode });
        await util.promisify(fs.writeFile)(descriptor, text)
          .finally(() => util.promisify(fs.close)(descriptor));
        await retryWhileInUse({ verb: "replace", path }, () => fs.promises.rename(fresh, path));
      } catch (error) {
        await fs.promises.rm(fresh, { force: true });
        throw error;
      }
    });
  }

  async remove(path: string): Promise<void> {
    if (await this.isStream(path)) return;
    const access = { verb: "remove", path } as const;
    const remove = () => fs.promises.rm(path, { force: true });
    await withFileError(access, () => retryWhileInUse(access, remove));
  }

  openAppend(path: string): AppendFile {
    const descriptor = openToAppend(path);
    return {
      append: (text) => {
        try {
          // `writeSync` may write only part of the data.
          let rest = new TextEncoder().encode(text);
          while (rest.length > 0) rest = rest.subarray(fs.writeSync(descriptor, rest));
        } catch (error) {
          throw fileError({ verb: "write", path, error });
        }
      },
      close: () => fs.closeSync(descriptor),
    };
  }

  async makeDirectory(path: string): Promise<void> {
    const { createFolders } = await import("../../adapters/files/owned_folder.ts");
    await withFileError({ verb: "create", path }, () => createFolders(path, 0o777));
  }

  makeTemporaryDirectory(prefix: string): Promise<string> {
    const path = paths.join(os.tmpdir(), prefix);
    return withFileError({ verb: "create", path }, () => fs.promises.mkdtemp(path))
      .catch((cause: FileError) => {
        const variable = isWindows() ? "TEMP" : "TMPDIR";
        const fix = [`set ${variable} to a writable directory with free space`];
        throw new FileError(cause.code, path, cause.message, { cause, fix });
      });
  }

  removeDirectory(path: string): void {
    checkPathResolvable(path);
    removeTreeSync(path);
  }
}
