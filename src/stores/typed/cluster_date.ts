/**
 * The cluster's date, which typed commands and queries see. It decreases only if an operator _resets_
 * it to the voters' clocks.
 *
 * The leader stamps commands with the old date until it has applied a reset, so such commands can
 * follow the reset in the log. To recognize them, the seed of each stamp ends with a _reset mark_,
 * such as `@2`. It has the number of resets that the leader had applied, and is empty before the first
 * reset. An entry with an outdated mark gets the last applied date instead of its own.
 *
 * @module
 */
import type { ClockReading, LogTimeMs } from "../../base/types.ts";

/** A date of the cluster, and the log time at which it was current. */
export interface DatePoint {
  readonly timeMs: number;
  readonly logTimeMs: LogTimeMs;
}

/** The form of the date in a snapshot. `resetCount` is omitted if it is 0. */
export type StoredDate = readonly [timeMs: number, logTimeMs: LogTimeMs, resetCount?: number];

/** A clock on which no majority agrees is not trusted, so the date then advances with log time. */
function nextDateMs(last: DatePoint | null, reading: ClockReading, logTimeMs: LogTimeMs): number {
  if (last === null) return reading.wallMs;
  const currentMs = reading.isAgreed ? reading.wallMs : last.timeMs + logTimeMs - last.logTimeMs;
  return Math.max(last.timeMs, currentMs);
}

export class ClusterDate {
  /** The date that the last applied reset has replaced. */
  timeBeforeResetMs = 0;
  /** The date of the last applied stamp. It is replicated, like `#resetCount`. */
  #applied: DatePoint | null = null;
  #resetCount = 0;
  /** The later of `#applied` and the last date that this node has issued. It is not replicated. */
  #latest: DatePoint | null = null;

  /** The date of the last applied stamp, or 0 if there is none. */
  get appliedMs(): number {
    return this.#applied?.timeMs ?? 0;
  }

  /** The text with which the seed of a new stamp must end. */
  get resetMark(): string {
    return this.#resetCount === 0 ? "" : `@${this.#resetCount}`;
  }

  /** Returns the date that a command would get now. */
  peek(reading: ClockReading, logTimeMs: LogTimeMs): number {
    return nextDateMs(this.#latest, reading, logTimeMs);
  }

  /** Records a date that a command or a query has received, so that no later one is lower. */
  recordIssued(point: DatePoint): void {
    this.#latest = point;
  }

  /** Applies the stamp of a command, and returns the date that its handler sees. */
  applyCommand(stamped: DatePoint, seed: string): number {
    const isOutdated = !seed.endsWith(this.resetMark);
    const timeMs = isOutdated ? this.appliedMs : stamped.timeMs;
    this.#recordApplied({ timeMs, logTimeMs: stamped.logTimeMs });
    return timeMs;
  }

  /** Applies the stamp of a version upgrade, and returns the date that its migration sees. */
  applyUpgrade(reading: ClockReading, logTimeMs: LogTimeMs): number {
    const timeMs = nextDateMs(this.#applied, reading, logTimeMs);
    this.#recordApplied({ timeMs, logTimeMs });
    return timeMs;
  }

  applyReset(point: DatePoint): void {
    this.timeBeforeResetMs = this.appliedMs || point.timeMs;
    this.#resetCount += 1;
    this.#applied = this.#latest = point;
  }

  /** Returns null if no stamp has been applied. */
  toStored(): StoredDate | null {
    if (this.#applied === null) return null;
    const { timeMs, logTimeMs } = this.#applied;
    return this.#resetCount === 0 ? [timeMs, logTimeMs] : [timeMs, logTimeMs, this.#resetCount];
  }

  restore(stored: StoredDate | null): void {
    const [timeMs, logTimeMs, resetCount = 0] = stored ?? [0, 0];
    this.#applied = this.#latest = stored === null ? null : { timeMs, logTimeMs };
    this.#resetCount = resetCount;
  }

  #recordApplied(point: DatePoint): void {
    this.#applied = point;
    if (point.timeMs >= (this.#latest?.timeMs ?? 0)) this.#latest = point;
  }
}
