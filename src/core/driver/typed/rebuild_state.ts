/**
 * Recreates a state in memory from the newest snapshot and the log, after a pause of the process
 * has interrupted a command. To the rest of the driver, this is a restore (see state_keeper.ts).
 *
 * @module
 */
import { pause } from "../../../base/runtime/pause.ts";
import { streamChunkCopies } from "../../state_machine/machine_reuse.ts";
import type { DriverOptions } from "../driver_options.ts";
import type { AppliedPosition } from "../inbox.ts";
import { type ApplyLoop, NOTHING_APPLIED } from "../apply/apply_loop.ts";
import { replayLog, snapshotPosition } from "../apply/restore_state.ts";
import { beginSnapshot } from "../../state_machine/machine_snapshot.ts";

/** The process can be paused again during the replay. */
const ATTEMPTS_MAX = 3;

/**
 * Rebuilds the state machine from the newest snapshot and the log. Ends at the applied index of
 * `loop`, or at a newer snapshot.
 */
export async function rebuildState(
  options: DriverOptions,
  loop: ApplyLoop,
  signal: AbortSignal,
): Promise<AppliedPosition> {
  const { clock, gate, heartbeatMs, snapshots } = options;
  for (let attempt = 1;;) {
    // The core may not have accepted a snapshot that has just arrived.
    while ((snapshots.latest?.meta.lastIncludedIndex ?? 0) > loop.appliableIndex) {
      await pause(heartbeatMs, { clock, signal });
      signal.throwIfAborted();
    }
    const snapshot = snapshots.latest;
    try {
      if (snapshot === null) {
        gate.clear();
        const initial = beginSnapshot(gate.store.handlers!.createInitial());
        await gate.store.machine.restoreSnapshot(
          streamChunkCopies({ [Symbol.iterator]: () => initial }),
        );
      } else await gate.restoreSnapshot(snapshots.state(snapshot), snapshot.meta.configuration);
      const position = snapshot === null ? NOTHING_APPLIED : snapshotPosition(snapshot.meta);
      return await replayLog(options, { position, lastIndex: loop.appliedIndex, signal });
    } catch (error) {
      // A newer snapshot deletes the one that was being read, and the entries after it.
      if (signal.aborted || (snapshots.latest === snapshot && ++attempt > ATTEMPTS_MAX)) {
        throw error;
      }
    }
  }
}
