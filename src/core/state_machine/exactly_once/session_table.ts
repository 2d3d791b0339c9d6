/**
 * The replicated session table. Within a session, a client can retry a command for any length of
 * time, and the command is still applied only once.
 *
 * The session number is the index of the log entry that opened the session. The client numbers its
 * commands from 1, and sends with each the lowest sequence number that still awaits a result. The
 * table caches all results from that number on.
 *
 * The table uses log time, so all replicas make the same decisions. The rules, in order:
 *
 * 1. Sessions that have been idle for their timeout are removed with their results.
 * 2. A command for an unknown session is rejected as *expired*. An earlier attempt may have been
 *    applied.
 * 3. Any other command renews its session, even if the command is then rejected.
 * 4. A sequence number below the lowest awaited number is rejected as *answered*, so a long-delayed
 *    duplicate is harmless.
 * 5. A command that was already applied is a *duplicate*. The client receives the original result,
 *    or an error if that result was too large to cache.
 * 6. A command is rejected as *tooMany* if its session has too many outstanding commands, or as
 *    *full* if all sessions together have too many cached results.
 * 7. Any other command is *new*.
 *
 * No limit makes the table forget that a command was applied.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import {
  SESSION_RESULT_BYTES_MAX,
  SESSION_RESULT_BYTES_TOTAL_MAX,
  SESSION_RESULTS_MAX,
  SESSION_RESULTS_TOTAL_MAX,
  SESSIONS_MAX,
} from "../../../base/limits.ts";
import type { Index, LogTimeMs, Term } from "../../../base/types.ts";
import { fromByteString } from "../../../base/text/byte_string.ts";
import { finishHash, HASH_SEED, hashBytes, hashByteString, hashInteger } from "../content_hash.ts";
import { DeadlineQueue, type QueuedDeadline } from "../../../base/collections/deadline_queue.ts";
import type { SessionCommandId } from "../../../wire/messages/command_id.ts";
import type { DigestedResult } from "./deduplication.ts";
import { ownerIdInNonce } from "./session_owner.ts";
import type { ApplyContext } from "../state_machine.ts";

/** These limits must be the same on all replicas. */
export interface SessionLimits {
  readonly sessionsMax: number;
  /** The maximum number of cached results per session. */
  readonly resultsMax: number;
  readonly resultsTotalMax: number;
  /** The maximum total size of the cached results per session. */
  readonly resultBytesMax: number;
  readonly resultBytesTotalMax: number;
}

export const SESSION_LIMITS: SessionLimits = {
  sessionsMax: SESSIONS_MAX,
  resultsMax: SESSION_RESULTS_MAX,
  resultsTotalMax: SESSION_RESULTS_TOTAL_MAX,
  resultBytesMax: SESSION_RESULT_BYTES_MAX,
  resultBytesTotalMax: SESSION_RESULT_BYTES_TOTAL_MAX,
};

export type SessionAdmission = "new" | "duplicate" | "expired" | "answered" | "tooMany" | "full";

interface SessionFields {
  /** The index of the log entry that opened the session. */
  readonly number: Index;
  readonly term: Term;
  /** A byte string. */
  readonly nonce: string;
  /** The idle timeout, in log time. */
  readonly timeoutMs: number;
  readonly deadlineMs: LogTimeMs;
  /** The lowest sequence number that the client may still retry. */
  readonly lowestUnanswered: number;
}

export interface SessionView extends SessionFields {
  readonly results: readonly (readonly [sequence: number, answer: DigestedResult])[];
}

export interface SessionTableView {
  /** The highest log time that the table has seen. */
  readonly nowMs: LogTimeMs;
  /** In ascending order of session number. */
  readonly sessions: readonly SessionView[];
}

interface Session extends SessionFields, QueuedDeadline {
  deadlineMs: LogTimeMs;
  lowestUnanswered: number;
  resultBytes: number;
  /** The sum of the hashes of the session's cached results. */
  resultsHash: number;
  /** Keyed by sequence number. The results are immutable, so views can share them. */
  readonly results: Map<number, DigestedResult>;
}

type OpenCommand = Pick<ApplyContext, "index" | "term" | "logTimeMs"> & { timeoutMs: number };

export class SessionTable {
  readonly limits: SessionLimits;
  /** Session numbers only increase, so the map iterates in ascending order. */
  readonly #sessions = new Map<Index, Session>();
  readonly #byNonce = new Map<string, Session>();
  readonly #expiryQueue = new DeadlineQueue<Session>((a, b) => a.number < b.number);
  #nowMs: LogTimeMs = 0;
  #resultCount = 0;
  #resultBytes = 0;
  /** Saved by `classifyCommand` for `cacheResult` and `cachedResult`. */
  #admittedCommand: { readonly session: Session; readonly sequence: number } | null = null;

