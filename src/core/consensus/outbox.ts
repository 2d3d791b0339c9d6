/**
 * Collects the output of the core's steps until the driver takes it as one `Effects` record.
 *
 * @module
 */
import type { NodeId } from "../../base/types.ts";
import type { Effects, SendSnapshot, TimerChange } from "./effects.ts";
import type { Timer } from "./input.ts";
import type { Message } from "./messages.ts";
import type { Tracing } from "./tracing.ts";

type Draft<T> = {
  -readonly [Key in keyof T]: T[Key] extends readonly (infer Item)[] ? Item[] : T[Key];
};

export class Outbox {
  /** Callers modify this directly, unless the class has a method for the effect. */
  effects: Draft<Effects> = emptyEffects(1);
  readonly #tracing: Tracing | null;

  constructor(tracing: Tracing | null = null) {
    this.#tracing = tracing;
  }

  send(to: NodeId, message: Message): void {
    this.#tracing?.sent(to, message);
    this.effects.messagesNow.push({ type: "message", to, message });
  }

  sendSnapshot(send: SendSnapshot): void {
    this.#tracing?.sendingSnapshot(send.to);
    this.effects.messagesNow.push({ type: "snapshot", ...send });
  }

  /** Starts or restarts a timer. */
  arm(timer: Timer): void {
    this.#changeTimer({ timer, armed: true });
  }

  cancel(timer: Timer): void {
    this.#changeTimer({ timer, armed: false });
  }

  changesTimer(timer: Timer): boolean {
    return this.effects.timers.some((change) => change.timer === timer);
  }

  take(): Effects {
    const { effects } = this;
    this.effects = emptyEffects(effects.sequence + 1);
    return effects;
  }

  /** Keeps only the last change of each timer. */
  #changeTimer(change: TimerChange): void {
    const { timers } = this.effects;
    let at = 0;
    while (at < timers.length && timers[at]!.timer !== change.timer) at += 1;
    timers[at] = change;
  }
}

function emptyEffects(sequence: number): Draft<Effects> {
  return {
    sequence,
    hardState: null,
    format: null,
    logChanges: [],
    messagesNow: [],
    snapshotChunks: [],
    appliableIndex: null,
    reads: [],
    refusals: [],
    changes: [],
    transfers: [],
    roundStarted: null,
    roundPromised: null,
    timers: [],
    softState: null,
  };
}
