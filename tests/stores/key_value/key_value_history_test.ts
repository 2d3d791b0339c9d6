/** Compares the change history with a model that keeps every past state. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { EXPIRIES_PER_ENTRY_MAX } from "../../../src/base/limits.ts";
import { ByteSource } from "../../../src/core/state_machine/byte_source.ts";
import { CommandGate } from "../../../src/core/state_machine/exactly_once/command_gate.ts";
import { DEDUP_FORMAT } from "../../../src/core/state_machine/exactly_once/deduplication_snapshot.ts";
import { SESSIONS_FORMAT } from "../../../src/core/state_machine/exactly_once/session_snapshot.ts";
import { prefixRange } from "../../../src/client/key_value/key_range.ts";
import { applyKeyValueCommand } from "../../../src/stores/key_value/key_value_commands.ts";
import {
  CHANGE_BYTES,
  type HistoryBounds,
  type KeyValueHistory,
} from "../../../src/stores/key_value/key_value_history.ts";
import { encodeHistory } from "../../../src/stores/key_value/key_value_history_snapshot.ts";
import { KeyValueLeases } from "../../../src/stores/key_value/key_value_leases.ts";
import {
  encodeKeyValueStore,
  KEY_VALUE_FORMAT,
  restoreKeyValueStore,
} from "../../../src/stores/key_value/key_value_snapshot.ts";
import { KeyValueStore } from "../../../src/stores/key_value/key_value_store.ts";
import {
  encodeSettings,
  KeyValueSettings,
} from "../../../src/stores/key_value/key_value_settings.ts";
import {
  type KeyValueEntry,
  KeyValueTable,
  NO_ENTRY,
} from "../../../src/stores/key_value/key_value_table.ts";
import { runToCompletion } from "../../../src/core/state_machine/long_work.ts";
import { readSnapshotFrames } from "../../../src/core/state_machine/snapshot_frames.ts";
import { Prng } from "../../../src/tools/simulator/prng.ts";
import { FORMAT_MAX } from "../../../src/base/types.ts";
import { encodeKvCommand } from "../../../src/wire/key_value/kv_codec.ts";
import {
  type KvCommand,
  type KvLifetime,
  type KvResult,
  NO_CONDITION,
} from "../../../src/wire/key_value/kv_messages.ts";
import { seedsOf } from "../../kit/slice.ts";
import { bytesOf, textOf } from "./latin1.ts";
import { allChunks, asyncChunks } from "../../core/state_machine/async_chunks.ts";

/** An entry's fields, joined into a string for comparison. */
type EntryText = string;
type State = ReadonlyMap<string, EntryText>;

interface ModelChange {
  readonly op: string;
  readonly key: string;
  readonly revision: number;
  readonly entry: EntryText | null;
  readonly previous: EntryText | null;
}

const EVERYTHING = prefixRange(new Uint8Array(0));

function entryText(entry: KeyValueEntry): EntryText {
  const { value, createRevision, revision, version, leaseId } = entry;
  const text = textOf(value.subarray(0, 20));
  return [createRevision, revision, version, leaseId, value.length, text].join();
}

/** The components of a key-value store, with their own revision counter. */
class Replica {
  table = new KeyValueTable();
  leases = new KeyValueLeases();
  settings = new KeyValueSettings();
  revision = 0;

  get history(): KeyValueHistory {
    return this.table.history;
  }

  /** Starts a new revision by expiring keys, as each log entry does. True if any key expired. */
  expire(nowMs: number): boolean {
    this.revision += 1;
    const { revision } = this;
    const { count } = this.table;
    const removeKey = (key: string) => {
      this.table.delete(this.table.find(bytesOf(key)), { op: "expire", revision });
    };
    if (this.leases.advanceClock(nowMs)) runToCompletion(this.leases.expire(removeKey));
    return this.table.count < count;
  }

