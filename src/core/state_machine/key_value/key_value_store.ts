/**
 * The built-in state machine: keys with values, revisions and conditions, in the order of the keys'
 * bytes, and leases that expire keys. Commands, queries and answers are the messages of
 * wire/messages/kv_messages.ts.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { ProtocolError, type RefusedError } from "../../../base/errors.ts";
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from "../../../base/limits.ts";
import { type Format, FORMAT_MIN, type Index, type LogTimeMs } from "../../../base/types.ts";
import { Command_Which } from "../../wire/format/generated/tags.ts";
import { UnknownMemberError } from "../../wire/format/message_check.ts";
import {
  encodeKvResult,
  encodePutResult,
  type PlainPut,
  readPlainPut,
  tagOfKvCommand,
} from "../../wire/messages/kv_codec.ts";
import type { KvCommand, KvQuery, KvResult } from "../../wire/messages/kv_messages.ts";
import {
  decodeKvCommand,
  decodeKvQuery,
  formatOfKvCommand,
  formatOfKvQuery,
  isNewerKvCommand,
} from "../../wire/messages/kv_request_decoder.ts";
import { NEWER_COMMAND, UNKNOWN_QUERY } from "../../wire/messages/legacy_text.ts";
import { fromByteString } from "../byte_string.ts";
import {
  digestOfBytes,
  finishHash,
  HASH_SEED,
  hashInteger,
  hashKey,
  toDigest,
} from "../content_hash.ts";
import {
  COMMANDS_AHEAD_MAX,
  type HookedStateMachine,
  type SnapshotParts,
} from "../hooked_state_machine.ts";
import type { LeaseIds } from "../lease_ids.ts";
import { finish, type LongWork } from "../long_work.ts";
import type { MachineAccess } from "../machine_access.ts";
import type { MachineWatches } from "../machine_watches.ts";
import { type SnapshotFrameMemory, withEnd } from "../snapshot_frames.ts";
import {
  type ApplyContext,
  type CommandsAhead,
  newerCommandError,
  type QueryContext,
  type StateHash,
} from "../state_machine.ts";
import { KeyValueRules } from "./key_value_rules.ts";
import { applyKeyValueCommand } from "./key_value_commands.ts";
import { invalidResult, type KeyValueData } from "./key_value_data.ts";
import { digestOfCommand } from "./key_value_digest.ts";
import type { KeyValueHistory } from "./key_value_history.ts";
import { encodeHistory } from "./key_value_history_snapshot.ts";
import { KeyValueLeases } from "./key_value_leases.ts";
import { encodeKeyValueStore, restoreKeyValueStore } from "./key_value_snapshot.ts";
import { accessFault, encodeSettings, KeyValueSettings } from "./key_value_settings.ts";
import { answerKeyValueQuery } from "./key_value_queries.ts";
import { quotaRefusal, type QuotaState, quotaState, storeBytes } from "./key_value_quota.ts";
import { KeyValueTable, NO_ENTRY } from "./key_value_table.ts";
import { KeyValueWatches } from "./key_value_watches.ts";
import { transactionFault } from "./transaction_fault.ts";
import { isLeap } from "./undone_revisions.ts";

// The texts say nothing of where the bytes are wrong: answers are replicated state, and builds that
// explain a fault in other words must not differ in it.
const UNKNOWN_COMMAND: KvResult = invalidResult("The command cannot be decoded");
/** How many steps of long work are done before other events have their turn: some milliseconds. */
const STEPS_AT_ONCE = 1024;
/** What the history may soon have more, for large values that are written anew. */
const HISTORY_GROWTH_BYTES = 32 * 1024 * 1024;
/** Another one where the same state has another hash: see {@linkcode StateHash.version}. */
const HASH_VERSION = 2;
/** That of a store with a history. */
const HISTORY_HASH_VERSION = 3;
/** The first format of a cluster whose stores have a history. */
const HISTORY_FORMAT_MIN: Format = 3;
/** The first one whose nodes all know undone revisions behind a leap by which no key changed. */
const LEAP_FORMAT_MIN: Format = 5;
const AT_LAST_ENTRY: QueryContext = { logTimeMs: 0 };

