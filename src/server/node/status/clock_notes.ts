/**
 * The status notes about wall clocks, for a cluster whose state machine uses the date.
 *
 * @module
 */
import { CLOCK_SKEW_MS_MAX } from "../../../base/limits.ts";
import { formatDuration } from "../../../base/text/units.ts";
import type { Note } from "../../../base/note_codes.ts";
import type { DriverLoop } from "../../../core/driver/driver_loop.ts";

/**
 * Returns the health notes about this node's system clock, whose time is `ownMs`, and about a date
 * in commands that is ahead of the voters' clocks.
 */
export function clockNotes({ clusterClock, gate }: DriverLoop, ownMs: number): Note[] {
  const { isSkewed } = clusterClock;
  const lastTimeMs = gate.store.stamping?.lastTimeMs ?? 0;
  if (!isSkewed && lastTimeMs === 0) return [];
  const { wallMs, isAgreed } = clusterClock.read();
  const notes: Note[] = [];
  if (isSkewed) {
    const direction = ownMs > wallMs ? "ahead of" : "behind";
    const message = isAgreed
      ? `its system clock is ${formatDuration(Math.abs(ownMs - wallMs))} ${direction} the ` +
        "majority of the voters, so commands do not use this clock"
      : `no majority of the voters has system clocks within ${formatDuration(CLOCK_SKEW_MS_MAX)} ` +
        "of each other, so the date in commands advances only by elapsed time";
    notes.push({ code: "clock_skew", message });
  }
  if (isAgreed && lastTimeMs - wallMs > CLOCK_SKEW_MS_MAX) {
    const message = `the date in commands is ${formatDuration(lastTimeMs - wallMs)} ahead of the ` +
      "voters' system clocks. It is frozen until those clocks catch up, or until an operator resets it";
    notes.push({ code: "date_ahead", message });
  }
  return notes;
}
