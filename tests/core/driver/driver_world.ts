/**
 * A driver with a real consensus core. The test controls its disk, peers and clock. Saves, appends,
 * syncs and sent messages are recorded in order.
 *
 * @module
 */
import assert from "node:assert/strict";
import { Consensus } from "../../../src/core/consensus/consensus.ts";
import type { Input, Timer } from "../../../src/core/consensus/input.ts";
import type { Message } from "../../../src/core/consensus/messages.ts";
import { NOTHING_APPLIED } from "../../../src/core/driver/apply/apply_loop.ts";
import { DriverLoop } from "../../../src/core/driver/driver_loop.ts";
import type { DriverView, Inbox } from "../../../src/core/driver/inbox.ts";
import { type Query, READ_POINT } from "../../../src/core/driver/requests/reads.ts";
import type { RaftError } from "../../../src/base/errors.ts";
import { APPEND_BYTES_MAX } from "../../../src/base/limits.ts";
import { LimitReports } from "../../../src/core/driver/limit_reports.ts";
import { silentLogger } from "../../../src/base/logger.ts";
import type { Clock } from "../../../src/base/runtime/runtime.ts";
import { CommandGate } from "../../../src/core/state_machine/exactly_once/command_gate.ts";
import type {
  HardState,
  HardStateStore,
} from "../../../src/core/storage/directory/hard_state_store.ts";
import type { Log, RecordBatch } from "../../../src/core/storage/log/log.ts";
import { MemoryLog } from "../../../src/core/storage/log/memory_log.ts";
import { encodeEntry } from "../../../src/core/storage/log/record.ts";
import type { SnapshotStore } from "../../../src/core/storage/snapshots/snapshot_store.ts";
import type { Transport } from "../../../src/core/transport/transport.ts";
import { type Configuration, EntryKind, type Index } from "../../../src/base/types.ts";
import type { ProposalOutcome } from "../../../src/wire/messages/client_messages.ts";
import { encodeConfiguration } from "../../../src/wire/messages/storage_codec.ts";
import { CounterMachine } from "../state_machine/counter_machine.ts";
import { ManualClock } from "../../kit/manual_clock.ts";
import { configurationWith } from "../../kit/configurations.ts";
import { drainMicrotasks } from "../../kit/microtask_drain.ts";

export const ELECTION_TIMEOUT_MS = 1_000;

/** A clock that runs deferred callbacks and timers only when the test requests it. */
export class DriverClock extends ManualClock {
  override atMs = 1_000;
  #deferred: (() => void)[] = [];

  override defer = (callback: () => void): void => {
    this.#deferred.push(callback);
  };

  /** Runs deferred callbacks and microtasks until none are left. Time does not advance. */
  async runUntilIdle(): Promise<void> {
    do {
      const deferred = this.#deferred;
      this.#deferred = [];
      for (const callback of deferred) callback();
      await drainMicrotasks();
    } while (this.#deferred.length > 0);
  }

  /** Advances time and fires the timers that become due. */
  async pass(durationMs: number): Promise<void> {
    const endMs = this.atMs + durationMs;
    for (const callback of this.dueUntil(endMs)) {
      callback();
      await this.runUntilIdle();
    }
    this.atMs = endMs;
  }
}

/** A hard state store whose saves stay pending until the test completes them. */
class ManualHardState implements HardStateStore {
  state: HardState;
  #saving: {
    readonly state: HardState;
    readonly resolve: () => void;
    readonly reject: (error: Error) => void;
  } | null = null;
  readonly #write: (event: string) => void;

  constructor(state: HardState, write: (event: string) => void) {
    this.state = state;
    this.#write = write;
  }