/**
 * The key-value store.
 *
 * @example A node whose program looks at the store itself
 * ```ts
 * import { KeyValueStore, Raft } from "raft";
 *
 * const stateMachine = new KeyValueStore();
 * export const start = (dataPath: string): Promise<Raft> =>
 *   Raft.start({
 *     nodeId: 1,
 *     dataPath,
 *     listen: { host: "127.0.0.1", port: 7238 },
 *     formation: { kind: "bootstrap" },
 *     stateMachine,
 *   });
 * export const countKeys = (): number => stateMachine.keyCount; // as this node has them now
 * ```
 */
export class KeyValueStore implements HookedStateMachine {
  /**
   * Who is told what changes here.
   *
   * @ignore
   */
  readonly watches: MachineWatches = new KeyValueWatches(() => this.history, {
    assertWhole: () => this.#assertWhole(),
    lastCommandOf: () => this.#revision,
  });
  /**
   * Who may do what.
   *
   * @ignore
   */
  readonly access: MachineAccess = new KeyValueRules(() => this.#data);
  /**
   * The ids by which clients of etcd's API know the leases.
   *
   * @ignore
   */
  readonly leaseIds: LeaseIds = {
    ours: (etcdId) => this.#data.leases.ours(etcdId),
    theirs: (leaseId) => this.#data.leases.theirs(leaseId),
  };
  #data: KeyValueData = {
    table: new KeyValueTable(),
    leases: new KeyValueLeases(),
    settings: new KeyValueSettings(),
  };
  /** The revision of the last command or tick that was applied, whatever it was answered. */
  #revision: Index = 0;
  #format: Format = FORMAT_MIN;
  /** Reused for every put. */
  readonly #place: PlainPut = { keyStart: 0, keyEnd: 0, valueStart: 0, valueEnd: 0 };
  /** Of the keys that are put next. */
  readonly #hashesAhead = new Int32Array(COMMANDS_AHEAD_MAX);
  /** What was read ahead: it serves nothing but that it was read. */
  #touched = 0;
  #lastDigest = 0;
  /** The command that is being applied in parts; null where none is. */
  #work: LongWork<Uint8Array | KvResult> | null = null;
  #steps = 0;
  /** What others are told as long as it is. */
  #countsBefore = { keys: 0, leases: 0 };
  #quotaBefore: QuotaState = { usedBytes: 0, quotaBytes: 0, fullness: 0 };
  /** The table is an outline, until a snapshot is restored. */
  #isDropped = false;
  readonly #removeKey = (key: string): void => {
    const { table } = this.#data;
    table.delete(table.find(fromByteString(key)), { op: "expire", revision: this.#revision });
  };

  /**
   * How many steps of long work are done at once; fewer are for tests.
   *
   * @ignore
   */
  stepsAtOnce: number = STEPS_AT_ONCE;

  /**
   * See {@linkcode HookedStateMachine.dropsState}: for a store that no program looks at itself.
   *
   * @ignore
   */
  dropsState = false;

  /**
   * Called when the store may have another quota.
   *
   * @ignore
   */
  quotaChanged: () => void = () => {};

  /** How many keys there are. */
  get keyCount(): number {
    return this.#work === null ? this.#data.table.count : this.#countsBefore.keys;
  }

  /**
   * Whether it is sure that there has never been a key: the history knows it, if that is as old as
   * the store. A program that extends this class may keep more than keys.
   *
   * @ignore
   */
  get hasNeverHadKey(): boolean {
    return this.appliesInParts && this.history.isOn && this.history.lastRevision === 0;
  }

  /**
   * The last changes. Another object after a snapshot was restored, with the same
   * {@linkcode KeyValueHistory.watchedFrom} and {@linkcode KeyValueHistory.beforeForget}.
   *
   * @ignore
   */
  get history(): KeyValueHistory {
    return this.#data.table.history;
  }

  /**
   * What operators have said: who may do what, and how large the store may get.
   *
   * @ignore
   */
  get settings(): KeyValueSettings {
    return this.#data.settings;
  }

  /**
   * The lease that a key belongs to; 0 for none.
   *
   * @ignore
   */
  leaseOf(key: Uint8Array): Index {
    this.#assertWhole();
    const { table, leases } = this.#data;
    const id = leases.attachmentCount === 0 ? NO_ENTRY : table.find(key);
    return id === NO_ENTRY ? 0 : table.attachmentOf(id)?.leaseId ?? 0;
  }

  /** How many leases there are. */
  get leaseCount(): number {
    return this.#work === null ? this.#data.leases.count : this.#countsBefore.leases;
  }

  /**
   * Applies a command; see {@linkcode StateMachine.apply}.
   *
   * @throws {BadDataError} If only a newer program knows the command: this node must stop.
   */
  apply(bytes: Uint8Array, context: ApplyContext): Uint8Array {
    return this.applyAt(bytes, 0, bytes.length, context);
  }

  /** The same for a command from `start` to `end` of `bytes`. */
  applyAt(bytes: Uint8Array, start: number, end: number, context: ApplyContext): Uint8Array {
    for (;;) {
      const answer = this.applyPart(bytes, start, end, context);
      if (answer !== null) return answer;
    }
  }

  /**
   * Whether a node may apply commands in parts: not to a machine of a program that extends this one
   * and wants to see each command and its answer.
   *
   * @ignore
   */
  get appliesInParts(): boolean {
    const { apply, applyAt } = KeyValueStore.prototype;
    return this.apply === apply && this.applyAt === applyAt;
  }

  /**
   * See {@linkcode HookedStateMachine.applyPart}; all commands come through here.
   *
   * @ignore
   */
  applyPart(
    bytes: Uint8Array,
    start: number,
    end: number,
    context: ApplyContext,
  ): Uint8Array | null {
    if (this.#work !== null) return this.#workOn(this.#work);
    this.#revision = context.index + this.#data.table.history.revisionOffset;
    this.#noteFullness();
    const answer = this.#data.leases.advance(context.logTimeMs)
      ? this.#expireAndApply(bytes, start, end)
      : this.#apply(bytes, start, end);
    if (answer instanceof Uint8Array) return answer;
    const { table, leases } = this.#data;
    this.#countsBefore = { keys: table.count, leases: leases.count };
    this.#quotaBefore = quotaState(this.#data);
    this.#work = answer;
    return this.#workOn(answer);
  }

  /** Goes on with a command: null where it was for so long that others are to have their turn. */
  #workOn(work: LongWork<Uint8Array | KvResult>): Uint8Array | null {
    for (; this.#steps < this.stepsAtOnce; this.#steps += 1) {
      const step = work.next();
      if (step.done !== true) continue;
      this.#work = null;
      return step.value instanceof Uint8Array ? step.value : encodeKvResult(step.value);
    }
    this.#steps = 0;
    return null;
  }

  *#expireAndApply(
    bytes: Uint8Array,
    start: number,
    end: number,
  ): LongWork<Uint8Array | KvResult> {
    yield* this.#data.leases.expire(this.#removeKey);
    const answer = this.#apply(bytes, start, end);
    return answer instanceof Uint8Array ? answer : yield* answer;
  }

