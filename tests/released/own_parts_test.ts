/** Compatibility with the first release. See node_and_client_test.ts. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";
import {
  type ApplyContext,
  type ByteStream,
  type Clock,
  type CommandsAhead,
  type DataDirectory,
  detectRuntime,
  type EntryHeader,
  type File,
  type FileSystem,
  type HardState,
  type HardStateStore,
  KeyValueClient,
  KeyValueStore,
  type Log,
  type LogRecovery,
  type LogTimeMs,
  MemoryLog,
  type Network,
  type QueryContext,
  RaftClient,
  type Random,
  type RecordBatch,
  recordEnd,
  recordHeader,
  recordPayload,
  type Runtime,
  SegmentedLog,
  startNode,
  type StateMachine,
  StorageError,
  type TlsOptions,
  type VerifiedRecords,
  verifyRecords,
} from "raft";
import { logContract, type LogWorld, readRange, syncLog } from "raft/testing/log_contract";
import {
  type ContractTest,
  runtimeContract,
  type RuntimeContractOptions,
  type RuntimeHarness,
} from "raft/testing/runtime_contract";
import { stateMachineContract } from "raft/testing/state_machine_contract";
import { Journal } from "./journal.ts";

/** Forwards every method, including the optional ones, to another state machine. */
class Watched implements StateMachine {
  applied = 0;
  readonly #inner: StateMachine;

  constructor(inner: StateMachine) {
    this.#inner = inner;
  }

  apply(command: Uint8Array, context: ApplyContext): Uint8Array {
    return this.applyAt(command, 0, command.length, context);
  }

  applyAt(bytes: Uint8Array, start: number, end: number, context: ApplyContext): Uint8Array {
    assert.ok(context.index > 0 && context.term > 0 && context.logTimeMs >= 0);
    this.applied++;
    const command = () => bytes.subarray(start, end);
    return this.#inner.applyAt?.(bytes, start, end, context) ??
      this.#inner.apply(command(), context);
  }

  prepare(ahead: CommandsAhead): void {
    assert.ok(ahead.count <= ahead.starts.length && ahead.count <= ahead.ends.length);
    this.#inner.prepare?.(ahead);
  }

  refusal(command: Uint8Array): string | null {
    return this.#inner.refusal?.(command) ?? null;
  }

  nextDeadlineMs(): LogTimeMs | null {
    return this.#inner.nextDeadlineMs?.() ?? null;
  }

  tick(context: ApplyContext): void {
    this.#inner.tick?.(context);
  }

  query(query: Uint8Array, context: QueryContext): Uint8Array {
    return this.#inner.query(query, context);
  }

  stateHash(): { version: number; value: number } {
    return this.#inner.stateHash?.() ?? { version: 0, value: 0 };
  }

  takeSnapshot(): Iterator<Uint8Array, void> {
    return this.#inner.takeSnapshot();
  }

  restoreSnapshot(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    return this.#inner.restoreSnapshot(chunks);
  }
}

/** Forwards the required methods to another log, and verifies appended records. */
class WatchedLog implements Log {
  readonly recovery: LogRecovery;
  readonly #inner: Log;

  constructor(inner: Log) {
    this.#inner = inner;
    this.recovery = inner.recovery;
  }

  get firstIndex(): number {
    return this.#inner.firstIndex;
  }

  get lastIndex(): number {
    return this.#inner.lastIndex;
  }

  append(batch: RecordBatch): void {
    const { bytes, firstIndex, lastIndex } = batch;
    const verified: VerifiedRecords = verifyRecords(bytes, firstIndex);
    assert.deepEqual([verified.firstIndex, verified.lastIndex], [firstIndex, lastIndex]);
    assert.ok(verified.termRuns.length > 0 && verified.configurationOffsets.length >= 0);
    for (const [i, offset] of verified.offsets.entries()) {
      const header: EntryHeader = recordHeader(bytes, offset);
      assert.ok(header.index === firstIndex + i && header.term > 0 && header.timestampMs >= 0);
      assert.ok(recordPayload(bytes, offset).length < recordEnd(bytes, offset) - offset);
    }
    this.#inner.append(batch);
  }

  sync(done: (error: Error | null) => void): void {
    this.#inner.sync(done);
  }

  truncateSuffix(lastIndexKept: number): Promise<void> {
    return this.#inner.truncateSuffix(lastIndexKept);
  }

  truncatePrefix(firstIndexKept: number): Promise<void> {
    return this.#inner.truncatePrefix(firstIndexKept);
  }

  read(range: { firstIndex: number; lastIndex: number; bytesMax: number }): Promise<RecordBatch> {
    return this.#inner.read(range);
  }

  close(): Promise<void> {
    return this.#inner.close();
  }
}

class MemoryHardState implements HardStateStore {
  state: HardState = { currentTerm: 0, votedFor: 0 };

  save(state: HardState): Promise<void> {
    this.state = state;
    return Promise.resolve();
  }

  close(): Promise<void> {
    return Promise.resolve();
  }
}