  apply(command: KvCommand, nowMs = 0): KvResult {
    this.expire(nowMs);
    const answer = applyKeyValueCommand(this, command, this.revision);
    return "type" in answer ? answer : runToCompletion(answer);
  }

  put(key: string, value: string, lifetime?: KvLifetime, nowMs = 0): KvResult {
    return this.apply(putOf(key, value, lifetime), nowMs);
  }

  state(revision = 0, range = EVERYTHING): State {
    const state = new Map<string, EntryText>();
    for (const id of this.table.walk(range, revision)) {
      if (id === NO_ENTRY) continue;
      const entry = this.table.entryOf(id);
      state.set(textOf(entry.key), entryText(entry));
    }
    return state;
  }

  changes(from = this.history.start): ModelChange[] {
    const seen: ModelChange[] = [];
    for (let number = from; number < this.history.end; number += 1) {
      const { op, key, revision, entry, previous } = this.history.change(number);
      seen.push({
        op,
        key: textOf(key),
        revision,
        entry: entry && entryText(entry),
        previous: previous && entryText(previous),
      });
    }
    return seen;
  }

  /** Captures the current state, even if the chunks are read later. */
  snapshot(): Iterable<Uint8Array> & Iterator<Uint8Array, void> {
    const { table, leases, settings, revision } = this;
    const changes = this.history.isOn ? this.history.view() : null;
    const etcdIds = leases.etcdIds();
    const view = { entries: table.view(), leases: leases.view(), nowMs: leases.nowMs };
    return (function* () {
      yield* encodeKeyValueStore({ ...view, revision });
      if (changes === null) return;
      yield* encodeSettings(settings, etcdIds);
      yield* encodeHistory(changes);
      changes.close();
    })();
  }

  static async restored(chunks: Iterable<Uint8Array>): Promise<Replica> {
    return Object.assign(new Replica(), await restoreKeyValueStore(asyncChunks(chunks)));
  }
}

function putOf(key: string, value: string, lifetime?: KvLifetime): KvCommand {
  const fields = { key: bytesOf(key), value: bytesOf(value), condition: NO_CONDITION };
  return { type: "put", ...fields, returnPrevious: false, ...(lifetime && { lifetime }) };
}

/** Keeps every past state and the changes between them. */
class Model {
  readonly states = new Map<number, State>();
  readonly changes: ModelChange[] = [];

  /** Records an applied entry from the states before it, after expiry, and after the command. */
  note(revision: number, before: State, expired: State, after: State): void {
    this.states.set(revision, after);
    for (const key of new Set([...before.keys(), ...after.keys()])) {
      const [previous, entry] = [before.get(key) ?? null, after.get(key) ?? null];
      if (previous === entry) continue;
      const op = entry !== null ? "put" : expired.has(key) ? "delete" : "expire";
      this.changes.push({ op, key, revision, entry, previous });
    }
  }

  /** Returns the latest whole revisions that fit the bounds. The last revision is always kept. */
  kept({ changesMax, bytesMax }: HistoryBounds): ModelChange[] {
    let from = this.changes.length;
    let bytes = 0;
    for (let at = from - 1; at >= 0; at -= 1) {
      const { key, previous, revision } = this.changes[at]!;
      bytes += CHANGE_BYTES;
      if (previous !== null) bytes += key.length + Number(previous.split(",")[4]);
      const isBeyond = bytes > bytesMax || this.changes.length - at > changesMax;
      if (isBeyond && revision !== this.changes.at(-1)!.revision) break;
      if (this.changes[at - 1]?.revision !== revision) from = at;
    }
    return this.changes.slice(from);
  }
}

/** Sorts by revision and key, because the model does not know the order within a revision. */
function sorted(changes: readonly ModelChange[]): ModelChange[] {
  return [...changes].sort((one, other) =>
    one.revision - other.revision || (one.key < other.key ? -1 : 1)
  );
}

