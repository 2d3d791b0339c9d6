/**
 * The apply loop: it applies committed entries in order, each once, and answers whoever proposed
 * them here.
 *
 * Between slices of a few milliseconds other events get their turn: heartbeats, elections, appends.
 * An entry that takes longer, such as one that deletes a million keys, is applied in parts. Until
 * its last one the state is between two, as while a snapshot is restored: nobody may ask it, and it
 * is in no snapshot, hash or watch. A node that ends meanwhile begins the entry anew.
 *
 * @module
 */
import { assert, AssertionError } from "../../../base/assert.ts";
import { getUint32 } from "../../../base/bytes.ts";
import type { IndexedConfiguration } from "../../consensus/membership.ts";
import { counted } from "../../../base/counted.ts";
import {
  AnswerForgottenError,
  BadDataError,
  InvalidRequestError,
  OverloadedError,
  type RaftError,
  RefusedError,
  RequestExpiredError,
  SessionExpiredError,
  StateMachineError,
} from "../../../base/errors.ts";
import {
  APPEND_BYTES_MAX,
  MACHINE_SLICE_MS,
  STATE_HASH_ENTRIES,
  STATE_HASH_INTERVAL_MS,
} from "../../../base/limits.ts";
import type { ApplyOutcome, CommandGate } from "../../state_machine/exactly_once/command_gate.ts";
import { COMMAND_ID_BYTES, describeSender } from "../../state_machine/exactly_once/command_id.ts";
import { COMMANDS_AHEAD_MAX } from "../../state_machine/hooked_state_machine.ts";
import type { RecordBatch } from "../../storage/log/log.ts";
import {
  RECORD_HEADER_BYTES,
  recordEnd,
  recordHeader,
  recordKind,
  recordPayload,
} from "../../storage/log/record.ts";
import { EntryKind, type Index, type LogTimeMs, type Term } from "../../../base/types.ts";
import { decodeConfiguration } from "../../wire/messages/storage_codec.ts";
import type { DriverOptions } from "../driver_options.ts";
import type { LastWrite } from "../../wire/messages/node_status.ts";
import type { AppliedPosition, Inbox } from "../inbox.ts";
import type { Proposal, Proposals } from "../requests/proposals.ts";
import { offsetOf, type TailCache } from "../tail_cache.ts";

/** The most entries that are applied before other events get their turn. */
const APPLY_SLICE_ENTRIES = 4096;

/**
 * With a machine that splits long commands, the clock is read once in this many entries, because a
 * reading costs about a tenth of a put. With any other machine it is read after every entry: fast
 * commands say nothing about the cost of the next one. Must be a power of two.
 */
const CLOCK_STRIDE_ENTRIES = 32;

const FORGOTTEN =
  "The command was already applied, but its result was too large for the deduplication cache";
const EXPIRED = "The request id is too old for the deduplication cache: this attempt was not " +
  "applied, and it is unknown whether an earlier attempt was";
const SESSION_EXPIRED = "The session has expired or was closed: this attempt was not applied, " +
  "and it is unknown whether an earlier attempt was";

const OTHER_COMMAND = "Cannot apply the command because its request id was used for another one";
const OTHER_ID = ["use another request id, or omit it so that each command gets a unique id"];

/** Where a state machine stands to which nothing was applied. */
export const NOTHING_APPLIED: AppliedPosition = {
  index: 0,
  term: 0,
  logTimeMs: 0,
  configuration: null,
  appliedBytes: 0,
  applyMs: 0,
};

/** Who follows what is applied. */
export interface ApplyFollower extends Pick<Inbox, "fail"> {
  /** Called after each entry that all nodes look at their states after; see AgreedEntries. */
  agreed(index: Index): void;
  /** Called after each tick. */
  ticked(logTimeMs: LogTimeMs): void;
  /** Called after each stretch of entries. */
  applied(position: AppliedPosition): void;
  /** Called after a snapshot replaced the state. */
  restored(position: AppliedPosition): void;
  /** Called where the state machine has failed at an entry: nothing is applied any more. */
  stuck(error: StateMachineError): void;
}

type ApplyLoopOptions = Pick<
  DriverOptions,
  "clock" | "log" | "gate" | "observer" | "appliedPosition"
>;

/** A state that replaces that of the state machine. */
interface Restore {
  /** Where it stands. */
  readonly position: AppliedPosition;
  readonly run: () => Promise<void>;
}

