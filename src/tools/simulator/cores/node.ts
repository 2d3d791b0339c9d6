/**
 * A test node: one consensus core with an in-memory log, disk and timers that the test controls.
 *
 * The node performs effects in the order that effects.ts specifies. Nothing happens asynchronously:
 * the test calls a method to complete an fsync, fetch entries or fire a timer.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { Consensus } from "../../../core/consensus/consensus.ts";
import type {
  ChangeOutcome,
  Effects,
  ProposalRefusal,
  ReadOutcome,
  Role,
  RoundPromised,
  RoundStarted,
  SendBase,
  SendEntries,
  SendSnapshot,
  TransferOutcome,
} from "../../../core/consensus/effects.ts";
import type { Input, Timer } from "../../../core/consensus/input.ts";
import type { IndexedConfiguration } from "../../../core/consensus/membership.ts";
import type { InstallSnapshotRequest, Message } from "../../../core/consensus/messages.ts";
import { memberOf } from "../../../core/consensus/quorum.ts";
import {
  type Configuration,
  type Format,
  FORMAT_MIN,
  type Index,
  type InstanceId,
  type NodeId,
  type Term,
} from "../../../base/types.ts";
import {
  configurationOf,
  configurationsOf,
  type CoreEntry,
  type CoreSnapshot,
  entriesToAppend,
  sliceOf,
  termRunsOf,
} from "./log.ts";
import {
  type CoreStorage,
  durableEntry,
  emptyStorage,
  lastSnapshotIndex,
  logIsObsolete,
  persistChanges,
  type StoredChange,
} from "./storage.ts";

interface UnsyncedRecord {
  readonly sequence: number;
  readonly changes: readonly StoredChange[];
}

/** An InstallSnapshot request that carries the complete snapshot as a single chunk. */
export interface CoreSnapshotRequest extends InstallSnapshotRequest {
  readonly snapshot: CoreSnapshot;
}

export interface CoreObserver {
  sent(node: CoreNode, to: NodeId, message: Message): void;
  /** Called after an entry is appended to the log, before the entry is durable. */
  onAppended(node: CoreNode, index: Index): void;
  installed(node: CoreNode): void;
  /** A test node applies an entry as soon as the core allows it. */
  onApplied(node: CoreNode, index: Index): void;
  onReadEnded(node: CoreNode, outcome: ReadOutcome): void;
  /** Called after the core processes an input, before the resulting effects are performed. */
  onStepped(node: CoreNode, input: Input): void;
  /** Called after all effects are performed, when the log matches the core's state. */
  onEffectsPerformed(node: CoreNode): void;
}

export interface CoreNodeOptions {
  readonly id: NodeId;
  /** Id of the node's data directory. Default: "", for tests that never reuse a node id. */
  readonly instanceId?: InstanceId;
  /** In effect before the first log entry. */
  readonly configuration: Configuration;
  readonly storage?: Partial<CoreStorage>;
  /**
   * If true, the fsync for a batch of effects completes right after the batch's messages are sent.
   * Default: true.
   */
  readonly syncsAtOnce?: boolean;
  /**
   * If true, entries and snapshots are read and sent as soon as the core requests it. Otherwise
   * they wait for `stepFetch` or `stepSnapshotSend`. Default: true.
   */
  readonly fetchesAtOnce?: boolean;
  /** Default: unlimited. */
  readonly entriesPerMessageMax?: number;
  /**
   * How long the node promises not to vote after a message from the leader. Default: 0, which
   * disables lease reads.
   */
  readonly promiseMs?: number;
  /** A follower that is caught up responds to one in this many heartbeats. Default: 1. */
  readonly heartbeatsPerAnswer?: number;
  readonly observer?: CoreObserver;
  /** Default: true if `configuration` names this node as the witness. */
  readonly isWitness?: boolean;
  /** The newest data format that the node supports. Default: the format of `configuration`. */
  readonly formatMax?: Format;
  /** Default: the first format. */
  readonly formatFloor?: Format;
  /** True for a typed state machine, whose upgrade to format 14 needs equal states. */
  readonly awaitsEqualStates?: boolean;
}

/** The last kind of effect that a node performs before it crashes. */
export type CrashPoint = "hardState" | "logChanges";