  constructor(limits: SessionLimits = SESSION_LIMITS) {
    assert(
      limits.sessionsMax > 0,
      () => `the limit of ${limits.sessionsMax} sessions is not positive`,
    );
    this.limits = limits;
  }

  get count(): number {
    return this.#sessions.size;
  }

  /** Computing the hash iterates over all sessions. */
  get hash(): number {
    let sum = 0;
    for (const session of this.#sessions.values()) sum = (sum + hashOfSession(session)) | 0;
    return hashInteger(hashInteger(hashInteger(HASH_SEED, this.#nowMs), this.count), sum);
  }

  get resultCount(): number {
    return this.#resultCount;
  }

  get resultBytes(): number {
    return this.#resultBytes;
  }

  get nextDeadlineMs(): LogTimeMs | null {
    return this.#expiryQueue.first()?.deadlineMs ?? null;
  }

  expire(logTimeMs: LogTimeMs): void {
    this.#nowMs = Math.max(this.#nowMs, logTimeMs);
    for (;;) {
      const session = this.#expiryQueue.first();
      if (session === undefined || session.deadlineMs > this.#nowMs) return;
      this.#removeSession(session);
    }
  }

  /**
   * Opens a session, or renews the existing session with this nonce (a byte string). Returns null
   * if the table is full.
   */
  open(nonce: string, open: OpenCommand): SessionFields | null {
    this.expire(open.logTimeMs);
    const known = this.#byNonce.get(nonce);
    if (known !== undefined) {
      this.#renewDeadline(known);
      return known;
    }
    if (this.#sessions.size >= this.limits.sessionsMax) return null;
    const { timeoutMs, index, term } = open;
    const deadlineMs = this.#nowMs + timeoutMs;
    return this.#insertSession({
      number: index,
      term,
      nonce,
      timeoutMs,
      deadlineMs,
      lowestUnanswered: 1,
    });
  }

  /** Returns false if the session does not exist. */
  keepAlive(number: Index, logTimeMs: LogTimeMs): boolean {
    this.expire(logTimeMs);
    const session = this.#sessions.get(number);
    if (session === undefined) return false;
    this.#renewDeadline(session);
    return true;
  }

  has(number: Index): boolean {
    return this.#sessions.has(number);
  }

  /** Returns the owner id (see session_owner.ts), or null if the session does not exist. */
  ownerOf(number: Index): number | null {
    const session = this.#sessions.get(number);
    return session === undefined ? null : ownerIdInNonce(fromByteString(session.nonce));
  }

  /** True if the command was applied and the client has not yet acknowledged its result. */
  hasResult({ session, sequence }: SessionCommandId): boolean {
    return this.#sessions.get(session)?.results.has(sequence) ?? false;
  }

  /** Returns false if the session does not exist. */
  close(number: Index, logTimeMs: LogTimeMs): boolean {
    this.expire(logTimeMs);
    const session = this.#sessions.get(number);
    if (session === undefined) return false;
    this.#removeSession(session);
    return true;
  }

  /**
   * Classifies the next command. The caller must apply a new command and call
   * {@linkcode cacheResult}. For a duplicate, `cachedResult` returns the result.
   */
  classifyCommand(id: SessionCommandId, logTimeMs: LogTimeMs): SessionAdmission {
    assert(id.sequence >= 1, () => `sequence number ${id.sequence} is below 1`);
    this.#admittedCommand = null;
    if (!this.keepAlive(id.session, logTimeMs)) return "expired";
    const session = this.#sessions.get(id.session)!;
    const { sequence, lowestUnanswered } = id;
    if (sequence < session.lowestUnanswered) return "answered";
    this.#dropAckedResults(session, lowestUnanswered);
    this.#admittedCommand = { session, sequence };
    if (session.results.has(sequence)) return "duplicate";
    if (sequence - session.lowestUnanswered >= this.limits.resultsMax) return "tooMany";
    return this.#resultCount >= this.limits.resultsTotalMax ? "full" : "new";
  }

  /** Caches the result of the command that the last `classifyCommand` call reported as new. */
  cacheResult(answer: DigestedResult & { result: Uint8Array }): void {
    assert(
      this.#admittedCommand !== null,
      "tried to cache the result of a command that was not admitted",
    );
    const { session, sequence } = this.#admittedCommand;
    const { result } = answer;
    const isKept = session.resultBytes + result.length <= this.limits.resultBytesMax &&
      this.#resultBytes + result.length <= this.limits.resultBytesTotalMax;
    this.#addResult(session, sequence, { ...answer, result: isKept ? result.slice() : null });
    assert(
      session.results.size <= this.limits.resultsMax,
      () => `session ${session.number} has too many cached results: ${session.results.size}`,
    );
  }

  /** Returns the result of the duplicate that the last `classifyCommand` call found. */
  cachedResult(): DigestedResult {
    assert(
      this.#admittedCommand !== null,
      "tried to read the result of a command that was not admitted",
    );
    const { session, sequence } = this.#admittedCommand;
    return session.results.get(sequence)!;
  }

  view(): SessionTableView {
    const sessions = Array.from(this.#sessions.values(), (session): SessionView => {
      const { number, term, nonce, timeoutMs, deadlineMs, lowestUnanswered } = session;
      const results = [...session.results];
      return { number, term, nonce, timeoutMs, deadlineMs, lowestUnanswered, results };
    });
    return { nowMs: this.#nowMs, sessions };
  }

  /** The table must still be empty. */
  restoreLogTime(nowMs: LogTimeMs): void {
    assert(
      this.#sessions.size === 0,
      () => `the table already holds ${this.#sessions.size} sessions`,
    );
    this.#nowMs = nowMs;
  }

  /** Sessions must be restored in ascending order of session number. */
  restoreSession(fields: SessionFields): void {
    this.#insertSession(fields);
  }

  /** Returns false if the session already has a result with this sequence number. */
  restoreResult(number: Index, sequence: number, answer: DigestedResult): boolean {
    const session = this.#sessions.get(number);
    assert(session !== undefined, () => `cannot restore a result of the unknown session ${number}`);
    if (session.results.has(sequence)) return false;
    this.#addResult(session, sequence, answer);
    return true;
  }

  #insertSession(fields: SessionFields): Session {
    const { number, nonce } = fields;
    assert(!this.#sessions.has(number), () => `session ${number} is opened twice`);
    const session: Session = {
      ...fields,
      resultBytes: 0,
      resultsHash: 0,
      results: new Map(),
      heapDeadlineMs: 0,
      queuePlace: -1,
    };
    this.#sessions.set(number, session);
    this.#byNonce.set(nonce, session);
    this.#expiryQueue.add(session);
    return session;
  }

  #renewDeadline(session: Session): void {
    session.deadlineMs = this.#nowMs + session.timeoutMs;
    this.#expiryQueue.deadlineChanged(session);
  }

  #addResult(session: Session, sequence: number, answer: DigestedResult): void {
    assert(!session.results.has(sequence), () => `command ${sequence} already has a result`);
    session.results.set(sequence, answer);
    session.resultsHash = (session.resultsHash + hashOfResult(sequence, answer)) | 0;
    this.#adjustResultTotals(session, 1, answer.result?.length ?? 0);
  }

  #adjustResultTotals(session: Session, results: number, bytes: number): void {
    session.resultBytes += bytes;
    this.#resultBytes += bytes;
    this.#resultCount += results;
  }

  #dropAckedResults(session: Session, lowest: number): void {
    const { results } = session;
    const before = session.lowestUnanswered;
    if (lowest <= before) return;
    session.lowestUnanswered = lowest;
    // Iterate over the acknowledged numbers or the cached results, whichever are fewer.
    if (lowest - before <= results.size) {
      for (let sequence = before; sequence < lowest; sequence += 1) {
        this.#dropResult(session, sequence);
      }
      return;
    }
    for (const sequence of [...results.keys()]) {
      if (sequence < lowest) this.#dropResult(session, sequence);
    }
  }