function randomCommand(prng: Prng, revision: number): KvCommand {
  const key = prng.pick(["", "a", "b", "\u00ff"]) + prng.range(0, 9);
  const value = "v".repeat(prng.chance(0.02) ? 20_000 : prng.range(0, 60));
  const leaseId = Math.max(1, revision - prng.range(0, 30));
  const prefix = bytesOf(prng.chance(0.1) ? "" : key.slice(0, 1));
  const ttlMs = prng.range(1, 60);
  return prng.pick<() => KvCommand>([
    () => putOf(key, value),
    () => putOf(key, value),
    () => putOf(key, value),
    () => putOf(key, value, { type: "ttl", ttlMs }),
    () => putOf(key, value, { type: "lease", leaseId }),
    () => ({ type: "increment", key: bytesOf(`n${key}`), amount: 1 }),
    () => ({ type: "delete", key: bytesOf(key), condition: NO_CONDITION }),
    () => ({ type: "deletePrefix", prefix, dryRun: prng.chance(0.7) }),
    () => ({ type: "leaseGrant", ttlMs: 2 * ttlMs }),
    () => ({ type: "leaseRevoke", leaseId }),
  ])();
}

/** Runs random commands on replicas that are restored from each other's snapshots. */
async function run(seed: string, bounds: HistoryBounds): Promise<void> {
  const prng = new Prng(seed);
  const model = new Model();
  const replicas = [new Replica()];
  let snapshot: { chunks: Uint8Array[]; rest: ReturnType<Replica["snapshot"]> } | null = null;
  let nowMs = 0;
  let state = replicas[0]!.state();
  const begin = prng.range(1, 100);
  for (let step = 1; step <= 500; step += 1) {
    if (step === begin) {
      for (const { history, revision } of replicas) {
        history.begin(revision);
        history.keep(bounds);
      }
      model.states.set(step - 1, state);
    }
    nowMs += prng.range(0, 3);
    const command = randomCommand(prng, step);
    for (const [at, replica] of replicas.entries()) {
      const hasExpired = replica.expire(nowMs);
      const expired = at === 0 && hasExpired ? replica.state() : state;
      applyKeyValueCommand(replica, command, replica.revision);
      if (at > 0) continue;
      const before = state;
      state = replica.state();
      if (step >= begin) model.note(step, before, expired, state);
    }
    if (snapshot === null && prng.chance(0.02)) {
      const rest = replicas.at(-1)!.snapshot();
      snapshot = { chunks: [rest.next().value!], rest };
    } else if (snapshot !== null && prng.chance(0.05)) {
      const whole: Uint8Array[] = [...snapshot.chunks, ...snapshot.rest];
      snapshot = null;
      const restored = await Replica.restored(whole);
      assert.deepEqual([...restored.snapshot()], whole, "a snapshot of a restored replica");
      if (restored.revision === step) replicas.splice(1, 1, restored);
    }
    if (step % 40 === 0) {
      replicas.splice(1, 1, await Replica.restored(prng.pick(replicas).snapshot()));
    }
    if (step < begin || !prng.chance(0.1)) continue;
    const kept = model.kept(bounds);
    const { history } = replicas[0]!;
    assert.deepEqual(sorted(replicas[0]!.changes()), sorted(kept));
    assert.equal(history.lastRevision, model.changes.at(-1)?.revision ?? begin - 1);
    for (const replica of replicas) {
      // Revision 0 means the current state.
      const revision = prng.range(Math.max(1, history.readableFrom), step);
      const range = { key: bytesOf("a"), end: bytesOf("b9") };
      const inRange = [...model.states.get(revision)!].filter(([key]) => key >= "a" && key < "b9");
      assert.deepEqual([...replica.state(revision, range)], inRange);
      assert.deepEqual(replica.changes(), replicas[0]!.changes());
      assert.equal(replica.history.hash, history.hash);
      assert.equal(replica.history.keptFrom, history.keptFrom);
    }
  }
}