/** The applying half of a node. */
export class ApplyLoop {
  /** Whether the state machine was given anything since the node started. */
  hasFedMachine = false;
  #lastWriteIndex: Index = 0;
  /** Monotonic times of the last write, and of the start of the current run. */
  #lastWriteAtMs = 0;
  #runAtMs = 0;
  /** Entries up to this index come from a snapshot, or were in the log when the node started. */
  #replayedIndex: Index = 0;
  readonly #options: ApplyLoopOptions;
  readonly #follower: ApplyFollower;
  readonly #cache: TailCache;
  readonly #proposals: Proposals;
  #appliedIndex: Index = 0;
  #appliedTerm: Term = 0;
  #appliedLogTimeMs: LogTimeMs = 0;
  #appliedBytes: number;
  #applyMs: number;
  /** The clock is read after each entry whose index has none of these bits. */
  readonly #clockMask: number;
  #configuration: IndexedConfiguration | null = null;
  #appliableIndex: Index;
  readonly #agreed = new AgreedEntries();
  readonly #ahead: CommandsAheadOf;
  #running = false;
  #stopped = false;
  /** An entry is applied in part. */
  #isWithin = false;
  /** For how many the state stands still. */
  #holderCount = 0;
  /** A snapshot is to replace the state, or does. */
  #isRestoring = false;
  #nextRestore: Restore | null = null;
  /** What was read last, to be applied. */
  #batch: RecordBatch | null = null;
  /** What is read while the entries before it are applied. */
  #reading: { readonly firstIndex: Index; readonly batch: Promise<RecordBatch> } | null = null;
  /** Reused for every entry. */
  readonly #context = { index: 0, term: 0, logTimeMs: 0 };

  /** Creates a loop that waits for {@linkcode ApplyLoop.advance}. */
  constructor(
    options: ApplyLoopOptions,
    follower: ApplyFollower,
    { cache, proposals }: { readonly cache: TailCache; readonly proposals: Proposals },
  ) {
    this.#options = options;
    this.#follower = follower;
    this.#cache = cache;
    this.#proposals = proposals;
    this.#ahead = new CommandsAheadOf(options.gate);
    this.#appliedBytes = options.appliedPosition.appliedBytes;
    this.#applyMs = options.appliedPosition.applyMs;
    this.#clockMask = options.gate.appliesInParts ? CLOCK_STRIDE_ENTRIES - 1 : 0;
    this.#replayedIndex = options.log.lastIndex;
    this.#standAt(options.appliedPosition);
    this.#appliableIndex = this.#appliedIndex;
  }

  /** The last entry applied. */
  get appliedIndex(): Index {
    return this.#appliedIndex;
  }

  /** The term of the last entry applied since the start, 0 where there is none. */
  get appliedTerm(): Term {
    return this.#appliedTerm;
  }

