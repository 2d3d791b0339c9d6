/**
 * The gate between the log and a state machine, by which every command takes effect exactly once:
 * it takes the id off the payload of an entry, asks the table that the id belongs to what to do
 * with it, applies what is new, and remembers the answer. The tables and the machine make one
 * snapshot.
 *
 * ```
 * payload of an EntryKind.command entry  | 16 bytes command id | command |
 * snapshot  | frames of the sessions | frames of the remembered answers | snapshot of the machine |
 * ```
 *
 * The version of the snapshot's format is the version in its first frame, that of the sessions.
 *
 * @module
 */
import { assert, AssertionError } from "../../../base/assert.ts";
import { plainBytes } from "../../../base/bytes.ts";
import { describeValue, isBytes } from "../../../base/checks.ts";
import { BadDataError, InvalidRequestError, type RefusedError } from "../../../base/errors.ts";
import { SESSION_TIMEOUT_MS_MAX, SESSION_TIMEOUT_MS_MIN } from "../../../base/limits.ts";
import {
  type Configuration,
  type Format,
  FORMAT_MAX,
  FORMAT_MIN,
  type Index,
  type LogTimeMs,
  MACHINE_VERSION_MIN,
  type MachineVersion,
  type Term,
} from "../../../base/types.ts";
import { ByteSource } from "../byte_source.ts";
import { toByteString } from "../byte_string.ts";
import { digestOfBytes, finishHash, hashInteger } from "../content_hash.ts";
import type { HookedStateMachine } from "../hooked_state_machine.ts";
import type { LongWork } from "../long_work.ts";
import { beginSnapshot } from "../machine_snapshot.ts";
import type { MachineAccess } from "../machine_access.ts";
import type { MachineWatches } from "../machine_watches.ts";
import { SnapshotFrameMemory } from "../snapshot_frames.ts";
import {
  type ApplyContext,
  type CommandsAhead,
  newerCommandError,
  type QueryContext,
  type StateHash,
  type StateMachine,
} from "../state_machine.ts";
import { VersionInForce } from "../version_in_force.ts";
import {
  COMMAND_ID_BYTES,
  decodeOpenSession,
  decodeSessionControl,
  isSessionCommand,
  readSessionCommandId,
  SESSION_NONCE_BYTES,
  SessionControl,
} from "./command_id.ts";
import {
  type Admission,
  Deduplication,
  type DeduplicationLimits,
  type FirstAnswer,
} from "./deduplication.ts";
import { encodeDeduplication, restoreDeduplication } from "./deduplication_snapshot.ts";
import { encodeSessions, restoreSessions } from "./session_snapshot.ts";
import { type SessionLimits, SessionTable } from "./session_table.ts";

export { COMMAND_ID_BYTES };

/** What a remembered answer takes in a snapshot besides its own bytes. */
const ANSWER_BYTES = 32;

/** From this format of the cluster on the digests of commands are remembered. */
const DIGEST_FORMAT: Format = 2;

/** What was thrown, in words. */
function messageOf(error: unknown): string {
  return error instanceof Error ? error.message || error.name : describeValue(error);
}

/** Describes a result that is of no use; nobody waits for a promise, which may reject. */
function ignored(result: unknown): string {
  Promise.resolve(result).catch(() => {});
  return describeValue(result);
}

function queryError(cause: unknown): InvalidRequestError {
  const message = `The state machine failed on the query: ${messageOf(cause)}`;
  return new InvalidRequestError(message, { cause });
}

/** What became of a command. */
export type ApplyOutcome =
  /** It was applied now. */
  | { readonly type: "applied"; readonly result: Uint8Array }
  /** It had been applied at `index`; this is its first answer, and it was not applied again. */
  | {
    readonly type: "duplicate";
    readonly result: Uint8Array;
    readonly index: Index;
    readonly term: Term;
  }
  /** It had been applied at `index`, but its answer was too large to be remembered. */
  | { readonly type: "answerForgotten"; readonly index: Index; readonly term: Term }
  /** Another command had been applied at `index` with the same id: this one was not. */
  | { readonly type: "otherCommand"; readonly index: Index }
  /** Its id is too old: it may have been applied before, and was not now and never will be. */
  | { readonly type: "expired" }
  /** Its session is not there: the same. */
  | { readonly type: "sessionExpired" }
  /** There is no room to remember its answer: it was not applied. */
  | { readonly type: "overloaded"; readonly message: string }
  /** The payload has no valid request id: it was not applied. */
  | { readonly type: "invalid"; readonly message: string };

