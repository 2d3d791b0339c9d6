/**
 * The journal of a node: the events that it remembers of itself and its cluster, for `raft events`.
 *
 * The parts of a node tell it as they tell their log lines: one that has a field `event`, a word
 * for programs, is remembered as well. So it costs nothing where nothing happens, and needs no way
 * of its own through the node.
 *
 * @module
 */
import { EVENT_CHARACTERS_MAX, EVENTS_KEPT } from "../../base/limits.ts";
import type { Clock } from "../../base/runtime/runtime.ts";
import type { ToldEvent } from "../wire/messages/client_messages.ts";
import { type LogFields, type Logger, silentLogger } from "./logger.ts";

/** An event as it is kept. */
type KeptEvent = Omit<ToldEvent, "ageMs"> & { readonly atMs: number };

/** The events that the console is told of where a program wants no log lines. */
const URGENT_EVENTS = ["alarm", "other_code"];

/** A logger that remembers events, and hands every line on. */
export class Journal implements Logger {
  /** Is told each event as it happens. */
  listener: ((name: string, fields: LogFields) => void) | null = null;
  readonly #logger: Logger;
  readonly #clock: Clock;
  #events: KeptEvent[] = [];
  #last = 0;
  /** What the console is yet to hear of, once. */
  readonly #urgent: Set<string>;
  /** Those who wait for an event. */
  readonly #waiters = new Set<() => void>();

  /** Creates a journal that remembers nothing yet. */
  constructor(logger: Logger | undefined, clock: Clock) {
    this.#logger = logger ?? silentLogger;
    this.#urgent = new Set(logger === undefined ? URGENT_EVENTS : []);
    this.#clock = clock;
  }

  debug(message: string, fields?: LogFields): void {
    this.#logger.debug(message, fields);
  }

  info(message: string, fields?: LogFields): void {
    this.#logger.info(message, this.#heard(message, fields));
  }

  warn(message: string, fields?: LogFields): void {
    this.#logger.warn(message, this.#heard(message, fields));
  }

  error(message: string, fields?: LogFields): void {
    this.#logger.error(message, this.#heard(message, fields));
  }

  /** Remembers an event that is worth no line. */
  note(name: string, message: string, fields: LogFields = {}): void {
    this.listener?.(name, fields);
    const details = JSON.stringify(fields);
    const isLarge = details.length > EVENT_CHARACTERS_MAX;
    // The next one is told from the last also after a restart, and where two come at once.
    this.#last = Math.max(this.#last + 1, Math.floor(this.#clock.wallMs()));
    this.#events.push({
      number: this.#last,
      atMs: this.#clock.nowMs(),
      name,
      message: message.slice(0, EVENT_CHARACTERS_MAX),
      details: isLarge ? "{}" : details,
    });
    // Half are forgotten at once, so that each costs little.
    if (this.#events.length >= 2 * EVENTS_KEPT) this.#events = this.#events.slice(-EVENTS_KEPT);
    this.#wake();
  }

  /** The events with a larger number; where there is none, waits so long for one. */
  async since(after: number, waitMs = 0): Promise<ToldEvent[]> {
    // A number that is yet to come is of an earlier run of this node, whose clock was ahead.
    const told = (): number => after > this.#last ? 0 : after;
    if (this.#last <= told() && waitMs > 0) await this.#next(waitMs);
    const from = told();
    const nowMs = this.#clock.nowMs();
    return this.#events.slice(-EVENTS_KEPT).filter(({ number }) => number > from)
      .map(({ atMs, ...event }) => ({ ...event, ageMs: Math.max(0, Math.round(nowMs - atMs)) }));
  }

  /** Nobody waits any longer. */
  close(): void {
    this.#wake();
  }

  #next(waitMs: number): Promise<void> {
    return new Promise((resolve) => {
      const end = (): void => {
        this.#clock.clearTimer(timer);
        this.#waiters.delete(end);
        resolve();
      };
      const timer = this.#clock.setTimer(() => end(), waitMs);
      this.#waiters.add(end);
    });
  }

  #wake(): void {
    for (const end of [...this.#waiters]) end();
  }

  /** The fields for the log line. */
  #heard(message: string, fields: LogFields = {}): LogFields {
    const { event, ...rest } = fields;
    if (typeof event !== "string") return fields;
    this.note(event, message, rest);
    if (this.#urgent.delete(event)) console.error(`${message}:`, rest);
    return rest;
  }
}