  /**
   * The last command applied, or the end of the snapshot if no command followed. The log holds no
   * time of day, so the time is that at which this node applied it.
   */
  get lastWrite(): LastWrite | undefined {
    const index = this.#lastWriteIndex;
    if (index === 0) return undefined;
    const { clock } = this.#options;
    const timeMs = Math.max(0, Math.round(clock.wallMs() - (clock.nowMs() - this.#lastWriteAtMs)));
    return { index, timeMs, isReplayed: index <= this.#replayedIndex };
  }

  /** Lets entries up to `index` be applied: now, as far as they are in memory. */
  advance(index: Index): void {
    assert(index >= this.#appliableIndex, "appliable falls to {}", index);
    this.#appliableIndex = index;
    if (!this.#running) this.#run();
  }

  /** Whether a snapshot replaces the state. */
  get isRestoring(): boolean {
    return this.#isRestoring;
  }

  /** Whether the state is that after the last entry applied; else it may not be asked. */
  get isWhole(): boolean {
    return !this.#isRestoring && !this.#isWithin;
  }

  /**
   * Lets a snapshot replace the state. Entries behind it are applied once it has; a snapshot that
   * comes meanwhile is restored next.
   */
  restore(restore: Restore): void {
    const { index } = restore.position;
    assert(index > this.#appliedIndex, () => `${index} is applied already`);
    this.#appliableIndex = Math.max(this.#appliableIndex, index);
    this.#nextRestore = restore;
    if (this.#isRestoring) return;
    this.#isRestoring = true;
    this.#runRestores().catch((error) => this.#fail(error));
  }

  /** Lets the state stand still for a while, as somebody reads it in parts; then go on. */
  hold(isHeld: boolean): void {
    this.#holderCount += isHeld ? 1 : -1;
    assert(this.#holderCount >= 0, "the state is let go that nobody held");
    if (this.#holderCount === 0 && !this.#running) this.#run();
  }

  /** Applies nothing more. */
  stop(): void {
    this.#stopped = true;
  }

  get #position(): AppliedPosition {
    return {
      index: this.#appliedIndex,
      term: this.#appliedTerm,
      logTimeMs: this.#appliedLogTimeMs,
      configuration: this.#configuration,
      appliedBytes: this.#appliedBytes,
      applyMs: this.#applyMs,
    };
  }

  /** Another state than that of the entries that were applied here. */
  #standAt({ index, term, logTimeMs, configuration }: AppliedPosition): void {
    this.#appliedIndex = index;
    this.#appliedTerm = term;
    this.#appliedLogTimeMs = logTimeMs;
    this.#lastWriteIndex = index;
    this.#lastWriteAtMs = this.#options.clock.nowMs();
    this.#replayedIndex = Math.max(this.#replayedIndex, index);
    this.#configuration = configuration;
    this.#agreed.startAfter(index, logTimeMs);
    this.#isWithin = false;
  }

  #run(): void {
    let budget = APPLY_SLICE_ENTRIES;
    const { clock } = this.#options;
    let nowMs = clock.nowMs();
    this.#runAtMs = nowMs;
    const endMs = nowMs + MACHINE_SLICE_MS;
    this.#running = true;
    while (this.#appliedIndex < this.#appliableIndex && this.#mayApply) {
      if (budget <= 0) {
        clock.defer(() => this.#run());
        return;
      }
      const batch = this.#batchAt(this.#appliedIndex + 1);
      if (batch === null) {
        this.#readAndRun();
        return;
      }
      const before = this.#appliedIndex;
      const mayContinue = this.#applyBatch(batch, budget, endMs);
      // The follower serves queries and watches, which a replay would not repeat.
      this.#applyMs += clock.nowMs() - nowMs;
      if (!mayContinue) return;
      this.#follower.applied(this.#position);
      if (this.#appliedIndex >= this.#appliableIndex) break;
      nowMs = clock.nowMs();
      budget = nowMs < endMs ? budget - (this.#appliedIndex - before) : 0;
    }
    this.#running = false;
  }

  get #mayApply(): boolean {
    return !this.#stopped && !this.#isRestoring && this.#holderCount === 0;
  }

  #batchAt(index: Index): RecordBatch | null {
    const read = this.#batch;
    if (read !== null && read.firstIndex <= index && index <= read.lastIndex) return read;
    this.#batch = null;
    return this.#cache.batchAt(index);
  }

  /** The entries are only in storage: a restart, or a long catch-up. */
  #readAndRun(): void {
    const firstIndex = this.#appliedIndex + 1;
    const ahead = this.#reading;
    this.#reading = null;
    const reading = ahead?.firstIndex === firstIndex ? ahead.batch : this.#read(firstIndex);
    reading.then((batch) => {
      // A snapshot may have covered the entries, and their log be gone.
      const isCovered = this.#isRestoring || this.#appliedIndex >= firstIndex;
      if (this.#stopped) return;
      if (!isCovered) {
        this.#readAhead(batch.lastIndex + 1);
        this.#batch = batch;
      }
      this.#run();
    }, (error) => {
      if (this.#isRestoring || this.#appliedIndex >= firstIndex) this.#run();
      else this.#fail(error);
    });
  }

  #read(firstIndex: Index): Promise<RecordBatch> {
    const range = { firstIndex, lastIndex: this.#appliableIndex, bytesMax: APPEND_BYTES_MAX };
    return this.#options.log.read(range);
  }

  /** Reads what is to be applied next, if it has to be read. */
  #readAhead(firstIndex: Index): void {
    if (firstIndex > this.#appliableIndex || this.#cache.batchAt(firstIndex) !== null) {
      return;
    }
    const batch = this.#read(firstIndex);
    // Whoever wants it hears of an error; nobody may.
    batch.catch(() => {});
    this.#reading = { firstIndex, batch };
  }

  async #runRestores(): Promise<void> {
    for (let next = this.#nextRestore; next !== null; next = this.#nextRestore) {
      this.#nextRestore = null;
      await next.run();
      if (this.#stopped) return;
      this.#standAt(next.position);
    }
    this.#isRestoring = false;
    this.#follower.restored(this.#position);
    if (!this.#running) this.#run();
  }

  /** Applies the entries of `batch` that are due; false where one failed, or has to wait. */
  #applyBatch(batch: RecordBatch, countMax: number, endMs: number): boolean {
    const { clock } = this.#options;
    let index = this.#appliedIndex + 1;
    const last = Math.min(batch.lastIndex, this.#appliableIndex, this.#appliedIndex + countMax);
    const clockMask = this.#clockMask;
    let offset = offsetOf(batch, index);
    this.#appliedBytes -= offset;
    try {
      for (let told = index; index <= last && this.#holderCount === 0; index += 1) {
        if (index === told) told = this.#ahead.tell(batch.bytes, { offset, index, last });
        const wasWithin = this.#isWithin;
        this.#isWithin = !this.#applyRecord(batch.bytes, offset);
        if (this.#isWithin) {
          // Of the entries before it others hear behind it, when there is a state again.
          this.#appliedBytes += offset;
          clock.defer(() => this.#run());
          return false;
        }
        this.#appliedIndex = index;
        if (this.#agreed.isNext(index, this.#appliedLogTimeMs)) this.#follower.agreed(index);
        offset = recordEnd(batch.bytes, offset);
        // Others hear of much that has changed before more does.
        if (wasWithin || ((index & clockMask) === 0 && clock.nowMs() >= endMs)) break;
      }
      this.#appliedBytes += offset;
    } catch (error) {
      this.#failAt(batch.bytes, { offset, error });
      return false;
    }
    return true;
  }

  /** Applies an entry, or a part of it: then it returns false, and is to be called again. */
  #applyRecord(bytes: Uint8Array, offset: number): boolean {
    const header = recordHeader(bytes, offset);
    assert(header.index === this.#appliedIndex + 1, "entry {} out of order", header.index);
    if (!this.#isWithin) this.#options.observer?.applying(header, recordPayload(bytes, offset));
    const context = this.#context;
    context.index = header.index;
    context.term = header.term;
    context.logTimeMs = header.timestampMs;
    if (header.kind === EntryKind.configuration) {
      const configuration = decodeConfiguration(recordPayload(bytes, offset).slice());
      this.#configuration = { index: header.index, configuration };
      this.#options.gate.useFormat(configuration.format);
      this.#options.gate.inForce.follow(configuration, context);
    } else if (header.kind === EntryKind.command || header.kind === EntryKind.tick) {
      this.hasFedMachine = true;
      if (header.kind === EntryKind.tick) {
        this.#options.gate.tick(context);
        this.#follower.ticked(context.logTimeMs);
      } else if (!this.#applyCommand(bytes, offset)) return false;
    }
    this.#appliedTerm = header.term;
    this.#appliedLogTimeMs = header.timestampMs;
    return true;
  }

  #applyCommand(bytes: Uint8Array, offset: number): boolean {
    const context = this.#context;
    const start = offset + RECORD_HEADER_BYTES;
    const end = offset + getUint32(bytes, offset);
    const outcome = this.#options.gate.applyPart(bytes, context, start, end);
    if (outcome === null) return false;
    this.#lastWriteIndex = context.index;
    this.#lastWriteAtMs = this.#runAtMs;
    const proposal = this.#proposals.takeLogged(context.index);
    if (proposal !== null) answer(proposal, outcome, context);
    return true;
  }

  /** Names the entry, unless the error is one of this program, which says what it has to. */
  #failAt(
    bytes: Uint8Array,
    { offset, error }: { readonly offset: number; readonly error: unknown },
  ): void {
    const isOwn = error instanceof AssertionError || error instanceof BadDataError;
    if (isOwn || this.#stopped) return this.#fail(error);
    const { index } = recordHeader(bytes, offset);
    const thrown = error instanceof Error ? error.message || error.name : String(error);
    const client = this.#proposals.loggedAt(index)?.sink.clientName;
    const entry = describeEntry(bytes, offset) + (client === undefined ? "" : `, from ${client}`);
    // How far the machine came with it nobody can tell.
    this.#isWithin = true;
    this.#stopped = true;
    this.#follower.stuck(new StateMachineError(index, `${thrown} (${entry})`, { cause: error }));
  }

  #fail(error: unknown): void {
    if (this.#stopped) return;
    this.#stopped = true;
    this.#follower.fail(
      error instanceof Error ? error : new Error("Cannot apply an entry", { cause: error }),
    );
  }
}

/** The kind of an entry, and who sent it; not its bytes, which not everybody may read. */
function describeEntry(bytes: Uint8Array, offset: number): string {
  const kind = recordKind(bytes, offset);
  if (kind === EntryKind.tick) return "a clock tick from the leader";
  if (kind !== EntryKind.command) return "a state machine version upgrade from the leader";
  const payload = recordPayload(bytes, offset);
  const size = counted(payload.length - COMMAND_ID_BYTES, "byte");
  return `a command of ${size}, ${describeSender(payload.subarray(0, COMMAND_ID_BYTES))}`;
}

function answer(
  { sink, requestId }: Proposal,
  outcome: ApplyOutcome,
  { index, term }: { readonly index: Index; readonly term: Term },
): void {
  if (outcome.type === "applied") {
    sink.proposalApplied(requestId, { index, term, duplicate: false, result: outcome.result });
  } else if (outcome.type === "duplicate") {
    const { index, term, result } = outcome;
    sink.proposalApplied(requestId, { index, term, duplicate: true, result });
  } else sink.proposalFailed(requestId, answerError(outcome));
}

function answerError(
  outcome: Exclude<ApplyOutcome, { readonly type: "applied" | "duplicate" }>,
): RaftError {
  switch (outcome.type) {
    case "answerForgotten":
      return new AnswerForgottenError(FORGOTTEN);
    case "otherCommand": {
      const why = [
        `log entry ${outcome.index} contains the earlier command; this command was not applied`,
      ];
      return new RefusedError(OTHER_COMMAND, why, {
        fix: OTHER_ID,
        reasonCode: "request_id_reused",
      });
    }
    case "expired":
      return new RequestExpiredError(EXPIRED);
    case "sessionExpired":
      return new SessionExpiredError(SESSION_EXPIRED, "unknown");
    case "overloaded":
      return new OverloadedError(outcome.message);
    case "invalid":
      return new InvalidRequestError(outcome.message);
  }
}

/**
 * After which entries all nodes look at their states, to compare them: every so many entries, and
 * with the first entry of each stretch of log time. The log alone says so, so nodes agree on it
 * without a word, whoever leads, and also where one applies them much later.
 */
export class AgreedEntries {
  #nextIndex: Index = STATE_HASH_ENTRIES;
  #nextLogTimeMs: LogTimeMs = STATE_HASH_INTERVAL_MS;

  /** The entry that was applied last is this one, whatever came before. */
  startAfter(index: Index, logTimeMs: LogTimeMs): void {
    this.#nextIndex = (Math.floor(index / STATE_HASH_ENTRIES) + 1) * STATE_HASH_ENTRIES;
    this.#nextLogTimeMs = (Math.floor(logTimeMs / STATE_HASH_INTERVAL_MS) + 1) *
      STATE_HASH_INTERVAL_MS;
  }

  /** Whether the entry that is applied now is one of them. */
  isNext(index: Index, logTimeMs: LogTimeMs): boolean {
    if (index < this.#nextIndex && logTimeMs < this.#nextLogTimeMs) return false;
    this.startAfter(index, logTimeMs);
    return true;
  }
}

/** Of fewer entries it says nothing: their reads would hardly go on side by side. */
const ENTRIES_MIN = 4;

/**
 * Tells the gate of the commands that it is about to apply, a few at a time; see
 * {@linkcode HookedStateMachine.prepare}.
 */
export class CommandsAheadOf {
  readonly #gate: CommandGate;
  /** Reused for every call. */
  readonly #ahead = {
    bytes: new Uint8Array(0) as Uint8Array,
    count: 0,
    starts: new Int32Array(COMMANDS_AHEAD_MAX),
    ends: new Int32Array(COMMANDS_AHEAD_MAX),
  };

  /** Tells this gate. */
  constructor(gate: CommandGate) {
    this.#gate = gate;
  }

  /**
   * Tells of the commands among the next entries, the first of which is the record at `offset`.
   *
   * @returns The index of the first entry that it did not look at, behind `last` at most.
   */
  tell(
    bytes: Uint8Array,
    { offset, index, last }: {
      readonly offset: number;
      readonly index: Index;
      readonly last: Index;
    },
  ): Index {
    const end = Math.min(last + 1, index + COMMANDS_AHEAD_MAX);
    if (end - index < ENTRIES_MIN) return end;
    const ahead = this.#ahead;
    ahead.bytes = bytes;
    ahead.count = 0;
    let at = offset;
    for (let next = index; next < end; next += 1) {
      const length = getUint32(bytes, at);
      const isCommand = recordKind(bytes, at) === EntryKind.command &&
        length >= RECORD_HEADER_BYTES + COMMAND_ID_BYTES;
      if (isCommand) {
        ahead.starts[ahead.count] = at + RECORD_HEADER_BYTES;
        ahead.ends[ahead.count] = at + length;
        ahead.count += 1;
      }
      at = recordEnd(bytes, at);
    }
    this.#gate.prepare(ahead);
    return end;
  }
}