const EXPIRED: ApplyOutcome = { type: "expired" };
const TOO_SHORT: ApplyOutcome = {
  type: "invalid",
  message: `The payload is shorter than a command id: want at least ${COMMAND_ID_BYTES} bytes`,
};
const FROM_THE_FUTURE: ApplyOutcome = {
  type: "invalid",
  message: "The request id was issued too far in the future of the log",
};
const SESSION_EXPIRED: ApplyOutcome = { type: "sessionExpired" };
const BAD_SESSION_ID = {
  type: "invalid",
  message: "The numbers in the session id do not fit each other",
} as const;
const BAD_SESSION_TIMEOUT: ApplyOutcome = {
  type: "invalid",
  message: `The time-out of a session is from ${SESSION_TIMEOUT_MS_MIN} to ` +
    `${SESSION_TIMEOUT_MS_MAX} ms`,
};
const TOO_MANY_SESSIONS: ApplyOutcome = {
  type: "overloaded",
  message: "Cannot open a session as there are too many: close some, or wait until they expire",
};
/** What a command of a session is told that its table does not admit. */
const SESSION_REFUSALS = {
  expired: SESSION_EXPIRED,
  answered: EXPIRED,
  tooMany: { type: "invalid", message: "Too many earlier commands of the session are unanswered" },
  full: {
    type: "overloaded",
    message: "Cannot apply the command as sessions wait for too many answers",
  },
} as const satisfies { readonly [admission: string]: ApplyOutcome };
const NO_RESULT = new Uint8Array(0);
const NO_TIME: QueryContext = { logTimeMs: 0 };
const OTHER_MACHINE_FIX = ["start the node with the state machine that took the snapshot"];
const UNKNOWN_OPEN = "a request to open a session in an unknown format";
const UNKNOWN_CONTROL = "an unknown session control request";

/** A hash of everything that entries change at one node. */
interface GateHash {
  /** Of the tables of answers and sessions; from 0 to 2^32 − 1. */
  readonly tables: number;
  /** Of the machine; null where it has none. */
  readonly machine: StateHash | null;
}

/** The outcome of a command that was applied before. */
function repeated({ result, index, term }: FirstAnswer): ApplyOutcome {
  if (result === null) return { type: "answerForgotten", index, term };
  return { type: "duplicate", result, index, term };
}

/** The payload of a command: its id and itself. */
export function encodeCommandPayload(id: Uint8Array, command: Uint8Array): Uint8Array {
  assert(id.length === COMMAND_ID_BYTES, () => `a command id has ${id.length} bytes, want 16`);
  const payload = new Uint8Array(COMMAND_ID_BYTES + command.length);
  payload.set(id);
  payload.set(command, COMMAND_ID_BYTES);
  return payload;
}

/** What a command may be granted, which its client has from then on. */
export type Grant = "session" | "lease";

/** The options of a {@linkcode CommandGate}. */
interface CommandGateOptions {
  /** The bounds of the table of answers; those of a cluster unless told otherwise. */
  readonly limits?: DeduplicationLimits;
  /** The bounds of the table of sessions; those of a cluster unless told otherwise. */
  readonly sessionLimits?: SessionLimits;
}

export class CommandGate {
  /** Which rules the machine applies. */
  readonly inForce: VersionInForce;
  readonly #machine: HookedStateMachine;
  #table: Deduplication;
  /** How large the table was that was dropped for a snapshot; null where it is there. */
  #dropped: Pick<Deduplication, "count" | "answerBytes"> | null = null;
  #sessions: SessionTable;
  readonly #frameMemory = new SnapshotFrameMemory();
  #format: Format = FORMAT_MIN;
  readonly #appliesInParts: boolean;
  /** A command was admitted, and is applied in part. */
  #isWithin = false;

  /** Guards `machine`, which nothing else may apply commands to. */
  constructor(machine: StateMachine, options: CommandGateOptions = {}) {
    this.#machine = machine;
    this.inForce = new VersionInForce(machine);
    this.#appliesInParts = this.#machine.appliesInParts === true;
    this.#table = new Deduplication(options.limits);
    this.#sessions = new SessionTable(options.sessionLimits);
  }

  /**
   * The format of the cluster as of the last entry applied, the same on every node at the same
   * entry. What a later format brought may enter tables, hashes and snapshots from then on, and not
   * before.
   */
  get format(): Format {
    return this.#format;
  }

