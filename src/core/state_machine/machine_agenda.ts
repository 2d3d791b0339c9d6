/**
 * The hooks of a state machine with an _agenda_: the timers and effects that its commands have
 * requested, and that have not finished. The agenda is replicated. Only the leader acts on it, by
 * proposing internal commands (stores/typed/leader).
 *
 * @module
 */
import type { LogTimeMs, MachineVersion } from "../../base/types.ts";
import type { Note } from "../wire/messages/note_codes.ts";

/** The error code of an attempt that has no usable definition. It never ends the retries. */
export const EFFECT_BLOCKED = "effect_blocked";

/** The second argument of an effect's function. */
export interface EffectContext {
  /** A UUID that is the same for every attempt. Pass it to the receiver as an idempotency key. */
  readonly id: string;
  /** The number of this attempt, from 1. A new leader starts again at 1. */
  readonly attempt: number;
  /** Aborted if the attempt times out, or this node stops being the leader. */
  readonly signal: AbortSignal;
}

export type EffectFunctions = Readonly<
  Record<string, ((input: never, context: EffectContext) => unknown) | undefined>
>;

/** See `EffectOptions`. */
export interface EffectPolicy {
  readonly attempts: number;
  readonly concurrency: number;
  readonly timeoutMs: number;
  readonly backoffMs: number;
  readonly runsInDrill: boolean;
}

export interface PendingEffect {
  readonly id: string;
  readonly name: string;
}

export interface MachineAgenda {
  readonly notes: readonly Note[];
  /** The date at which the first timer is due, or Infinity. */
  readonly nextDueMs: number;
  /** Runs the first timer if it is due at the date of the entry. Otherwise it has no effect. */
  readonly timerCommand: Uint8Array;
  /** Returns the date that a command would get now, or null if the format has no dates. */
  dateAt(logTimeMs: LogTimeMs): number | null;
  /** Counts the timers that are due at `dateMs`, up to `max`. */
  dueTimerCount(dateMs: number, max: number): number;
  /** Calls `listener` for each pending effect, and later for each new one. Null ends the calls. */
  setEffectListener(listener: ((effect: PendingEffect) => void) | null): void;
  /** Replaces the application's functions. An effect without a replacement stays pending. */
  replaceEffects(functions: EffectFunctions): void;
  /** Returns null if effects of this name must not run. */
  effectPolicy(name: string, version: MachineVersion): EffectPolicy | null;
  /** Makes one attempt, and resolves with the command that reports its success. */
  runEffect(context: EffectContext, version: MachineVersion): Promise<Uint8Array>;
  /** Returns the command that reports the final failure of an effect. */
  failureCommand(id: string, thrown: unknown): Uint8Array;
  /** Returns the error message in the result of an internal command, or null. */
  errorInResult(result: Uint8Array): string | null;
  /** Describes an entry before it is applied. Returns null unless it is an internal command. */
  describe(entry: Uint8Array): string | null;
  hasEffect(name: string, version: MachineVersion): boolean;
}
