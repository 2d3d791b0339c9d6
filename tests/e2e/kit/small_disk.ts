/**
 * Small ext4 disks, each in an image file that is mounted at a node's data directory.
 *
 * @module
 */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { spawnSync } from "node:child_process";
import {
  closeSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
  statfsSync,
  statSync,
  truncateSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { needsTool, skipReason } from "../../kit/tools.ts";

/** The disk is filled with ever smaller writes, so that no space is left. */
const CHUNK_SIZES = [1024 * 1024, 64 * 1024, 4096, 512];

function run(command: string, ...args: string[]): string | null {
  const { status, stderr, error } = spawnSync(command, args, { encoding: "utf8" });
  if (error) return `${command}: ${error.message}`;
  return status === 0 ? null : `${command} ${args.join(" ")}: ${stderr}`;
}

function check(failure: string | null): void {
  assert.equal(failure, null);
}

interface SmallDiskOptions {
  readonly mebibytes: number;
  /** Whether the disk has a journal and 4 KiB blocks, like a typical disk. */
  readonly isOrdinary?: boolean;
}

export class SmallDisk {
  readonly #path: string;

  private constructor(path: string) {
    this.#path = path;
  }

  /** Creates `PATH.image` and mounts it at `path`. Returns an error message on failure. */
  static tryMount(
    path: string,
    { mebibytes, isOrdinary = false }: SmallDiskOptions,
  ): SmallDisk | string {
    const image = `${path}.image`;
    writeFileSync(image, "");
    truncateSync(image, mebibytes * 1024 * 1024);
    mkdirSync(path, { recursive: true });
    // Reserve no blocks for root, who may run the tests. Few inodes are quick to exhaust.
    const scant = ["-m", "0", "-N", "128", "-O", "^has_journal"];
    // Disable lazy initialization, whose later writes would distort the counters.
    const ordinary = ["-b", "4096", "-E", "lazy_itable_init=0,lazy_journal_init=0"];
    const made = run("mkfs.ext4", "-q", ...(isOrdinary ? ordinary : scant), image);
    const mounted = made ?? run("mount", "-o", "loop", image, path);
    return mounted === null ? new SmallDisk(path) : mounted;
  }

  static mount(path: string, options: SmallDiskOptions): SmallDisk {
    const disk = SmallDisk.tryMount(path, options);
    assert(typeof disk !== "string", `Cannot mount a disk: ${disk}`);
    return disk;
  }

  /** Block device statistics, which include the file system's own writes. */
  get counters(): { readonly writtenBytes: number; readonly flushes: number } {
    const { dev } = statSync(this.#path);
    const device = `${(dev >> 8) & 0xfff}:${(dev & 0xff) | ((dev >> 12) & 0xfff00)}`;
    const fields = readFileSync(`/sys/dev/block/${device}/stat`, "utf8").trim().split(/\s+/);
    return { writtenBytes: Number(fields[6]) * 512, flushes: Number(fields[15]) };
  }

  fill(): void {
    const ballast = openSync(this.#ballast, "a");
    try {
      for (const bytes of CHUNK_SIZES) {
        const chunk = Buffer.alloc(bytes, 1);
        while (isWritten(ballast, chunk));
      }
    } finally {
      closeSync(ballast);
    }
  }

  /** Uses up all free inodes, but almost no space. */
  takeInodes(): void {
    mkdirSync(this.#ballast);
    const { ffree } = statfsSync(this.#path);
    for (let name = 0; name < ffree; name += 1) writeFileSync(join(this.#ballast, `${name}`), "");
  }

  /** Undoes `fill` or `takeInodes`. */
  free(): void {
    rmSync(this.#ballast, { recursive: true });
  }

  makeReadOnly(): void {
    check(run("mount", "-o", "remount,ro", this.#path));
  }

  /** All processes that use the disk must have exited. */
  unmount(): void {
    check(run("umount", this.#path));
  }

  get #ballast(): string {
    return join(this.#path, "lost+found", "ballast");
  }
}

/** Returns false if `chunk` did not fit completely. */
function isWritten(descriptor: number, chunk: Uint8Array): boolean {
  try {
    return writeSync(descriptor, chunk) === chunk.length;
  } catch (error) {
    assert.equal((error as { code?: unknown }).code, "ENOSPC");
    return false;
  }
}

/** The reason to skip tests that mount a disk, or false. */
export const mountSkip: string | false = (() => {
  const missing = needsTool("mkfs.ext4", "mount", "umount");
  if (missing !== false) return missing;
  const folder = mkdtempSync(join(tmpdir(), "raft-mount-"));
  try {
    const disk = SmallDisk.tryMount(join(folder, "disk"), { mebibytes: 4 });
    if (typeof disk === "string") return skipReason("permission to mount a disk");
    disk.unmount();
    return false;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
})();