  /** The log gives the cluster this format, from the next entry on. */
  useFormat(format: Format): void {
    if (format === this.#format) return;
    this.#format = format;
    this.#machine.useFormat?.(format);
  }

  /** The last entry gets another index; see {@linkcode HookedStateMachine.renumber}. */
  renumber(index: Index): void {
    this.#machine.renumber?.(index);
  }

  /** The format that a command needs; see {@linkcode HookedStateMachine.formatOf}. */
  formatOf(command: Uint8Array): Format {
    return this.#machine.formatOf?.(command) ?? FORMAT_MIN;
  }

  /** The version that a command needs; the first one for a word about a session. */
  versionOf(id: Uint8Array, command: Uint8Array): MachineVersion {
    const numbers = isSessionCommand(id) ? readSessionCommandId(id) : null;
    if (numbers !== null && numbers.session * numbers.sequence === 0) return MACHINE_VERSION_MIN;
    return this.inForce.neededBy(command);
  }

  /** Whether a query asks for what comes with a later format than the state has. */
  isTooEarly(query: Uint8Array): boolean {
    // Whoever has the newest format need not look.
    return this.#format < FORMAT_MAX && this.#format < (this.#machine.formatOfQuery?.(query) ?? 0);
  }

  /** True if the machine splits long commands. Otherwise one call can take any time. */
  get appliesInParts(): boolean {
    return this.#appliesInParts;
  }

  /** True if the machine splits long queries. Otherwise one call can take any time. */
  get answersInParts(): boolean {
    return this.#machine.answersInParts === true;
  }

  /** Who may do what with the machine; null where it does not say. */
  get access(): MachineAccess | null {
    return this.#machine.access ?? null;
  }

  /** The watches on the machine; null where it has none. */
  get watches(): MachineWatches | null {
    return this.#machine.watches ?? null;
  }

  /** How many answers are remembered, those of sessions included. */
  get answerCount(): number {
    return (this.#dropped ?? this.#table).count + this.#sessions.answerCount;
  }

  /** The bytes of the answers that are remembered. */
  get answerBytes(): number {
    return (this.#dropped ?? this.#table).answerBytes + this.#sessions.answerBytes;
  }

  /** How many sessions there are. */
  get sessionCount(): number {
    return this.#sessions.count;
  }

  /**
   * Applies the next entry. Whatever the payload holds, the outcome says what became of it. A throw
   * is one of the machine: a defect, after which the node must stop and not use this gate again.
   *
   * @param bytes Those that have the payload of an EntryKind.command entry from `start` to `end`;
   * only read during the call.
   * @param context Where the entry stands in the log.
   */
  applyEntry(
    bytes: Uint8Array,
    context: ApplyContext,
    start = 0,
    end: number = bytes.length,
  ): ApplyOutcome {
    for (;;) {
      const outcome = this.applyPart(bytes, context, start, end);
      if (outcome !== null) return outcome;
    }
  }

  /**
   * The same, or a part of it and null, where there is more to do than others can wait for: this is
   * to be called again with the same entry once they had their turn. Until then the gate may be
   * asked nothing else; see {@linkcode HookedStateMachine.applyPart}.
   */
  applyPart(
    bytes: Uint8Array,
    context: ApplyContext,
    start: number,
    end: number,
  ): ApplyOutcome | null {
    if (this.inForce.isTold) context = this.inForce.ofEntry(context);
    if (end - start < COMMAND_ID_BYTES) return TOO_SHORT;
    if (isSessionCommand(bytes, start)) {
      return this.#applySession(bytes.subarray(start, end), context);
    }
    const admission = this.#isWithin ? "new" : this.#table.admit(bytes, context.logTimeMs, start);
    if (admission === "new") {
      const { index, term } = context;
      const machine = this.#machine;
      const from = start + COMMAND_ID_BYTES;
      const result = this.#appliesInParts
        ? machine.applyPart!(bytes, from, end, context)
        : machine.applyAt === undefined
        ? this.#apply(bytes.subarray(from, end), context)
        : machine.applyAt(bytes, from, end, context);
      this.#isWithin = result === null;
      if (result === null) return null;
      const digest = this.#format < DIGEST_FORMAT
        ? 0
        : machine.lastDigest ?? this.#digestOf(bytes.subarray(from, end));
      this.#table.remember(bytes, { index, term, result, digest }, start);
      return { type: "applied", result };
    }
    return this.#outcomeOf(admission, bytes.subarray(start + COMMAND_ID_BYTES, end));
  }

  /**
   * Hears of payloads of EntryKind.command entries that are applied next, none shorter than a
   * command id, and changes `starts`; see {@linkcode HookedStateMachine.prepare}.
   */
  prepare(ahead: CommandsAhead): void {
    this.#table.prepare(ahead);
    if (this.#machine.prepare === undefined) return;
    const { starts, count } = ahead;
    for (let at = 0; at < count; at += 1) starts[at]! += COMMAND_ID_BYTES;
    this.#machine.prepare(ahead);
  }

  #outcomeOf(admission: Exclude<Admission, "new">, command: Uint8Array): ApplyOutcome {
    switch (admission) {
      case "duplicate": {
        const { result, index, term, digest } = this.#table.firstAnswer();
        if (digest !== 0 && digest !== this.#digestOf(command)) {
          return { type: "otherCommand", index };
        }
        return repeated({ result, index, term });
      }
      case "expired":
        return EXPIRED;
      case "invalid":
        return FROM_THE_FUTURE;
    }
  }

  #digestOf(command: Uint8Array): number {
    const machine = this.#machine;
    return machine.digestOf === undefined ? digestOfBytes(command) : machine.digestOf(command) | 0;
  }

  /**
   * Says why a command must not enter the log, or null where it may; see
   * {@linkcode StateMachine.refusal}.
   */
  refusal(id: Uint8Array, command: Uint8Array): string | null {
    if (id.length !== COMMAND_ID_BYTES) return `The command id has ${id.length} bytes, expected 16`;
    if (isSessionCommand(id)) {
      const numbers = readSessionCommandId(id);
      if (numbers === null) return BAD_SESSION_ID.message;
      if (numbers.session === 0) {
        return decodeOpenSession(command) === null ? `The command is ${UNKNOWN_OPEN}` : null;
      }
      if (numbers.sequence === 0) {
        return decodeSessionControl(command) === null ? `The command is ${UNKNOWN_CONTROL}` : null;
      }
    }
    return this.#machine.refusal === undefined ? null : this.#refusalOf(command);
  }

  /**
   * Says why there is no room for what a command writes, or null where there is; one that was
   * applied before writes nothing, and gets its first answer.
   */
  shortage(id: Uint8Array, command: Uint8Array): RefusedError | null {
    const numbers = isSessionCommand(id) ? readSessionCommandId(id) : null;
    if (numbers !== null && numbers.session * numbers.sequence === 0) return null;
    const shortage = this.#machine.shortage?.(command) ?? null;
    if (shortage === null) return null;
    const isKnown = numbers === null ? this.#table.knows(id) : this.#sessions.knows(numbers);
    return isKnown ? null : shortage;
  }

  /** Whose session it is; see {@linkcode SessionTable.ownerOf}. */
  sessionOwner(number: Index): number | null {
    return this.#sessions.ownerOf(number);
  }

  /** What a command would be granted; null for most. */
  grantOf(id: Uint8Array, command: Uint8Array): Grant | null {
    if (isSessionCommand(id)) {
      const numbers = readSessionCommandId(id);
      if (numbers?.session === 0) return "session";
      if (numbers?.sequence === 0) return null;
    }
    return this.#machine.grantsLease?.(command) ? "lease" : null;
  }

  /** Whether what was granted by the entry at `index` is still there. */
  isGranted(grant: Grant, index: Index): boolean {
    if (grant === "session") return this.#sessions.has(index);
    return this.#machine.hasLease?.(index) ?? false;
  }

  /** A machine may be wrong about a command here: then only its caller hears of it. */
  #refusalOf(command: Uint8Array): string | null {
    let refusal: unknown;
    try {
      refusal = this.#machine.refusal!(command, ...this.inForce.told);
    } catch (error) {
      return `The state machine failed on the command: ${messageOf(error)}`;
    }
    if (refusal === null || typeof refusal === "string") return refusal;
    if (refusal === undefined) return null;
    return `The state machine's refusal method returned ${
      ignored(refusal)
    }, expected a string or null`;
  }

  /**
   * Applies a command by the function that applications write. Some keep the context, which serves
   * other commands too, and some write to the bytes, which followers have yet to get.
   */
  #apply(command: Uint8Array, context: ApplyContext): Uint8Array {
    const { index, term, logTimeMs } = context;
    const own = this.inForce.isTold ? { ...context } : { index, term, logTimeMs };
    const result: unknown = this.#machine.apply(command.slice(), own);
    if (isBytes(result)) return plainBytes(result);
    const found = ignored(result);
    throw new TypeError(`the state machine's apply returned ${found}, expected a Uint8Array`);
  }

