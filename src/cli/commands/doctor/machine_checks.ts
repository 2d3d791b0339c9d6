/**
 * The host checks of `raft doctor`: free disk space, the open file limit, fsync latency and jumps
 * of the system clock.
 *
 * @module
 */
import { formatDuration, formatSize } from "../../../base/text/units.ts";
import type { HostProcess } from "../../../base/runtime/process.ts";
import { FileError, type Runtime } from "../../../base/runtime/runtime.ts";
import { isDiskFull } from "../../../core/storage/storage_errors.ts";
import { syncFile } from "../../../core/storage/sync_file.ts";
import { findFileFailure } from "../../errors/file_failure.ts";
import { type CheckResult, ok, problem, warning } from "../checks/check.ts";

const FREE_BYTES_LOW = 1024 ** 3;
const FREE_SHARE_LOW = 0.05;
/** A node preallocates the next log segment, and also needs space for a snapshot. */
const FREE_BYTES_MIN = 64 * 1024 ** 2;

/** Log segments, snapshots and temporary files each need an inode. */
const FREE_INODES_MIN = 16;
const FREE_INODES_LOW = 1_000;

const OPEN_FILES_LOW = 4096;
const OPEN_FILES_MIN = 256;

const SYNCS = 9;
const SYNC_BYTES = 4096;
/**
 * Thresholds for the median fsync latency. A group commit takes about one fsync, and a stalled
 * leader steps down after two election timeouts.
 */
const SYNC_MS_HIGH = 25;
const SYNC_MS_MAX = 500;
/**
 * Flash storage needs longer than this to write a page. A faster fsync has probably reached only
 * the device's cache.
 */
const SYNC_MS_LOW = 0.2;

/** Tolerated drift between the system clock and the monotonic clock. */
const CLOCK_DRIFT_MS = 100;

export async function checkSpace(host: HostProcess, path: string): Promise<CheckResult> {
  const space = await host.resources.diskSpace(path);
  if (space === null) return ok("disk space", "cannot be measured on this system");
  const { freeBytes, totalBytes, inodes } = space;
  const text = `${formatSize(freeBytes)} of ${formatSize(totalBytes)} are free`;
  const fix = ["free disk space: a node with a full disk accepts no writes"];
  if (freeBytes < FREE_BYTES_MIN) return problem("disk space", { message: text, fix });
  if (inodes !== undefined && inodes.free < FREE_INODES_LOW) {
    const message = `${inodes.free} of ${inodes.total} inodes are free, and each file needs one; ` +
      text;
    const fix = [
      "delete files from that disk, even small ones: a node without free inodes accepts no writes",
    ];
    if (inodes.free < FREE_INODES_MIN) return problem("disk space", { message, fix });
    return warning("disk space", message, fix);
  }
  const isLow = freeBytes < FREE_BYTES_LOW || freeBytes < totalBytes * FREE_SHARE_LOW;
  return isLow ? warning("disk space", text, fix) : ok("disk space", text);
}

/**
 * Checks the limit on open files. A node needs file descriptors for its log segments and for each
 * client connection.
 */
export async function checkOpenFiles(host: HostProcess): Promise<CheckResult> {
  const count = await host.resources.openFilesMax();
  if (count === null) return ok("open files", "the limit cannot be read on this system");
  const text = `the limit is ${count} per process`;
  const fix = [`raise the limit of the service (LimitNOFILE, ulimit -n) to ${OPEN_FILES_LOW}`];
  if (count < OPEN_FILES_MIN) return problem("open files", { message: text, fix });
  return count < OPEN_FILES_LOW ? warning("open files", text, fix) : ok("open files", text);
}

export async function checkFsync(
  runtime: Runtime,
  directory: string,
  isWitness = false,
): Promise<CheckResult> {
  const { files, clock } = runtime;
  const path = `${directory}/doctor-${runtime.random.uint32()}.tmp`;
  const times: number[] = [];
  try {
    const file = await files.open(path, "create");
    try {
      for (let count = 0; count < SYNCS; count += 1) {
        const startMs = clock.nowMs();
        file.write([new Uint8Array(SYNC_BYTES).fill(1 + count)], count * SYNC_BYTES);
        await syncFile(file);
        times.push(clock.nowMs() - startMs);
      }
    } finally {
      await file.close();
      await files.remove(path);
    }
  } catch (error) {
    if (!(error instanceof FileError)) throw error;
    return problem("disk sync", {
      message: `cannot write and sync a test file: ${error.message}`,
      fix: isDiskFull(error)
        ? findFileFailure(error)?.fix ?? []
        : ["make sure that the node's user owns the directory, and check the disk for errors"],
    });
  }
  return checkSyncLatency(times.sort((one, other) => one - other), isWitness);
}

function checkSyncLatency(times: readonly number[], isWitness: boolean): CheckResult {
  const medianMs = times[Math.floor(times.length / 2)]!;
  const maxMs = times.at(-1)!;
  const maxText = maxMs.toFixed(1);
  const text = `median ${medianMs.toFixed(1)}ms over ${times.length} syncs, maximum ${maxText}ms`;
  const fix = [
    "use a faster or less busy disk: every write waits for a disk sync on a majority of the voters",
  ];
  if (medianMs > SYNC_MS_MAX) return problem("disk sync", { message: text, fix });
  if (isWitness && medianMs < SYNC_MS_LOW) {
    return warning(
      "disk sync",
      `${text}: too fast for an SD card or ordinary disk, so the disk may only be writing to its ` +
        "cache",
      [
        "use another disk, unless this one has power-loss protection: writes can be lost if a " +
        "witness loses data that it has acknowledged",
      ],
    );
  }
  return medianMs > SYNC_MS_HIGH ? warning("disk sync", text, fix) : ok("disk sync", text);
}

/** Detects jumps of the system clock by comparing it with the monotonic clock. */
export class ClockCheck {
  readonly #runtime: Runtime;
  readonly #startMs: number;
  readonly #startOffsetMs: number;

  constructor(runtime: Runtime) {
    this.#runtime = runtime;
    this.#startMs = runtime.clock.nowMs();
    this.#startOffsetMs = this.#wallClockOffsetMs();
  }

  checkForJump(): CheckResult {
    const driftMs = Math.abs(this.#wallClockOffsetMs() - this.#startOffsetMs);
    const watched = formatDuration(this.#runtime.clock.nowMs() - this.#startMs);
    if (driftMs <= CLOCK_DRIFT_MS) {
      return ok("clock", `the system clock did not jump during ${watched}`);
    }
    return warning(
      "clock",
      `the system clock jumped by ${formatDuration(driftMs)} within ${watched}`,
      [
        "check NTP: log timestamps and certificate checks depend on the system clock, but locks " +
        "and leases do not",
      ],
    );
  }

  #wallClockOffsetMs(): number {
    const { clock } = this.#runtime;
    return clock.wallMs() - clock.nowMs();
  }
}