/** Returns a replica that records history from its first entry. */
function started(bounds?: Partial<HistoryBounds>): Replica {
  const replica = new Replica();
  replica.history.begin(0);
  replica.history.keep({ ...replica.history.bounds, ...bounds });
  return replica;
}

describe("the history of the key-value store", () => {
  it("matches a model of all past states, also on restored replicas", async () => {
    // In this seed, the history begins before the first revision.
    const keptSeed = 314981;
    for (const seed of [...seedsOf({ whole: 100, slice: 2 }), keptSeed]) {
      const prng = new Prng(`bounds ${seed}`);
      const changesMax = prng.pick([0, 1, 7, 50, 300, 10_000]);
      await run(`history ${seed}`, { changesMax, bytesMax: prng.pick([900, 30_000, 10_000_000]) });
    }
  });

  it("merges an expiry and a write of the same key in one entry into one change", async () => {
    const replica = started();
    replica.put("a", "old", { type: "ttl", ttlMs: 10 });
    replica.put("b", "stays away", { type: "ttl", ttlMs: 10 });
    replica.put("a", "new", undefined, 50);
    assert.deepEqual(replica.changes(2), [
      { op: "put", key: "a", revision: 3, entry: "3,3,1,0,3,new", previous: "1,1,1,0,3,old" },
      { op: "expire", key: "b", revision: 3, entry: null, previous: "2,2,1,0,10,stays away" },
    ]);
    const restored = await Replica.restored(replica.snapshot());
    for (const one of [replica, restored]) {
      assert.equal(one.state(2).get("a"), "1,1,1,0,3,old");
      one.history.keep({ changesMax: 0, bytesMax: 0 });
      assert.equal(one.state().get("a"), "3,3,1,0,3,new");
    }
  });

  it("records the expiry of a large lease across several revisions", () => {
    const replica = started();
    replica.apply({ type: "leaseGrant", ttlMs: 10 });
    const keys = EXPIRIES_PER_ENTRY_MAX + 10;
    for (let i = 0; i < keys; i += 1) replica.put(`key ${i}`, "", { type: "lease", leaseId: 1 });
    const before = replica.revision;
    for (let i = 0; i < 3; i += 1) replica.expire(50);
    const gone = replica.changes(keys);
    assert.deepEqual(new Set(gone.map(({ op }) => op)), new Set(["expire"]));
    const first = gone.findLastIndex(({ revision }) => revision === before + 1) + 1;
    assert.deepEqual([first, gone.length], [EXPIRIES_PER_ENTRY_MAX - 1, keys]);
    assert.equal(replica.state(before).size, keys);
    assert.equal(replica.state(before + 1).size, keys - first);
  });

  it("keeps the latest revision even if it exceeds the size limit, until the next write", async () => {
    for (const prefix of ["", "k"]) {
      const replica = started({ changesMax: 100 });
      for (let i = 0; i < 101; i += 1) replica.put(`k${i}`, "");
      replica.apply({ type: "deletePrefix", prefix: bytesOf(prefix), dryRun: false });
      const restored = await Replica.restored(replica.snapshot());
      for (const one of [replica, restored]) {
        assert.deepEqual([one.history.keptFrom, one.changes().length], [102, 101]);
        assert.equal(one.state(101).size, 101);
        one.put("next", "1");
        assert.deepEqual([one.history.keptFrom, one.changes().length], [103, 1]);
        assert.equal(one.state(102).size, 0);
      }
      assert.equal(restored.history.hash, replica.history.hash);
    }
  });

  it("is stored in snapshots in such a way that a reader that wants only the keys can skip it", async () => {
    const [store, other] = [new KeyValueStore(), new KeyValueStore()];
    const gate = new CommandGate(store);
    gate.useFormat(FORMAT_MAX);
    for (let index = 1; index < 4_000; index += 1) {
      store.apply(encodeKvCommand(putOf("key", `${index}`)), { index, term: 1, logTimeMs: 0 });
    }
    const chunks = allChunks(gate.takeSnapshot());
    const source = new ByteSource(asyncChunks(chunks));
    for (const format of [SESSIONS_FORMAT, DEDUP_FORMAT, KEY_VALUE_FORMAT]) {
      for await (const _ of readSnapshotFrames(source, format));
    }
    assert.ok(await source.isAtEnd());
    await new CommandGate(other).restoreSnapshot(asyncChunks(chunks), { format: FORMAT_MAX });
    assert.equal(other.history.end, 3_999);
    assert.deepEqual(other.stateHash(), store.stateHash());
  });

  it("evicts the same changes on a replica restored from a snapshot as on the original", async () => {
    const replica = started({ changesMax: 100 });
    // The value is large, so that a few copies fill a page.
    const value = "v".repeat(9_000);
    for (let i = 0; i < 100; i += 1) replica.put("key", value);
    const restored = await Replica.restored(replica.snapshot());
    for (const one of [replica, restored]) {
      for (let i = 0; i < 150; i += 1) one.put("key", "");
      for (let i = 0; i < 50; i += 1) one.put(`${i}`, value);
    }
    assert.deepEqual(restored.state(), replica.state());
  });

  it("keeps evicted changes in memory for an open snapshot only if that snapshot still has to read them", async () => {
    const fresh = started({ changesMax: 200 });
    let written = 0;
    const write = (replica: Replica, count: number) => {
      for (const end = written + count; written < end; written += 1) {
        const value = new Uint8Array(4_000).fill(written);
        replica.apply({ ...putOf(`${written % 50}`, ""), value } as KvCommand);
      }
    };
    write(fresh, 200);
    for (const replica of [await Replica.restored(fresh.snapshot()), fresh]) {
      const { pageBytes } = replica.table;
      const wanted = [...replica.snapshot()];
      const late = replica.snapshot();
      // Reading a second snapshot to its end must not affect the first.
      assert.deepEqual([...replica.snapshot()], wanted);
      write(replica, 2_000);
      const heldBytes = replica.table.pageBytes;
      assert.deepEqual([...late], wanted);
      // Only the old history, the new history and the old keys are held, not all ten rounds.
      assert.ok(heldBytes < 4 * pageBytes, `${heldBytes} bytes after ${pageBytes}`);
      // A chunk has 16 changes, so these counts evict slower and faster than the snapshot is read.
      for (const count of [5, 20, 40]) {
        const atOnce = [...replica.snapshot()];
        const drawn: Uint8Array[] = [];
        for (const chunk of replica.snapshot()) {
          drawn.push(chunk);
          write(replica, count);
        }
        assert.deepEqual(drawn, atOnce);
      }
    }
  });

  it("calls beforeForget before it evicts watched changes", () => {
    const replica = started({ changesMax: 3 });
    const { history } = replica;
    const notified: string[] = [];
    history.watchedFrom = 0;
    history.beforeForget = (end) => {
      for (let number = history.watchedFrom; number < end; number += 1) {
        notified.push(textOf(history.change(number).entry!.value));
      }
      history.watchedFrom = end;
    };
    for (let i = 0; i < 7; i += 1) replica.put("key", `${i}`);
    assert.deepEqual(notified, ["0", "1", "2", "3", "4", "5"]);
  });

  it("compact drops older changes and keeps those of the given revision", () => {
    const replica = started();
    for (let i = 1; i < 6; i += 1) replica.put("key", `${i}`);
    replica.history.compact(3);
    assert.equal(replica.history.keptFrom, 3);
    assert.deepEqual(replica.changes().map(({ revision }) => revision), [3, 4, 5]);
    replica.history.keep({ changesMax: 1, bytesMax: 1_000 });
    assert.equal(replica.history.keptFrom, 5);
  });
});