  save(state: HardState): Promise<void> {
    assert.equal(this.#saving, null, "two saves at once");
    this.#write(`save term ${state.currentTerm} vote ${state.votedFor}`);
    return new Promise((resolve, reject) => this.#saving = { state, resolve, reject });
  }

  get isSaving(): boolean {
    return this.#saving !== null;
  }

  complete(error?: Error): void {
    const saving = this.#saving;
    assert.ok(saving !== null, "no save is pending");
    this.#saving = null;
    if (error !== undefined) return saving.reject(error);
    this.state = saving.state;
    saving.resolve();
  }

  close = () => Promise.resolve();
}

export type RequestResult = { readonly outcome: ProposalOutcome } | { readonly error: RaftError };

export interface DriverWorldOptions {
  /** The number of voters. The node under test has id 1. */
  readonly voters: number;
  /** If set, the log also contains entries 2 to 4 with this term. */
  readonly oldTerm?: number;
  readonly hardState?: HardState;
  /** The duration of the node's lease promise. Lease reads are disabled if omitted. */
  readonly promiseMs?: number;
}

/** A fake driver for testing one component. It records calls, and the test sets its state. */
export class FakeDriver implements Inbox, DriverView {
  readonly inputs: Input[] = [];
  readonly failures: Error[] = [];
  wakeCount = 0;
  isLeader = true;
  term = 1;
  commitIndex = 0;
  compactableIndex = Infinity;
  appliedIndex = 0;
  appliedTerm = 0;
  isRestoring = false;
  stateAgeMs = 0;
  logTimeMs = 1;
  readonly spaceProbe = { cause: null, failure: null, start: (): void => {} };
  recheckSnapshot = (): void => {};

  get readableIndex(): Index {
    return this.isRestoring ? -1 : this.appliedIndex;
  }

  push(input: Input): void {
    this.inputs.push(input);
  }

  fail(error: unknown): void {
    this.failures.push(error as Error);
  }

  wake(): void {
    this.wakeCount += 1;
  }
}

/** Node 1 of a cluster. The test acts as the other nodes. */
export class DriverWorld {
  /** The number of sent messages that were not yet flushed at the last log sync. */
  unflushedAtSync = 0;
  #unflushed = 0;
  /** Storage calls and sent messages, in order. */
  readonly events: string[] = [];
  readonly failures: Error[] = [];
  /** The result of each proposal, by request id. */
  readonly results = new Map<number, RequestResult>();
  readonly queryResults = new Map<number, "answered" | RaftError>();
  readonly clock = new DriverClock();
  readonly log: MemoryLog;
  readonly hardState: ManualHardState;
  readonly machine = new CounterMachine();
  readonly consensus: Consensus;
  readonly driver: DriverLoop;
  /** If set, appends throw this error. */
  appendFault: Error | null = null;
  /** Supplies the chunks of any snapshot that the driver restores. */
  snapshotState: () => AsyncIterable<Uint8Array> = () => assert.fail("no snapshot was expected");
  /** Called when the log is read. */
  onRead: () => void = () => {};
  #nextProposal = 0;
  #nextQuery = 0;

  constructor(options: DriverWorldOptions) {
    const { voters, oldTerm } = options;
    this.log = logWith(this.clock, { configuration: configurationOf(voters), oldTerm });
    const write = (event: string) => void this.events.push(event);
    const state = options.hardState ?? { currentTerm: oldTerm ?? 1, votedFor: 0 };
    this.hardState = new ManualHardState(state, write);
    const { recovery } = this.log;
    this.consensus = new Consensus({
      nodeId: 1,
      ...state,
      baseIndex: 0,
      baseTerm: 0,
      lastIndex: this.log.lastIndex,
      commitIndex: 0,
      promiseMs: options.promiseMs ?? 0,
      mayHavePromised: false,
      termRuns: recovery.termRuns,
      configurations: [{ index: 1, configuration: configurationOf(voters) }],
    });
    this.driver = new DriverLoop({
      appendBytesMax: APPEND_BYTES_MAX,
      heartbeatMs: 100,
      electionTimeoutMs: ELECTION_TIMEOUT_MS,
      clock: this.clock,
      random: { uint32: () => 0, fill: (target) => target },
      consensus: this.consensus,
      directory: {
        path: "data",
        get files(): never {
          return assert.fail("no test file was expected");
        },
      },
      log: this.#recordingLog(),
      hardState: this.hardState,
      gate: new CommandGate(this.machine),
      transport: this.#recordingTransport(),
      logger: silentLogger,
      limitReports: new LimitReports(this.clock, silentLogger),
      lastTimestampMs: recovery.lastTimestampMs,
      appliedPosition: NOTHING_APPLIED,
      deviatesSince: 0,
      snapshots: this.#snapshots(),
      clusterId: "c".repeat(32),
      node: {
        roleChanged: () => {},
        membersChanged: () => {},
        applied: () => {},
        saveFormat: () => Promise.resolve(),
        diverged: () => {},
        failed: (error) => this.failures.push(error),
      },
    });
  }

  /** Returns and clears the recorded events. */
  takeEvents(): string[] {
    return this.events.splice(0);
  }

  /** Starts the driver and discards the events of its first turn. */
  async start(): Promise<this> {
    this.driver.start();
    await this.clock.runUntilIdle();
    this.takeEvents();
    return this;
  }

  async receive(from: number, message: Message): Promise<void> {
    this.driver.push({ type: "message", from, message });
    await this.clock.runUntilIdle();
  }

  async expire(timer: Timer): Promise<void> {
    this.driver.push({ type: "timer", timer });
    await this.clock.runUntilIdle();
  }

  /** Completes the pending hard state save, or fails it with `error`. */
  async saved(error?: Error): Promise<void> {
    this.hardState.complete(error);
    await this.clock.runUntilIdle();
  }

  async synced(): Promise<void> {
    this.log.completeSyncs();
    await this.clock.runUntilIdle();
  }

  /** Proposes a counter increment and returns the request id. */
  propose(): number {
    const correlationId = this.#nextProposal;
    this.#nextProposal += 1;
    const commandId = new Uint8Array(16);
    commandId[7] = 1;
    commandId[15] = correlationId;
    const end = (id: number, result: RequestResult) => {
      assert.ok(!this.results.has(id), `proposal ${id} was answered twice`);
      this.results.set(id, result);
    };
    this.driver.propose({
      commandId,
      command: Uint8Array.of(1),
      correlationId,
      sink: {
        proposalApplied: (id, outcome) =>
          end(id, { outcome: { ...outcome, result: outcome.result.slice() } }),
        proposalFailed: (id, error) => end(id, { error }),
      },
    });
    return correlationId;
  }

  /** Submits a query and returns the request id. */
  query(consistency: "linearizable" | "lease" | "stale" = "linearizable"): number {
    const correlationId = this.#nextQuery;
    this.#nextQuery += 1;
    const end = (id: number, result: "answered" | RaftError) => {
      assert.ok(!this.queryResults.has(id), `query ${id} was answered twice`);
      this.queryResults.set(id, result);
    };
    const query: Query = {
      query: READ_POINT,
      correlationId,
      arrivedAtMs: this.clock.atMs,
      sink: {
        queryAnswered: (id) => end(id, "answered"),
        queryFailed: (id, error) => end(id, error),
      },
    };
    this.driver.query(query, { consistency, maxAgeMs: 0 });
    return correlationId;
  }

  errorOf(proposal: number): RaftError {
    const result = this.results.get(proposal);
    assert.ok(result !== undefined, `proposal ${proposal} was not answered`);
    assert.ok("error" in result, `proposal ${proposal} was applied`);
    return result.error;
  }

  /** A read-only store is enough, because the tests write too few entries to trigger a snapshot. */
  #snapshots(): SnapshotStore {
    const store = { latest: null, state: () => this.snapshotState(), freeBytes: async () => null };
    return store as unknown as SnapshotStore;
  }

  #recordingLog(): Log {
    const { log, events } = this;
    return new Proxy(log, {
      get: (target, name) => {
        const value = Reflect.get(target, name, target);
        if (typeof value !== "function") return value;
        return (...parameters: unknown[]) => {
          if (name === "append") {
            const { firstIndex, lastIndex } = parameters[0] as RecordBatch;
            events.push(`append ${firstIndex} to ${lastIndex}`);
            const fault = this.appendFault;
            if (fault !== null) throw fault;
          } else if (name === "truncateSuffix") {
            events.push(`truncate after ${parameters[0]}`);
          } else if (name === "sync") {
            this.unflushedAtSync = this.#unflushed;
            events.push("sync");
          } else if (name === "read") {
            this.onRead();
          }
          return value.apply(target, parameters);
        };
      },
    });
  }