/** Wraps each part of a runtime, and counts the opened files and connections. */
function countingRuntime(inner: Runtime): { runtime: Runtime; opened: () => number } {
  let count = 0;
  const clock: Clock = {
    nowMs: () => inner.clock.nowMs(),
    wallMs: () => inner.clock.wallMs(),
    setTimer: (callback, delayMs) => inner.clock.setTimer(callback, delayMs),
    clearTimer: (timer) => inner.clock.clearTimer(timer),
    defer: (callback) => inner.clock.defer(callback),
  };
  const random: Random = {
    uint32: () => inner.random.uint32(),
    fill: (target) => inner.random.fill(target),
  };
  const noted = <Opened extends File | ByteStream>(opened: Opened): Opened => {
    count++;
    return opened;
  };
  const files: FileSystem = {
    open: async (path, mode) => noted(await inner.files.open(path, mode)),
    readDirectory: (path) => inner.files.readDirectory(path),
    makeDirectory: (path) => inner.files.makeDirectory(path),
    rename: (from, to) => inner.files.rename(from, to),
    remove: (path) => inner.files.remove(path),
    size: (path) => inner.files.size(path),
    freeBytes: (path) => inner.files.freeBytes(path),
    syncDirectory: (path) => inner.files.syncDirectory(path),
    lock: (path) => inner.files.lock(path),
    lockHolder: (path) => inner.files.lockHolder(path),
  };
  const network: Network = {
    listen: (options) => inner.network.listen(options),
    connect: async (options) => noted(await inner.network.connect(options)),
  };
  const { name, version } = inner;
  return { runtime: { name, version, network, files, clock, random }, opened: () => count };
}

const bytes = (content: string): Uint8Array => new TextEncoder().encode(content);

stateMachineContract({
  name: "a program of the first release: a machine that is watched",
  createMachine: () => new Watched(new Journal()),
  createCommand: (prng) => bytes(`line ${prng.range(0, 99)}`),
  queries: [new Uint8Array(0)],
});

/** An in-memory log that survives a simulated restart. */
async function createLogWorld(): Promise<LogWorld> {
  const { clock } = await detectRuntime();
  let log = new MemoryLog({ clock });
  const reopen = (): Promise<Log> => {
    log = log.crash();
    return Promise.resolve(new WatchedLog(log));
  };
  return {
    open: reopen,
    restart: reopen,
    failNextSync: () => log.failNextSync(new StorageError("Broken by a test")),
    run: (body) => body(),
    dispose: () => Promise.resolve(),
  };
}

logContract({
  name: "a program of the first release: a log that is watched",
  createWorld: createLogWorld,
});

/** Only checks that the types compile. tests/base/runtime runs the contract. */
const harnessOf = (runtime: Runtime): RuntimeHarness => ({
  runtime,
  host: "127.0.0.1",
  directory: "data",
  run: (body) => body(),
  dispose: () => Promise.resolve(),
});
const runtimeSuite: (options: RuntimeContractOptions) => void = runtimeContract;
const ownTest: ContractTest = { name: "has a name", body: () => Promise.resolve() };

/** Runs `body` with a directory that is removed afterwards. */
async function withFolder(body: (folder: string) => Promise<void>): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), "raft-released-"));
  try {
    await body(folder);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

describe("custom components written for the first release", () => {
  it("can run a node", { timeout: 60_000 }, () =>
    withFolder(async (dataPath) => {
      const { runtime, opened } = countingRuntime(await detectRuntime());
      const stateMachine = new Watched(new KeyValueStore());
      const openLog = async (directory: DataDirectory): Promise<Log> => {
        assert.equal(directory.path, dataPath);
        const log: SegmentedLog = await directory.openLog({ segmentBytes: 1024 * 1024 });
        return new WatchedLog(log);
      };
      const node = await startNode(runtime, {
        nodeId: 1,
        dataPath,
        listen: { host: "127.0.0.1", port: 0 },
        formation: { kind: "bootstrap" },
        stateMachine,
        openLog,
      });
      await node.ready("leader");
      const client = new RaftClient(runtime, { endpoints: [node.address], timeoutMs: 30_000 });
      const store = new KeyValueClient(client);
      await store.put("color", "red");
      assert.equal(new TextDecoder().decode((await store.get("color")).value), "red");
      assert.ok(stateMachine.applied > 0 && opened() > 1);
      client.close();
      await node.stop();
    }));

  it("use the same interfaces as the built-in components", () =>
    withFolder(async (path) => {
      const runtime = await detectRuntime();
      const log: Log = await SegmentedLog.open(runtime, { path, create: true });
      await syncLog(log);
      assert.deepEqual([log.firstIndex, log.lastIndex, log.usage !== undefined], [1, 0, true]);
      await log.close();

      const held = new MemoryLog({ clock: runtime.clock, holdsSyncs: true });
      const synced = syncLog(held);
      held.completeSyncs();
      await synced;
      await assert.rejects(readRange(held, 1, 1));
      await held.close();

      const hardState: HardStateStore = new MemoryHardState();
      const state: HardState = { currentTerm: 2, votedFor: 1 };
      await hardState.save(state);
      assert.deepEqual(hardState.state, state);
      const tls: TlsOptions = { ca: "", certificate: "", key: "", serverName: "one" };
      assert.equal(tls.serverName, "one");
      assert.equal(harnessOf(runtime).runtime.name, runtime.name);
      assert.deepEqual([typeof runtimeSuite, ownTest.name], ["function", "has a name"]);
    }));
});
