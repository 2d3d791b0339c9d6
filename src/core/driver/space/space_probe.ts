/**
 * Tests whether the disk has space, after a write has failed. A quota or a thin pool does not show
 * in the free space, so only writing a new file proves that the shortage has ended.
 *
 * @module
 */
import { putUint32 } from "../../../base/bytes.ts";
import { SPACE_PROBE_INTERVAL_MS, STATE_FREE_BYTES_MIN } from "../../../base/limits.ts";
import { pause } from "../../../base/runtime/pause.ts";
import { FileError, type Random } from "../../../base/runtime/runtime.ts";
import { probeNewFile } from "../../storage/directory/write_probe.ts";
import { isDiskFull } from "../../storage/storage_errors.ts";
import type { DriverOptions } from "../driver_options.ts";
import type { Inbox } from "../inbox.ts";

/** The explanation for a lack of space on a disk that reports enough free space. */
export const HIDDEN_LIMIT = "the likely cause is a quota or a full thin pool";

/** Larger than the unit in which a file system compresses data. */
const BLOCK_BYTES = 256 * 1024;

type SpaceProbeOptions = Pick<DriverOptions, "clock" | "random" | "directory">;

export class SpaceProbe {
  /** The error with which the test file has failed. Null after an attempt has found space. */
  failure: FileError | null = null;
  /** The error of the write that has started the probe. Null after an attempt has found space. */
  cause: FileError | null = null;
  readonly #options: SpaceProbeOptions;
  readonly #driver: Pick<Inbox, "fail">;
  readonly #signal: AbortSignal;
  /** The size of the test file, or 0 while the probe is idle. */
  #fileBytes = 0;
  #isAttemptDue = false;

  /** `signal` is aborted when the node stops. */
  constructor(options: SpaceProbeOptions, driver: Pick<Inbox, "fail">, signal: AbortSignal) {
    this.#options = options;
    this.#driver = driver;
    this.#signal = signal;
  }

  /**
   * Writes a new file every few seconds, until that succeeds. The file has `neededBytes`, up to
   * `STATE_FREE_BYTES_MIN`.
   */
  start(cause: FileError | null = null, neededBytes: number = STATE_FREE_BYTES_MIN): void {
    const wasIdle = this.#fileBytes === 0;
    const bytes = Math.min(neededBytes, STATE_FREE_BYTES_MIN);
    this.#fileBytes = Math.max(this.#fileBytes, bytes, BLOCK_BYTES);
    this.cause = cause ?? this.cause;
    this.#isAttemptDue = true;
    if (wasIdle) this.#repeatAttempts().catch((error) => this.#driver.fail(error));
  }

  async #repeatAttempts(): Promise<void> {
    const { clock } = this.#options;
    const signal = this.#signal;
    while (this.#isAttemptDue && !signal.aborted) {
      this.#isAttemptDue = false;
      if (await this.#findsSpace()) this.failure = this.cause = null;
      else this.#isAttemptDue = true;
      // Also pause after a success, so that failing statements cannot keep the disk busy.
      await pause(SPACE_PROBE_INTERVAL_MS, { clock, signal });
    }
    this.#fileBytes = 0;
  }

  async #findsSpace(): Promise<boolean> {
    const { directory: { files, path }, random } = this.#options;
    const bytes = this.#fileBytes;
    const freeBytes = await files.freeBytes(path).catch(() => null) ?? Infinity;
    // On a disk that is visibly almost full, the test file would make the node's other writes fail.
    if (freeBytes < bytes + 2 * STATE_FREE_BYTES_MIN) return freeBytes >= bytes;
    try {
      await probeNewFile(files, { path, block: randomBlock(random), bytes, signal: this.#signal });
      return true;
    } catch (error) {
      if (!(error instanceof FileError)) throw error;
      // A full thin pool can also give EIO. Other errors, such as EMFILE, prove no lack of space.
      if (error.code === "EIO" || isDiskFull(error)) this.failure = error;
      return false;
    }
  }
}

/** Returns data that a compressing file system cannot shrink. */
function randomBlock(random: Random): Uint8Array {
  const block = new Uint8Array(BLOCK_BYTES);
  for (let at = 0; at < block.length; at += 4) putUint32(block, at, random.uint32());
  return block;
}