  #dropResult(session: Session, sequence: number): void {
    const answer = session.results.get(sequence);
    if (answer === undefined) return;
    session.results.delete(sequence);
    session.resultsHash = (session.resultsHash - hashOfResult(sequence, answer)) | 0;
    this.#adjustResultTotals(session, -1, -(answer.result?.length ?? 0));
  }

  #removeSession(session: Session): void {
    this.#adjustResultTotals(session, -session.results.size, -session.resultBytes);
    this.#expiryQueue.remove(session);
    this.#sessions.delete(session.number);
    this.#byNonce.delete(session.nonce);
  }
}

function hashOfSession(session: Session): number {
  const { number, term, nonce, timeoutMs, deadlineMs, lowestUnanswered, resultsHash } = session;
  let hash = hashInteger(hashByteString(HASH_SEED, nonce), number);
  hash = hashInteger(hash, term);
  hash = hashInteger(hash, timeoutMs);
  hash = hashInteger(hash, deadlineMs);
  hash = hashInteger(hash, lowestUnanswered);
  return finishHash(hashInteger(hash, resultsHash));
}

function hashOfResult(sequence: number, { index, term, result, digest }: DigestedResult): number {
  const hash = hashInteger(hashInteger(hashInteger(HASH_SEED, sequence), index), term);
  const withResult = finishHash(result === null ? hash : hashBytes(hash, result));
  // Only the results of format 9 have a digest. They also cover what an empty result hides.
  return digest === 0 ? withResult : finishHash(hashInteger(hashInteger(hash, digest), withResult));
}