  #recordingTransport(): Transport {
    return {
      setPeers: () => {},
      send: (to, message) => {
        this.#unflushed += 1;
        const kind = "preVote" in message && message.preVote ? "preVote " : "";
        this.events.push(`send ${kind}${message.type} of term ${message.term} to ${to}`);
      },
      flush: () => {
        this.#unflushed = 0;
      },
      isConnected: () => true,
      peerReply: () => null,
      close: () => {},
    };
  }
}

function configurationOf(count: number): Configuration {
  const voters = Array.from({ length: count }, (_, i) => ({
    id: i + 1,
    address: `node-${i + 1}:7238`,
    instanceId: "0123456789abcdef0123456789abcdef",
  }));
  return configurationWith(voters);
}

/** Returns a durable log with a configuration entry, and three no-ops if `oldTerm` is set. */
function logWith(
  clock: Clock,
  content: { readonly configuration: Configuration; readonly oldTerm: number | undefined },
): MemoryLog {
  const options = { clock, holdsSyncs: true };
  const log = new MemoryLog(options);
  const payload = encodeConfiguration(content.configuration);
  const { configuration, noop } = EntryKind;
  log.append(encodeEntry(configuration, payload, { firstIndex: 1, term: 1, timestampMs: 1 }));
  for (let index = 2; content.oldTerm !== undefined && index <= 4; index += 1) {
    const header = { firstIndex: index, term: content.oldTerm, timestampMs: index };
    log.append(encodeEntry(noop, new Uint8Array(0), header));
  }
  log.sync(() => {});
  log.completeSyncs();
  return log.crash();
}
