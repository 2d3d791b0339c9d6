/**
 * Sends log entries to followers on behalf of the consensus core. It reads the requested range from
 * the in-memory cache or from storage, and sends it in one AppendEntries message.
 *
 * @module
 */
import type { SendEntries } from "../consensus/effects.ts";
import { APPEND_BYTES_MAX } from "../../base/limits.ts";
import type { Index, Term } from "../../base/types.ts";
import type { DriverOptions } from "./driver_options.ts";
import type { DriverView, Inbox } from "./inbox.ts";
import type { RecordParts, TailCache } from "./tail_cache.ts";

/**
 * A follower holds the entries in flight until its disk has stored them. If it lacks memory, their
 * size counts this many times, so that the core's window for it shrinks.
 */
const SHORT_FOLLOWER_WEIGHT = 8;

type EntrySenderOptions = Pick<
  DriverOptions,
  "log" | "transport" | "observer" | "appendBytesMax"
>;

export class EntrySender {
  readonly #options: EntrySenderOptions;
  readonly #driver: Inbox & DriverView;
  readonly #tailCache: TailCache;

  constructor(options: EntrySenderOptions, driver: Inbox & DriverView, cache: TailCache) {
    this.#options = options;
    this.#driver = driver;
    this.#tailCache = cache;
  }

  /** If `mustWait` is true, nothing is sent. The core retries at the next heartbeat. */
  send(effect: SendEntries, mustWait = false): void {
    const { log, transport, appendBytesMax = APPEND_BYTES_MAX } = this.#options;
    const firstIndex = effect.message.prevLogIndex + 1;
    if (mustWait) return this.#reportSent(effect, firstIndex - 1, 0);
    if (!transport.isConnected(effect.to)) {
      // The transport would drop the message. The core is notified when the peer reconnects.
      this.#reportSent(effect, firstIndex - 1, 0);
      return;
    }
    const cached = this.#tailCache.range(firstIndex, effect.lastIndex, appendBytesMax);
    if (cached !== null) {
      this.#sendRecordParts(effect, cached);
      return;
    }
    // A newer leader may have truncated this log since the core produced the effect.
    const lastIndex = Math.min(effect.lastIndex, log.lastIndex);
    if (firstIndex < log.firstIndex || firstIndex > lastIndex) {
      this.#reportSent(effect, firstIndex - 1, 0);
      return;
    }
    log.read({ firstIndex, lastIndex, bytesMax: appendBytesMax }).then((batch) => {
      const { bytes } = batch;
      this.#sendRecordParts(effect, {
        parts: [bytes],
        lastIndex: batch.lastIndex,
        bytes: bytes.length,
      });
      transport.flush();
    }, (error) => {
      // If this node no longer leads in that term, a newer leader may have replaced the log during
      // the read, so the error is not fatal.
      if (this.#isLeaderInTerm(effect.message.term)) this.#driver.fail(error);
      else this.#reportSent(effect, firstIndex - 1, 0);
    });
  }

  #sendRecordParts(effect: SendEntries, records: RecordParts): void {
    const { message, to } = effect;
    if (this.#isLeaderInTerm(message.term)) {
      const entries = {
        firstIndex: message.prevLogIndex + 1,
        lastIndex: records.lastIndex,
        termRuns: [],
        configurations: [],
        source: null,
      };
      this.#options.observer?.sentEntries?.(message);
      this.#options.transport.send(to, { ...message, entries }, records.parts);
    }
    const weight = this.#options.transport.stateOf?.(to)?.lacksMemory ? SHORT_FOLLOWER_WEIGHT : 1;
    this.#reportSent(effect, records.lastIndex, weight * records.bytes);
  }

  #reportSent(effect: SendEntries, lastIndex: Index, bytes: number): void {
    const { to: peer, message: { term } } = effect;
    this.#driver.push({ type: "sent", peer, term, lastIndex, bytes });
  }

  #isLeaderInTerm(term: Term): boolean {
    return this.#driver.isLeader && this.#driver.term === term;
  }
}
