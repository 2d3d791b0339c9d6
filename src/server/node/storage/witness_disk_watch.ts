/**
 * Periodically checks that the disk of a witness accepts writes. An idle witness writes no entries,
 * so without this check a broken disk would be found only after a server has failed.
 *
 * A witness often runs on a flash card, so most checks write nothing (see write_probe.ts).
 *
 * A failed check does not stop the node. The probe file holds no data, and a running witness can
 * report the cause.
 *
 * @module
 */
import { errorMessage } from "../../../base/errors.ts";
import type { WriteFault } from "../../../core/driver/witness_store.ts";
import {
  WITNESS_PROBE_MS,
  WITNESS_PROBE_STALL_MS,
  WITNESS_PROBE_WRITE_MS,
} from "../../../base/limits.ts";
import { type Clock, FileError, type TimerHandle } from "../../../base/runtime/runtime.ts";
import type { DataDirectory } from "../../../core/storage/directory/data_directory.ts";

export interface WitnessDiskWatchOptions {
  readonly clock: Clock;
  readonly directory: Pick<DataDirectory, "probeWrites">;
  readonly signal: AbortSignal;
  /** Receives null if the disk accepts writes. */
  readonly report: (fault: WriteFault | null) => void;
}

const STALLED: WriteFault = {
  code: "stalled",
  reason: `a test write has not completed within ${WITNESS_PROBE_STALL_MS / 1000} s`,
};

/** Tests periodically that the witness can write to its disk, and reports each result. */
export function watchWitnessDisk(
  { clock, directory, signal, report }: WitnessDiskWatchOptions,
): void {
  // Count timer ticks, not clock time, so that a paused process does not report a stalled disk.
  let sinceWriteMs = Infinity;
  let pendingMs: number | null = null;
  let hasFailed = false;
  let timer: TimerHandle;

  const probe = async (): Promise<void> => {
    // Only a successful write clears a fault.
    const depth = hasFailed || sinceWriteMs >= WITNESS_PROBE_WRITE_MS ? "write" : "open";
    if (depth === "write") sinceWriteMs = 0;
    pendingMs = 0;
    const fault = await directory.probeWrites(depth).then(() => null, classifyWriteError);
    pendingMs = null;
    hasFailed = fault !== null;
    if (!signal.aborted) report(fault);
  };
  const tick = (): void => {
    schedule();
    sinceWriteMs += WITNESS_PROBE_MS;
    // Run one probe at a time, because each hanging call occupies a thread of the runtime.
    if (pendingMs === null) return void probe();
    pendingMs += WITNESS_PROBE_MS;
    if (pendingMs >= WITNESS_PROBE_STALL_MS) report(STALLED);
  };
  const schedule = (): void => {
    timer = clock.setTimer(tick, WITNESS_PROBE_MS);
    clock.unref?.(timer);
  };
  if (signal.aborted) return;
  schedule();
  signal.addEventListener("abort", () => clock.clearTimer(timer), { once: true });
}

function classifyWriteError(error: unknown): WriteFault {
  const reason = errorMessage(error);
  const code = error instanceof FileError ? error.code : "";
  if (code === "EROFS") return { code: "read_only", reason };
  return { code: code === "ENOSPC" || code === "EDQUOT" ? "full" : "failing", reason };
}
