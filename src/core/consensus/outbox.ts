/**
 * The outbox of the core: it gathers what the steps since the last record want done; the driver
 * takes it as one record of effects.
 *
 * @module
 */
import type { NodeId } from "../../base/types.ts";
import type { Effects, SendSnapshot, TimerChange } from "./effects.ts";
import type { Timer } from "./input.ts";
import type { Message } from "./messages.ts";
import type { Tracing } from "./tracing.ts";

/** A record that is still written to. */
type Draft<T> = {
  -readonly [Key in keyof T]: T[Key] extends readonly (infer Item)[] ? Item[] : T[Key];
};

/** Effects in the making. */
export class Outbox {
  /** What is wanted so far: whoever wants something puts it here, but for what has a method. */
  record: Draft<Effects> = emptyRecord(1);
  readonly #tracing: Tracing | null;

  /** Creates an empty one; `tracing` is told what is sent. */
  constructor(tracing: Tracing | null = null) {
    this.#tracing = tracing;
  }

  /** Sends a complete message. */
  send(to: NodeId, message: Message): void {
    this.#tracing?.sent(to, message);
    this.record.messagesNow.push({ type: "message", to, message });
  }

  /** Sends the newest snapshot, which the driver fetches. */
  sendSnapshot(send: SendSnapshot): void {
    this.#tracing?.sendingSnapshot(send.to);
    this.record.messagesNow.push({ type: "snapshot", ...send });
  }

  /** Arms a timer anew. */
  arm(timer: Timer): void {
    this.#changeTimer({ timer, armed: true });
  }

  /** Cancels a timer. */
  cancel(timer: Timer): void {
    this.#changeTimer({ timer, armed: false });
  }

  /** Whether this record arms or cancels a timer. */
  changesTimer(timer: Timer): boolean {
    return this.record.timers.some((change) => change.timer === timer);
  }

  /** Hands the record out and starts the next one. */
  take(): Effects {
    const { record } = this;
    this.record = emptyRecord(record.sequence + 1);
    return record;
  }

  /** The last word on each timer counts. There are few, and most records change none or two. */
  #changeTimer(change: TimerChange): void {
    const { timers } = this.record;
    let at = 0;
    while (at < timers.length && timers[at]!.timer !== change.timer) at += 1;
    timers[at] = change;
  }
}

function emptyRecord(sequence: number): Draft<Effects> {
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