export class CoreNode {
  readonly id: NodeId;
  instanceId: InstanceId;
  isWitness: boolean;
  /** If true, the node cannot restart. `storage` still shows the disk's last contents. */
  isDestroyed = false;
  storage: CoreStorage;
  syncsAtOnce: boolean;
  fetchesAtOnce: boolean;
  entriesPerMessageMax: number;
  /** True if the log has ever listed this node with its current data directory. */
  hasJoined = false;
  /** The role that the core reported most recently. */
  role: Role = "follower";
  /** All log entries, including those that are not durable yet. */
  log: CoreEntry[] = [];
  /**
   * The armed timers. The value increases each time a timer is armed, so a test can detect a reset.
   */
  readonly timers = new Map<Timer, number>();
  /** Pending requests for `stepFetch`. */
  fetches: SendEntries[] = [];
  /** Pending requests for `stepSnapshotSend`. */
  snapshotSends: SendSnapshot[] = [];
  /** Incoming snapshots for `stepSnapshotInstall`. */
  receptions: CoreSnapshot[] = [];
  /** Index of the last compacted entry. */
  baseIndex: Index = 0;
  refusals: ProposalRefusal[] = [];
  reads: ReadOutcome[] = [];
  changes: ChangeOutcome[] = [];
  transfers: TransferOutcome[] = [];
  /** The leadership confirmation rounds, from which a real driver calculates the lease. */
  roundsStarted: RoundStarted[] = [];
  roundPromised: RoundPromised | null = null;
  /** Sent messages, oldest first. Filled only if the node has no observer. */
  outgoing: { to: NodeId; message: Message }[] = [];
  appliedIndex: Index = 0;
  #initialConfiguration: Configuration;
  readonly #observer: CoreObserver | null;
  #core: Consensus | null;
  #unsyncedRecords: UnsyncedRecord[] = [];
  readonly #timing: { readonly promiseMs: number; readonly heartbeatsPerAnswer: number };
  readonly #formats: Required<
    Pick<CoreNodeOptions, "formatMax" | "formatFloor" | "awaitsEqualStates">
  >;
  #mayHavePromisedLease = false;
  #timerArmCount = 0;
  #steppedWhilePerforming = false;

