/**
 * Keeps a node's recent events in memory for `raft events`.
 *
 * The journal wraps the logger. It records a log line if `RECORDED_EVENTS` lists the line's `event`
 * field. Components therefore need no separate event API, and the journal costs nothing while no
 * events occur.
 *
 * @module
 */
import { EVENT_CHARACTERS_MAX, EVENTS_KEPT } from "../../base/limits.ts";
import type { Clock } from "../../base/runtime/runtime.ts";
import type { WireEvent } from "../../wire/messages/client_messages.ts";
import { type LogFields, type Logger, silentLogger } from "../../base/logger.ts";

type StoredEvent = Omit<WireEvent, "ageMs"> & { readonly atMs: number };

/**
 * The events that `raft events` shows. Lines that a client can cause, or that repeat during a
 * retry, are only logged, because they would evict the other events.
 */
const RECORDED_EVENTS = new Set([
  "alarm",
  "archive_failed",
  "archive_gap",
  "backup",
  "backup_conflict",
  "backup_failed",
  "backup_late",
  "backup_not_removed",
  "backup_on_time",
  "backup_removed",
  "certificate",
  "certificate_transfer",
  "clone",
  "connected",
  "directory_back",
  "directory_gone",
  "disconnected",
  "disk_full",
  "disk_has_room",
  "failed",
  "fork",
  "fork_ended",
  "history_discarded",
  "hold_ignored",
  "hold_kept",
  "leader",
  "learner_removed",
  "limit",
  "machine_version",
  "no_leader",
  "one_copy",
  "one_copy_ended",
  "other_code",
  "priority_transfer",
  "memory_transfer",
  "quarantine_deleted",
  "quota",
  "revision_raised",
  "revocation_list_loaded",
  "snapshot",
  "snapshot_failed",
  "snapshot_installed",
  "spare_promoted",
  "state_damaged",
  "voter_replaced",
  "voters_wait",
  "witness_at_rest",
  "witness_called",
  "witness_disk",
  "witness_disk_ok",
  "witness_filling",
  "witness_full",
  "witness_removed",
]);

/**
 * Events that are printed to the console once, even if the application has configured no logger.
 */
const URGENT_EVENTS = ["alarm", "other_code"];

export class Journal implements Logger {
  /** Called synchronously for each event. */
  listener: ((name: string, fields: LogFields) => void) | null = null;
  readonly #logger: Logger;
  readonly #clock: Clock;
  #events: StoredEvent[] = [];
  readonly #pinnedEvents = new Map<string, StoredEvent>();
  #lastEventNumber = 0;
  readonly #unprintedUrgentEvents: Set<string>;
  readonly #waiters = new Set<() => void>();

  constructor(logger: Logger | undefined, clock: Clock) {
    this.#logger = logger ?? silentLogger;
    this.#unprintedUrgentEvents = new Set(logger === undefined ? URGENT_EVENTS : []);
    this.#clock = clock;
  }

  debug(message: string, fields?: LogFields): void {
    this.#logger.debug(message, fields);
  }

  info(message: string, fields?: LogFields): void {
    this.#logger.info(message, this.#recordIfListed(message, fields));
  }

  warn(message: string, fields?: LogFields): void {
    this.#logger.warn(message, this.#recordIfListed(message, fields));
  }

  error(message: string, fields?: LogFields): void {
    this.#logger.error(message, this.#recordIfListed(message, fields));
  }

  /** Records an event without logging it. */
  recordEvent(name: string, message: string, fields: LogFields = {}): void {
    this.listener?.(name, fields);
    const details = JSON.stringify(fields);
    const isLarge = details.length > EVENT_CHARACTERS_MAX;
    this.#events.push({
      number: this.#nextEventNumber(),
      atMs: this.#clock.nowMs(),
      name,
      message: message.slice(0, EVENT_CHARACTERS_MAX),
      details: isLarge ? "{}" : details,
    });
    // Drop half of the events at once to amortize the cost of copying.
    if (this.#events.length >= 2 * EVENTS_KEPT) this.#events = this.#events.slice(-EVENTS_KEPT);
    this.#wakeWaiters();
  }

  /** Records an event of any age that is never evicted. It replaces the one with the same `key`. */
  pinEvent(
    key: string,
    event: { name: string; message: string; fields: LogFields; wallMs: number },
  ): void {
    const { name, message, fields, wallMs } = event;
    const atMs = this.#clock.nowMs() - (this.#clock.wallMs() - wallMs);
    const details = JSON.stringify(fields);
    this.#pinnedEvents.set(key, { number: this.#nextEventNumber(), atMs, name, message, details });
    this.#wakeWaiters();
  }

  /** If there are no events after `after`, waits up to `waitMs` for one. */
  async eventsSince(after: number, waitMs = 0): Promise<WireEvent[]> {
    // A cursor in the future comes from before a restart, when this node's clock was ahead.
    const cursor = (): number => after > this.#lastEventNumber ? 0 : after;
    if (this.#lastEventNumber <= cursor() && waitMs > 0) await this.#waitForEvent(waitMs);
    const from = cursor();
    const nowMs = this.#clock.nowMs();
    return [...this.#pinnedEvents.values(), ...this.#events.slice(-EVENTS_KEPT)]
      .filter(({ number }) => number > from).sort((a, b) => a.number - b.number)
      .map(({ atMs, ...event }) => ({ ...event, ageMs: Math.max(0, Math.round(nowMs - atMs)) }));
  }

  close(): void {
    this.#wakeWaiters();
  }

  /**
   * Uses the wall clock so that event numbers keep increasing across restarts. Adds 1 if two events
   * occur in the same millisecond.
   */
  #nextEventNumber(): number {
    return this.#lastEventNumber = Math.max(
      this.#lastEventNumber + 1,
      Math.floor(this.#clock.wallMs()),
    );
  }

  #waitForEvent(waitMs: number): Promise<void> {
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

  #wakeWaiters(): void {
    for (const end of [...this.#waiters]) end();
  }

  /** Records the line if its event is listed. Returns `fields`. */
  #recordIfListed(message: string, fields: LogFields = {}): LogFields {
    const { event, ...rest } = fields;
    if (typeof event !== "string" || !RECORDED_EVENTS.has(event)) return fields;
    this.recordEvent(event, message, rest);
    if (this.#unprintedUrgentEvents.delete(event)) console.error(`${message}:`, rest);
    return fields;
  }
}