  /** Applies a command, or returns the work that it takes. */
  #apply(bytes: Uint8Array, start: number, end: number): Uint8Array | LongWork<KvResult> {
    if (readPlainPut(bytes, this.#place, start, end)) {
      const answer = this.#applyPlainPut(bytes);
      if (answer !== null) return answer;
    }
    let command: KvCommand;
    try {
      command = decodeKvCommand(bytes.subarray(start, end));
    } catch (error) {
      if (error instanceof UnknownMemberError) {
        const index = this.#revision - this.history.revisionOffset;
        throw newerCommandError(index, "a command of the key-value store");
      }
      if (!(error instanceof ProtocolError)) throw error;
      this.#lastDigest = digestOfBytes(bytes, start, end);
      return encodeKvResult(UNKNOWN_COMMAND);
    }
    this.#lastDigest = digestOfCommand(command);
    const result = applyKeyValueCommand(this.#data, command, this.#revision);
    if (command.type === "setAccess") this.access.rulesChanged();
    if (command.type === "setQuota") this.quotaChanged();
    if (command.type === "raiseRevision") {
      this.#revision = Math.max(this.#revision, this.history.lastRevision);
    }
    return "type" in result ? encodeKvResult(result) : result;
  }

  /**
   * Applies a put as readPlainPut finds it, the command of which there are most, and returns its
   * answer; null where it is not that simple, and nothing was done.
   */
  #applyPlainPut(bytes: Uint8Array): Uint8Array | null {
    const { keyStart, keyEnd, valueStart, valueEnd } = this.#place;
    const keyBytes = keyEnd - keyStart;
    if (keyBytes < 1 || keyBytes > KEY_BYTES_MAX || valueEnd - valueStart > VALUE_BYTES_MAX) {
      return null;
    }
    const { table } = this.#data;
    const created = table.putPlain(bytes, this.#place, this.#revision);
    if (created === null) return null;
    this.#lastDigest = toDigest(table.lastSum);
    return encodePutResult(this.#revision, created);
  }

  /** The digest of the command applied last; see {@linkcode HookedStateMachine.lastDigest}. */
  get lastDigest(): number {
    return this.#lastDigest;
  }

  /** The digest of what a command says, however it is encoded. */
  digestOf(bytes: Uint8Array): number {
    try {
      return digestOfCommand(decodeKvCommand(bytes));
    } catch (error) {
      if (error instanceof ProtocolError) return digestOfBytes(bytes);
      throw error;
    }
  }

  /** Reads what the next puts read; see {@linkcode HookedStateMachine.prepare}. */
  prepare({ bytes, starts, ends, count }: CommandsAhead): void {
    const place = this.#place;
    const hashes = this.#hashesAhead;
    let puts = 0;
    for (let at = 0; at < count; at += 1) {
      if (!readPlainPut(bytes, place, starts[at], ends[at])) continue;
      hashes[puts] = hashKey(HASH_SEED, bytes, place.keyStart, place.keyEnd);
      puts += 1;
    }
    this.#touched = this.#data.table.touch(hashes, puts);
  }

  /** Keeps out of the log what only a newer program knows, and transactions that can never be. */
  refusal(bytes: Uint8Array): string | null {
    if (readPlainPut(bytes, this.#place)) return null;
    if (isNewerKvCommand(bytes)) return NEWER_COMMAND;
    if (formatOfKvCommand(bytes) === FORMAT_MIN) return null;
    try {
      const command = decodeKvCommand(bytes);
      if (command.type === "setAccess") return accessFault(command.rules);
      return command.type === "transaction" ? transactionFault(command) : null;
    } catch (error) {
      if (error instanceof ProtocolError) return error.message;
      throw error;
    }
  }

  /** Keeps writes out of the log of a full store; see {@linkcode HookedStateMachine.shortage}. */
  shortage(bytes: Uint8Array): RefusedError | null {
    return this.#data.settings.quotaBytes === 0 ? null : quotaRefusal(this.#data, bytes);
  }

  /**
   * How large the store is, and may get.
   *
   * @ignore
   */
  get quota(): QuotaState {
    return this.#work === null ? quotaState(this.#data) : this.#quotaBefore;
  }

  /** A store is full until there is some room again: so it matters how it was. */
  #noteFullness(): void {
    const { settings } = this.#data;
    if (settings.quotaBytes > 0) settings.fullness = quotaState(this.#data).fullness;
  }

  /** Whether a command asks for a lease; see {@linkcode HookedStateMachine.grantsLease}. */
  grantsLease(bytes: Uint8Array): boolean {
    const tag = tagOfKvCommand(bytes);
    return tag === Command_Which.LEASE_GRANT || tag === Command_Which.LEASE_GRANT_AS;
  }

  /** Whether there is a lease with this id. */
  hasLease(id: Index): boolean {
    return this.#data.leases.get(id) !== undefined;
  }

  /** The format that a command needs; see {@linkcode HookedStateMachine.formatOf}. */
  formatOf(bytes: Uint8Array): Format {
    return formatOfKvCommand(bytes);
  }

  /** The same for a query. */
  formatOfQuery(bytes: Uint8Array): Format {
    return formatOfKvQuery(bytes);
  }

  /** When the next key or lease expires; see {@linkcode StateMachine.nextDeadlineMs}. */
  nextDeadlineMs(): LogTimeMs | null {
    // What is due is known again when the command is done that is being applied.
    if (this.#work !== null) return null;
    const deadlineMs = this.#data.leases.nextDeadlineMs;
    return deadlineMs === Infinity ? null : deadlineMs;
  }

  /** Removes what has expired; see {@linkcode StateMachine.tick}. */
  tick(context: ApplyContext): void {
    this.#revision = context.index + this.history.revisionOffset;
    this.#noteFullness();
    const { leases } = this.#data;
    if (leases.advance(context.logTimeMs)) finish(leases.expire(this.#removeKey));
  }

  /** Answers a query; see {@linkcode StateMachine.query}. */
  query(bytes: Uint8Array, context: QueryContext = AT_LAST_ENTRY): Uint8Array {
    const answer = this.#answer(bytes, context);
    return encodeKvResult("type" in answer ? answer : finish(answer));
  }

  /**
   * See {@linkcode HookedStateMachine.answersInParts}. False if a subclass overrides `query`.
   *
   * @ignore
   */
  get answersInParts(): boolean {
    return this.query === KeyValueStore.prototype.query;
  }

  /**
   * See {@linkcode HookedStateMachine.beginQuery}.
   *
   * @ignore
   */
  beginQuery(
    bytes: Uint8Array,
    context: QueryContext,
  ): Uint8Array | LongWork<Uint8Array> | null {
    if (!this.answersInParts) return null;
    const answer = this.#answer(bytes, context);
    if ("type" in answer) return encodeKvResult(answer);
    const work = this.#answerInParts(answer);
    const step = work.next();
    return step.done === true ? step.value : work;
  }

  *#answerInParts(answer: LongWork<KvResult>): LongWork<Uint8Array> {
    try {
      for (let steps = 1;; steps += 1) {
        const step = answer.next();
        if (step.done === true) return encodeKvResult(step.value);
        if (steps % this.stepsAtOnce === 0) yield;
      }
    } finally {
      // Where nobody wants the rest, what it holds is to be given back.
      answer.return(UNKNOWN_COMMAND);
    }
  }

  #answer(bytes: Uint8Array, context: QueryContext): KvResult | LongWork<KvResult> {
    this.#assertWhole();
    let query: KvQuery;
    try {
      query = decodeKvQuery(bytes);
    } catch (error) {
      if (error instanceof ProtocolError) return invalidResult(UNKNOWN_QUERY);
      throw error;
    }
    const nowMs = Math.max(context.logTimeMs, this.#data.leases.nowMs);
    return answerKeyValueQuery(this.#data, query, { revision: this.#revision, nowMs });
  }

  /** From format 3 on the last changes are kept; see {@linkcode HookedStateMachine.useFormat}. */
  useFormat(format: Format): void {
    if (format >= HISTORY_FORMAT_MIN && !this.history.isOn) this.history.begin(this.#revision);
    this.#format = format;
    this.#tellLeap();
  }

  /**
   * Makes that index the newest revision, although no key changes by it: whoever has heard of later
   * ones from the old cluster would else wait for them.
   *
   * @ignore
   */
  renumber(index: Index): void {
    const { history } = this;
    // Revisions are indexes again, unless an import has raised them by most of that step.
    if (isLeap(this.#revision, index)) history.revisionOffset = 0;
    this.#revision = index + history.revisionOffset;
    this.#tellLeap();
  }

  /**
   * Nodes of earlier formats take all revisions up to the last one of the history for good ones.
   * As long as they may be members, that stays the last change.
   */
  #tellLeap(): void {
    const { history } = this;
    if (this.#format < LEAP_FORMAT_MIN || !isLeap(history.lastRevision, this.#revision)) return;
    history.leapTo(this.#revision);
  }

  /** A hash of all keys and leases; see {@linkcode StateMachine.stateHash}. */
  stateHash(): StateHash {
    this.#assertWhole();
    const { table, leases } = this.#data;
    let hash = hashInteger(HASH_SEED, this.#revision);
    hash = hashInteger(hash, leases.nowMs);
    hash = hashInteger(hash, table.count);
    hash = hashInteger(hash, table.hash);
    hash = hashInteger(hash, leases.hash);
    const { history } = table;
    if (!history.isOn) return { version: HASH_VERSION, value: finishHash(hash) >>> 0 };
    hash = hashInteger(hash, history.hash);
    hash = hashInteger(hash, this.#data.settings.hash);
    return { version: HISTORY_HASH_VERSION, value: finishHash(hash) >>> 0 };
  }

  /** The state as it is now; see {@linkcode StateMachine.takeSnapshot}. */
  takeSnapshot(): Iterator<Uint8Array, void> {
    const { main, apart } = this.#snapshotParts();
    if (apart === null) return main;
    return {
      next: () => {
        const chunk = main.next();
        return chunk.done === true ? apart.next() : chunk;
      },
      return: () => {
        main.return?.();
        apart.return?.();
        return { done: true, value: undefined };
      },
    };
  }

  /**
   * The same with the history apart. A program that extends this class may see to snapshots by
   * itself.
   *
   * @ignore
   */
  takeSnapshotInParts(memory?: SnapshotFrameMemory): SnapshotParts | null {
    if (this.takeSnapshot !== KeyValueStore.prototype.takeSnapshot) return null;
    return this.#snapshotParts(memory);
  }

  #snapshotParts(memory?: SnapshotFrameMemory): SnapshotParts {
    this.#assertWhole();
    const { table, leases, settings } = this.#data;
    const entries = table.view();
    const { nowMs } = leases;
    const state = { entries, leases: leases.view(), nowMs, revision: this.#revision };
    const main = withEnd(encodeKeyValueStore(state, memory), () => entries.close());
    if (!table.history.isOn) return { main, apart: null };
    const changes = table.history.view();
    const apart = withSettings(
      encodeSettings(settings, leases.etcdIds()),
      encodeHistory(changes, memory),
    );
    return { main, apart: withEnd(apart, () => changes.close()) };
  }

  /**
   * See {@linkcode HookedStateMachine.snapshotBytes}.
   *
   * @ignore
   */
  get snapshotBytes(): number {
    const { bytes, bounds } = this.history;
    return storeBytes(this.#data) + Math.min(bytes + HISTORY_GROWTH_BYTES, bounds.bytesMax);
  }

  /**
   * Lets go of keys and changes; see {@linkcode HookedStateMachine.dropState}. Settings and leases
   * stay, by which requests are judged, and all figures. The table itself is not touched: a
   * snapshot or a long answer that has begun keeps it until its end.
   *
   * @ignore
   */
  dropState(): void {
    this.#data = { ...this.#data, table: this.#data.table.outline() };
    this.#isDropped = true;
  }

  #assertWhole(): void {
    assert(!this.#isDropped, "the store is read while a snapshot replaces it");
  }

  /** Replaces the state; where it rejects, the state is as before. */
  async restoreSnapshot(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const { table, leases, settings, revision } = await restoreKeyValueStore(chunks);
    const { watchedFrom, beforeForget } = this.history;
    Object.assign(table.history, { watchedFrom, beforeForget });
    this.#data = { table, leases, settings };
    this.#revision = revision;
    this.#work = null;
    this.#isDropped = false;
    this.access.rulesChanged();
    this.quotaChanged();
  }
}

function* withSettings(
  settings: readonly Uint8Array[],
  history: Generator<Uint8Array, void>,
): Generator<Uint8Array, void> {
  yield* settings;
  yield* history;
}