  constructor(options: CoreNodeOptions) {
    this.id = options.id;
    this.instanceId = options.instanceId ?? "";
    this.isWitness = options.isWitness ?? options.configuration.witness === options.id;
    this.storage = { ...emptyStorage(), ...options.storage };
    this.syncsAtOnce = options.syncsAtOnce ?? true;
    this.fetchesAtOnce = options.fetchesAtOnce ?? true;
    this.entriesPerMessageMax = options.entriesPerMessageMax ?? Infinity;
    this.#initialConfiguration = options.configuration;
    this.#observer = options.observer ?? null;
    const { promiseMs = 0, heartbeatsPerAnswer = 1 } = options;
    this.#timing = { promiseMs, heartbeatsPerAnswer };
    const { formatMax = options.configuration.format, formatFloor = FORMAT_MIN } = options;
    this.#formats = {
      formatMax,
      formatFloor,
      awaitsEqualStates: options.awaitsEqualStates ?? false,
    };
    this.#core = this.#startCore();
    this.flushEffects();
  }

  /** Throws if the node is down. */
  get core(): Consensus {
    assert(this.#core !== null, () => `node ${this.id} is not running`);
    return this.#core;
  }

  get isUp(): boolean {
    return this.#core !== null;
  }

  /** Number of effect batches whose log changes are waiting for an fsync. */
  get unsyncedBatchCount(): number {
    return this.#unsyncedRecords.length;
  }

  /** A crash can preserve any prefix of these log changes. */
  get unsyncedChangeCount(): number {
    return this.#unsyncedRecords.reduce((sum, record) => sum + record.changes.length, 0);
  }

  get logTerms(): Term[] {
    return this.log.map((entry) => entry.term);
  }

  /** Passes an input to the core and performs the resulting effects. */
  run(input: Input): void {
    this.step(input);
    this.flushEffects();
  }

  /** Passes an input to the core. The effects accumulate until {@linkcode flushEffects} is called. */
  step(input: Input): void {
    if (input.type === "timer") this.timers.delete(input.timer);
    this.core.step(input);
    this.#steppedWhilePerforming = true;
    this.#observer?.onStepped(this, input);
  }

  receive(from: NodeId, message: Message): void {
    this.run({ type: "message", from, message });
  }

  /** Fires a timer, even if it is not armed. */
  fire(timer: Timer): void {
    this.run({ type: "timer", timer });
  }

  /** Performs the core's pending effects, and repeats until they cause no further effects. */
  flushEffects(): void {
    do {
      this.#steppedWhilePerforming = false;
      this.#performEffects(this.core.takeEffects());
    } while (this.#steppedWhilePerforming);
    this.#observer?.onEffectsPerformed(this);
  }

  /** Like `sync`, but does not perform the resulting effects. */
  stepSync(count = this.#unsyncedRecords.length): void {
    const records = this.#unsyncedRecords.splice(0, count);
    for (const record of records) persistChanges(this.storage, record.changes);
    // `hasJoined` must stay true even if the entry that added the node is later truncated.
    if (this.#unsyncedRecords.length === 0) this.storage.hasJoined ||= this.hasJoined;
    const last = records[records.length - 1];
    if (last !== undefined) this.step({ type: "durable", sequence: last.sequence });
  }

  /** Completes the oldest `count` pending fsyncs. */
  sync(count = this.#unsyncedRecords.length): void {
    this.stepSync(count);
    this.flushEffects();
  }

  /** Executes the oldest pending request to send entries. */
  stepFetch(isUnreachable = false): void {
    const send = this.fetches.shift();
    assert(send !== undefined, () => `node ${this.id} has nothing to fetch`);
    this.#fetchAndSendEntries(send, isUnreachable);
  }

  /**
   * Executes the oldest pending request to send a snapshot, without a retry before the next
   * heartbeat.
   */
  stepSnapshotSend(isUnreachable = false): void {
    const send = this.snapshotSends.shift();
    assert(send !== undefined, () => `node ${this.id} has no snapshot to send`);
    const { to, term, session } = send;
    const { snapshot } = this.storage;
    assert(snapshot !== null, () => `node ${this.id} has compacted entries without a snapshot`);
    if (!isUnreachable && this.core.isLeader && this.core.term === term) {
      this.#sendSnapshot(send, snapshot);
    }
    this.step({ type: "snapshotEnded", peer: to, term, session });
  }

  /** Stores and restores the oldest incoming snapshot. */
  stepSnapshotInstall(): void {
    const snapshot = this.receptions.shift();
    assert(snapshot !== undefined, () => `node ${this.id} is not receiving a snapshot`);
    const stored = this.storage.snapshot;
    if (stored === null || stored.lastIncludedIndex < snapshot.lastIncludedIndex) {
      this.storage.snapshot = snapshot;
    }
    this.step({ type: "snapshotReceived", snapshot, source: snapshot });
    this.step({ type: "snapshotRestored", index: snapshot.lastIncludedIndex });
  }

  takeSnapshot(): void {
    const index = this.appliedIndex;
    assert(
      index > lastSnapshotIndex(this.storage),
      () => `a snapshot already covers index ${index}`,
    );
    const entries = this.log.slice(0, index);
    const configuration = this.#configurationHistory(entries).pop()!;
    this.storage.snapshot = {
      snapshotId: `${this.id}/${index}`,
      lastIncludedIndex: index,
      lastIncludedTerm: entries[index - 1]!.term,
      configurationIndex: configuration.index,
      configuration: configuration.configuration,
      entries,
    };
  }

  /** The snapshot must cover the entries up to `index`. */
  stepCompaction(index: Index): void {
    const covered = lastSnapshotIndex(this.storage);
    assert(
      index <= covered,
      () => `entries up to ${index} are compacted, but the snapshot ends at ${covered}`,
    );
    this.baseIndex = Math.max(this.baseIndex, index);
    this.storage.baseIndex = this.baseIndex;
    this.step({ type: "compacted", index });
  }

  /** Returns the entry at `index` that would survive a crash. */
  durableEntry(index: Index): CoreEntry | undefined {
    return durableEntry(this.storage, index);
  }

  takeOutgoing(): { to: NodeId; message: Message }[] {
    return this.outgoing.splice(0);
  }

  /**
   * Only the oldest `changesKept` unsynced log changes survive. If `point` is set, the node first
   * performs its pending effects up to and including that point.
   */
  crash(options: { readonly changesKept?: number; readonly point?: CrashPoint } = {}): void {
    if (options.point !== undefined) {
      const effects = this.core.takeEffects();
      this.#saveHardState(effects);
      if (options.point === "logChanges") this.#applyLogChanges(effects);
    }
    const changes = this.#unsyncedRecords.flatMap((record) => record.changes);
    persistChanges(this.storage, changes.slice(0, options.changesKept ?? 0));
    this.#core = null;
    this.#unsyncedRecords = [];
    this.timers.clear();
    this.fetches = [];
    this.snapshotSends = [];
    this.receptions = [];
    this.log = [...this.storage.entries];
  }

  restart(): void {
    assert(this.#core === null, () => `node ${this.id} is already running`);
    assert(!this.isDestroyed, () => `node ${this.id} has lost its disk`);
    this.#mayHavePromisedLease = this.#timing.promiseMs > 0;
    this.#core = this.#startCore();
    this.flushEffects();
  }

  /** Starts the node with an empty data directory. */
  startEmpty(instanceId: InstanceId): void {
    assert(this.#core === null, () => `node ${this.id} is already running`);
    this.instanceId = instanceId;
    this.isDestroyed = false;
    this.storage = emptyStorage();
    this.#initialConfiguration = configurationOf([]);
    this.#mayHavePromisedLease = false;
    this.#core = this.#startCore();
    this.flushEffects();
  }

  #startCore(): Consensus {
    const { storage } = this;
    if (logIsObsolete(storage)) {
      persistChanges(storage, [{ type: "install", snapshot: storage.snapshot! }]);
    }
    // A witness may start its log at the base (a snapshot without data) that it has stored.
    if (this.isWitness) storage.baseIndex = lastSnapshotIndex(storage);
    const { currentTerm, votedFor, entries, baseIndex } = storage;
    this.hasJoined = storage.hasJoined || this.#isMemberIn(entries);
    this.log = [...entries];
    this.baseIndex = baseIndex;
    this.appliedIndex = lastSnapshotIndex(storage);
    const configurations = this.#configurationHistory(entries);
    while (configurations.length > 1 && configurations[1]!.index <= baseIndex) {
      configurations.shift();
    }
    return new Consensus({
      confirmsByRequest: true,
      checksVoterStorage: true,
      keepsTwoCopies: true,
      nodeId: this.id,
      instanceId: this.instanceId,
      isWitness: this.isWitness,
      ...this.#formats,
      hasJoined: storage.hasJoined,
      currentTerm,
      votedFor,
      baseIndex,
      baseTerm: entries[baseIndex - 1]?.term ?? 0,
      lastIndex: entries.length,
      termRuns: termRunsOf(entries.slice(baseIndex), baseIndex + 1),
      configurations,
      commitIndex: this.appliedIndex,
      mayHavePromised: this.#mayHavePromisedLease,
      ...this.#timing,
    });
  }

  #isMemberIn(entries: readonly CoreEntry[]): boolean {
    return this.#configurationHistory(entries).some(({ configuration }) =>
      memberOf(configuration, this.id)?.instanceId === this.instanceId
    );
  }

  #configurationHistory(entries: readonly CoreEntry[]): IndexedConfiguration[] {
    return [{ index: 0, configuration: this.#initialConfiguration }, ...configurationsOf(entries)];
  }

  #performEffects(effects: Effects): void {
    // Freeze the lists to detect a core that modifies a batch after the driver has taken it.
    for (const list of Object.values(effects)) if (Array.isArray(list)) Object.freeze(list);
    this.#saveHardState(effects);
    const changed = this.#applyLogChanges(effects);
    if (effects.roundStarted !== null) this.roundsStarted.push(effects.roundStarted);
    for (const send of effects.messagesNow) {
      if (send.type === "message") this.#send(send.to, send.message);
      else if (send.type === "entries") this.fetches.push(send);
      else if (send.type === "base") this.#sendBase(send);
      else this.snapshotSends.push(send);
    }
    for (const { request } of effects.snapshotChunks) {
      this.receptions.push((request as CoreSnapshotRequest).snapshot);
    }
    if (this.fetchesAtOnce) {
      while (this.fetches.length > 0) this.stepFetch();
      while (this.snapshotSends.length > 0) this.stepSnapshotSend();
    }
    if (changed && this.syncsAtOnce) this.stepSync();
    if (effects.appliableIndex !== null) this.#apply(effects.appliableIndex);
    for (const outcome of effects.reads) {
      this.reads.push(outcome);
      this.#observer?.onReadEnded(this, outcome);
    }
    this.refusals.push(...effects.refusals);
    this.changes.push(...effects.changes);
    this.transfers.push(...effects.transfers);
    if (effects.roundPromised !== null) this.roundPromised = effects.roundPromised;
    for (const { timer, armed } of effects.timers) {
      if (armed) this.timers.set(timer, this.#timerArmCount += 1);
      else this.timers.delete(timer);
    }
    if (effects.softState !== null) this.role = effects.softState.role;
  }

  #saveHardState(effects: Effects): void {
    if (effects.hardState === null) return;
    const { currentTerm, votedFor } = effects.hardState;
    assert(currentTerm >= this.storage.currentTerm, () => `durable term falls to ${currentTerm}`);
    this.storage.currentTerm = currentTerm;
    this.storage.votedFor = votedFor;
  }

  #applyLogChanges(effects: Effects): boolean {
    const changes: StoredChange[] = [];
    for (const change of effects.logChanges) {
      if (change.type === "truncateSuffix") {
        assert(change.lastIndexKept < this.log.length, () =>
          "there is no entry to truncate " +
          `after index ${change.lastIndexKept}`);
        this.log.length = change.lastIndexKept;
        changes.push({ type: "truncate", lastIndexKept: change.lastIndexKept });
        continue;
      }
      if (change.type === "installSnapshot") {
        const snapshot = change.source as CoreSnapshot;
        this.log = [...snapshot.entries];
        this.baseIndex = snapshot.lastIncludedIndex;
        this.appliedIndex = snapshot.lastIncludedIndex;
        changes.push({ type: "install", snapshot });
        this.#observer?.installed(this);
        continue;
      }
      for (const entry of entriesToAppend(change.append)) {
        this.log.push(entry);
        changes.push({ type: "append", entry });
        this.#observer?.onAppended(this, this.log.length);
      }
      assert(this.log.length === change.append.lastIndex, () =>
        "the log ends at " +
        `${this.log.length}, not at the last appended index`);
    }
    this.hasJoined ||= changes.length > 0 && this.#isMemberIn(this.log);
    if (changes.length > 0) this.#unsyncedRecords.push({ sequence: effects.sequence, changes });
    return changes.length > 0;
  }

  /**
   * Sends nothing if the term has changed, because a newer leader's entries must not be sent with
   * the old term.
   */
  #fetchAndSendEntries(send: SendEntries, isUnreachable: boolean): void {
    const { message, to } = send;
    const { term, prevLogIndex } = message;
    const isCompacted = prevLogIndex < this.baseIndex;
    if (isUnreachable || isCompacted || !this.core.isLeader || this.core.term !== term) {
      this.step({ type: "sent", peer: to, term, lastIndex: prevLogIndex, bytes: 0 });
      return;
    }
    const lastIndex = Math.min(send.lastIndex, prevLogIndex + this.entriesPerMessageMax);
    const entries = this.log.slice(prevLogIndex, lastIndex);
    this.#send(to, { ...message, entries: sliceOf(prevLogIndex + 1, entries) });
    this.step({ type: "sent", peer: to, term, lastIndex, bytes: entries.length });
  }

  /** The covered entries are attached only so that tests can inspect them. */
  #sendBase(send: SendBase): void {
    const { base } = send;
    const snapshotId = `base ${base.lastIncludedIndex}@${base.lastIncludedTerm}`;
    const entries = this.log.slice(0, base.lastIncludedIndex);
    this.#sendSnapshot(send, { ...base, snapshotId, entries, isBase: true });
  }

  #sendSnapshot({ to, term, session }: SendSnapshot, snapshot: CoreSnapshot): void {
    const request: CoreSnapshotRequest = {
      type: "installSnapshotRequest",
      term,
      session,
      snapshotId: snapshot.snapshotId,
      lastIncludedIndex: snapshot.lastIncludedIndex,
      lastIncludedTerm: snapshot.lastIncludedTerm,
      totalBytes: 0,
      offset: 0,
      dataChecksum: 0,
      data: new Uint8Array(0),
      snapshot,
    };
    this.#send(to, request);
  }

  #send(to: NodeId, message: Message): void {
    if (this.#observer === null) this.outgoing.push({ to, message });
    else this.#observer.sent(this, to, message);
  }

  #apply(appliableIndex: Index): void {
    assert(appliableIndex > this.appliedIndex, () =>
      `appliableIndex ${appliableIndex} is not ` +
      "above appliedIndex");
    while (this.appliedIndex < appliableIndex) {
      this.appliedIndex += 1;
      this.#observer?.onApplied(this, this.appliedIndex);
    }
  }
}