  /** The log time at which a session or something in the machine expires; null for never. */
  nextDeadlineMs(): LogTimeMs | null {
    if (this.inForce.isTooOld) return null;
    const ofMachine = this.#machine.nextDeadlineMs?.() ?? null;
    if (ofMachine !== null && !(ofMachine >= 0)) {
      const found = describeValue(ofMachine);
      throw new TypeError(
        `the state machine's nextDeadlineMs returned ${found}, expected a number`,
      );
    }
    const ofSessions = this.#sessions.nextDeadlineMs;
    if (ofMachine === null || ofSessions === null) return ofMachine ?? ofSessions;
    return Math.min(ofMachine, ofSessions);
  }

  /** Applies an entry of the kind tick: what is due by its log time expires. */
  tick(context: ApplyContext): void {
    if (this.inForce.isTold) context = this.inForce.ofEntry(context);
    this.#sessions.expire(context.logTimeMs);
    this.#machine.tick?.(context);
  }

  /** A hash of the tables and the machine as they are now. */
  stateHash(): GateHash {
    const tables = finishHash(hashInteger(this.#table.hash, this.#sessions.hash)) >>> 0;
    return { tables, machine: this.#machine.stateHash?.(...this.inForce.told) ?? null };
  }

  /**
   * Asks the machine; see {@linkcode StateMachine.query}.
   *
   * @throws {InvalidRequestError} If it throws, or answers with something else than bytes.
   */
  query(query: Uint8Array, context: QueryContext = NO_TIME): Uint8Array {
    let result: unknown;
    try {
      result = this.#machine.query(query, this.inForce.ofQuery(context));
    } catch (cause) {
      throw queryError(cause);
    }
    if (isBytes(result)) return plainBytes(result);
    throw new InvalidRequestError(
      `The state machine's query method returned ${ignored(result)}, expected a Uint8Array`,
    );
  }

  /** The same, or the work that is left; see {@linkcode HookedStateMachine.beginQuery}. */
  beginQuery(query: Uint8Array, context: QueryContext): Uint8Array | LongWork<Uint8Array> {
    let answer: Uint8Array | LongWork<Uint8Array> | null;
    try {
      answer = this.#machine.beginQuery?.(query, context) ?? null;
    } catch (cause) {
      throw queryError(cause);
    }
    return answer ?? this.query(query, context);
  }

  /**
   * The tables and the machine as they are now; see {@linkcode StateMachine.takeSnapshot}. Whoever
   * is done with a chunk may give it back: its memory is used again.
   */
  takeSnapshot(): Iterator<Uint8Array, void> & { giveBack(chunk: Uint8Array): void } {
    const told = this.inForce.ofSnapshot();
    const memory = this.#frameMemory;
    const parts = this.#machine.takeSnapshotInParts?.(memory);
    const machine = parts?.main ?? beginSnapshot(this.#machine, ...told);
    const sessions = encodeSessions(this.#sessions.view());
    const table = encodeDeduplication(this.#table.view(), parts?.apart, memory);
    // Not a generator: one that was never started would not pass `return` on.
    return {
      next: () => {
        const first = sessions.next();
        if (first.done !== true) return first;
        const chunk = table.next();
        const next = chunk.done === true ? machine.next() : chunk;
        if (next.done === true) memory.trim();
        return next;
      },
      return: () => {
        sessions.return();
        table.return();
        machine.return?.();
        memory.trim();
        return { done: true, value: undefined };
      },
      giveBack: (chunk) => memory.giveBack(chunk),
    };
  }

  /** About how many bytes a snapshot has now; null where the machine does not say. */
  get snapshotBytes(): number | null {
    const { snapshotBytes } = this.#machine;
    if (snapshotBytes === undefined) return null;
    const { count, answerBytes } = this.#dropped ?? this.#table;
    return snapshotBytes + ANSWER_BYTES * count + answerBytes;
  }

  /**
   * Replaces the tables and the state of the machine; see {@linkcode StateMachine.restoreSnapshot}.
   * Where the machine drops its state first, the answers go too, and a failure leaves neither.
   *
   * @param taken The format and the version of the cluster where the snapshot was taken.
   * @throws {BadDataError} If the bytes are not a snapshot of such a gate and machine.
   */
  async restoreSnapshot(
    chunks: AsyncIterable<Uint8Array>,
    taken: Pick<Configuration, "format" | "machineVersion"> = { format: FORMAT_MIN },
  ): Promise<void> {
    const source = new ByteSource(chunks);
    try {
      this.inForce.restore(taken.machineVersion ?? MACHINE_VERSION_MIN);
      this.useFormat(taken.format);
      if (this.#machine.dropsState === true) this.#dropState();
      const sessions = await restoreSessions(source, this.#sessions.limits);
      const apart: Uint8Array[] = [];
      const table = await restoreDeduplication(source, this.#table.limits, (bytes) => {
        apart.push(bytes);
      });
      await this.#restoreMachine(source, apart);
      this.#sessions = sessions;
      this.#table = table;
      this.#dropped = null;
      this.#isWithin = false;
    } finally {
      await source.close();
    }
  }

  /** Sessions stay: requests are judged by who owns them. */
  #dropState(): void {
    const { count, answerBytes, limits } = this.#table;
    this.#dropped = { count, answerBytes };
    this.#table = new Deduplication(limits);
    this.#machine.dropState!();
  }

  /** Whatever the machine makes of chunks that cannot be read, it does not go on with a part. */
  async #restoreMachine(source: ByteSource, apart: Uint8Array[]): Promise<void> {
    try {
      const chunks = apart.length === 0 ? source : inOne(source, apart);
      await this.#machine.restoreSnapshot(chunks, ...this.inForce.told);
      await source.finish();
    } catch (error) {
      await source.finish();
      if (error instanceof BadDataError || error instanceof AssertionError) throw error;
      const message = `The state machine cannot restore the snapshot: ${messageOf(error)}`;
      throw new BadDataError(message, OTHER_MACHINE_FIX, { cause: error });
    }
  }

  #applySession(payload: Uint8Array, context: ApplyContext): ApplyOutcome | null {
    const id = readSessionCommandId(payload);
    if (id === null) return BAD_SESSION_ID;
    const command = payload.subarray(COMMAND_ID_BYTES);
    if (id.session === 0) {
      const nonce = payload.subarray(COMMAND_ID_BYTES - SESSION_NONCE_BYTES, COMMAND_ID_BYTES);
      return this.#openSession(toByteString(nonce), command, context);
    }
    if (id.sequence === 0) return this.#controlSession(id.session, command, context);
    const admission = this.#isWithin ? "new" : this.#sessions.admit(id, context.logTimeMs);
    if (admission === "duplicate") return repeated(this.#sessions.firstAnswer());
    if (admission !== "new") return SESSION_REFUSALS[admission];
    const { index, term } = context;
    const result = this.#appliesInParts
      ? this.#machine.applyPart!(command, 0, command.length, context)
      : this.#apply(command, context);
    this.#isWithin = result === null;
    if (result === null) return null;
    this.#sessions.remember({ index, term, result });
    return { type: "applied", result };
  }

  /** Opens a session: its number is the index of the outcome. */
  #openSession(nonce: string, command: Uint8Array, context: ApplyContext): ApplyOutcome {
    const { index, term, logTimeMs } = context;
    const timeoutMs = decodeOpenSession(command);
    if (timeoutMs === null) throw newerCommandError(index, UNKNOWN_OPEN);
    if (timeoutMs < SESSION_TIMEOUT_MS_MIN || timeoutMs > SESSION_TIMEOUT_MS_MAX) {
      return BAD_SESSION_TIMEOUT;
    }
    const session = this.#sessions.open(nonce, { timeoutMs, index, term, logTimeMs });
    if (session === null) return TOO_MANY_SESSIONS;
    if (session.number === index) return { type: "applied", result: NO_RESULT };
    return { type: "duplicate", result: NO_RESULT, index: session.number, term: session.term };
  }

  #controlSession(number: Index, command: Uint8Array, context: ApplyContext): ApplyOutcome {
    const { index, logTimeMs } = context;
    const control = decodeSessionControl(command);
    if (control === null) throw newerCommandError(index, UNKNOWN_CONTROL);
    const isThere = control === SessionControl.close
      ? this.#sessions.close(number, logTimeMs)
      : this.#sessions.keepAlive(number, logTimeMs);
    return isThere ? { type: "applied", result: NO_RESULT } : SESSION_EXPIRED;
  }
}

/** Chunks, and others behind them, which are taken out: their memory is free once they are read. */
async function* inOne(source: ByteSource, behind: Uint8Array[]): AsyncGenerator<Uint8Array, void> {
  yield* source;
  behind.reverse();
  while (behind.length > 0) yield behind.pop()!;
}
