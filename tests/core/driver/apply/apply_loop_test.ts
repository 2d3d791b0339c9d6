import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  ApplyLoop,
  NOTHING_APPLIED,
  Prefetcher,
} from "../../../../src/core/driver/apply/apply_loop.ts";
import type { AppliedPosition } from "../../../../src/core/driver/inbox.ts";
import { Proposals } from "../../../../src/core/driver/requests/proposals.ts";
import { TailCache } from "../../../../src/core/driver/tail_cache.ts";
import { TAIL_CACHE_BYTES_MAX } from "../../../../src/base/limits.ts";
import {
  CommandGate,
  encodeCommandPayload,
} from "../../../../src/core/state_machine/exactly_once/command_gate.ts";
import {
  encodeOpenSession,
  makeOpenSessionId,
  makeRequestId,
} from "../../../../src/wire/messages/command_id.ts";
import { COMMANDS_AHEAD_MAX } from "../../../../src/core/state_machine/hooked_state_machine.ts";
import { KeyValueStore } from "../../../../src/stores/key_value/key_value_store.ts";
import type {
  ApplyContext,
  CommandsAhead,
  StateMachine,
} from "../../../../src/core/state_machine/state_machine.ts";
import { MemoryLog } from "../../../../src/core/storage/log/memory_log.ts";
import {
  RECORD_HEADER_BYTES,
  recordBytes,
  sealRecord,
} from "../../../../src/core/storage/log/record.ts";
import { Prng } from "../../../../src/tools/simulator/prng.ts";
import { EntryKind } from "../../../../src/base/types.ts";
import { encodePlainPut } from "../../../../src/wire/key_value/kv_codec.ts";
import { CounterMachine } from "../../state_machine/counter_machine.ts";
import { DriverClock } from "../driver_world.ts";
import { allChunks } from "../../state_machine/async_chunks.ts";

interface Entry {
  readonly payload: Uint8Array;
  readonly kind?: EntryKind;
}

/** Encodes the entries as log records from index 1, and returns the offset of each. */
function recordsOf(entries: readonly Entry[]): { bytes: Uint8Array; offsets: number[] } {
  const size = entries.reduce((sum, { payload }) => sum + recordBytes(payload.length), 0);
  const bytes = new Uint8Array(size);
  const offsets: number[] = [];
  let offset = 0;
  entries.forEach(({ payload, kind = EntryKind.command }, at) => {
    offsets.push(offset);
    bytes.set(payload, offset + RECORD_HEADER_BYTES);
    const header = { index: at + 1, term: 1, timestampMs: 1_000, kind };
    offset = sealRecord(bytes, offset, { ...header, payloadBytes: payload.length });
  });
  return { bytes, offsets };
}

class RecordingGate extends CommandGate {
  readonly prepared: Uint8Array[][] = [];

  constructor() {
    super(new KeyValueStore());
  }

  override prefetch({ bytes, count, starts, ends }: CommandsAhead): void {
    const places = Array.from({ length: count }, (_, place) => place);
    this.prepared.push(places.map((place) => bytes.slice(starts[place], ends[place])));
  }
}

const prng = new Prng("ahead");

/** Returns a random put. Keys and request ids come from small sets, so some repeat. */
function putPayload(): Uint8Array {
  const id = makeRequestId(1_000, new Uint8Array(10).fill(prng.range(0, 250)));
  const key = Uint8Array.of(prng.range(1, 40));
  return encodeCommandPayload(id, encodePlainPut(key, prng.fill(new Uint8Array(100))));
}

describe("ApplyLoop", () => {
  const COUNT = 400;
  const FAST_COUNT = 300;
  const SLOW_MS = 10;

  /** Applies fast commands and then slow ones. `longestMs` is the longest turn of the event loop. */
  async function applyAll(
    create: (spend: (context: ApplyContext) => void) => StateMachine,
    { isCached = true, otherWorkMs = 0, ownsProcess = true },
  ): Promise<{ readonly longestMs: number; readonly last: AppliedPosition }> {
    const clock = new DriverClock();
    // Each deferred callback starts a turn of the event loop.
    let turnMs = 0;
    let longestMs = 0;
    const { defer } = clock;
    clock.defer = (callback) =>
      defer(() => {
        turnMs = 0;
        clock.atMs += otherWorkMs;
        callback();
      });
    const machine = create(({ index }) => {
      if (index <= FAST_COUNT) return;
      clock.atMs += SLOW_MS;
      turnMs += SLOW_MS;
      longestMs = Math.max(longestMs, turnMs);
    });
    const entries = Array.from({ length: COUNT }, () => {
      const id = makeRequestId(1_000, prng.fill(new Uint8Array(10)));
      const put = encodePlainPut(Uint8Array.of(1), Uint8Array.of(2));
      return { payload: encodeCommandPayload(id, put) };
    });
    const batch = { firstIndex: 1, lastIndex: COUNT, bytes: recordsOf(entries).bytes };
    const log = new MemoryLog({ clock });
    log.append(batch);
    const cache = new TailCache(TAIL_CACHE_BYTES_MAX);
    if (isCached) cache.push(batch);
    let last = NOTHING_APPLIED;
    const follower = {
      onHashDue: () => {},
      onTickApplied: () => {},
      onRestored: () => {},
      onApplyFailed: assert.ifError,
      fail: assert.ifError,
      applied: (position: AppliedPosition) => {
        last = position;
        // Simulates time spent on a query, which must not count as replay time.
        clock.atMs += 1;
      },
    };
    const gate = new CommandGate(machine);
    const timing = { ownsProcess, electionTimeoutMs: 1_000 };
    const options = { clock, log, gate, appliedPosition: last, ...timing };
    new ApplyLoop(options, follower, { cache, proposals: new Proposals() }).applyUpTo(COUNT);
    await clock.runUntilIdle();
    assert.equal(last.index, COUNT);
    return { longestMs, last };
  }

  function slowCounter(spend: (context: ApplyContext) => void): StateMachine {
    return new class extends CounterMachine {
      override apply(command: Uint8Array, context: ApplyContext): Uint8Array {
        spend(context);
        return super.apply(command, context);
      }
    }();
  }

  for (const isCached of [true, false]) {
    const source = isCached ? "from memory" : "in a replay";
    it(`yields to the event loop after each slow command, even if many fast commands came first, ${source}`, async () => {
      const { longestMs, last } = await applyAll(slowCounter, { isCached });
      assert.equal(longestMs, SLOW_MS);
      assert.equal(last.applyMs, (COUNT - FAST_COUNT) * SLOW_MS);
    });
  }

  it("applies for as long as other work has taken, up to a tenth of the election timeout", async () => {
    const longest: number[] = [];
    for (const otherWorkMs of [50, 500]) {
      longest.push((await applyAll(slowCounter, { isCached: true, otherWorkMs })).longestMs);
    }
    assert.deepEqual(longest, [50 + SLOW_MS, 100 + SLOW_MS]);
  });

  it("does not lengthen the slices of an embedded node", async () => {
    const { longestMs } = await applyAll(slowCounter, { otherWorkMs: 50, ownsProcess: false });
    assert.equal(longestMs, SLOW_MS);
  });

  it("applies several parts of a long command in one turn only after other work", async () => {
    const inParts = (spend: (context: ApplyContext) => void) =>
      new class extends KeyValueStore {
        #partCount = 0;
        override applyPart(...call: Parameters<KeyValueStore["applyPart"]>): Uint8Array | null {
          spend(call[3]);
          const isLastPart = call[3].index <= FAST_COUNT || ++this.#partCount % 20 === 0;
          return isLastPart ? super.applyPart(...call) : null;
        }
      }();
    const longest: number[] = [];
    for (const otherWorkMs of [0, 50]) {
      longest.push((await applyAll(inParts, { isCached: true, otherWorkMs })).longestMs);
    }
    assert.deepEqual(longest, [SLOW_MS, 50 + SLOW_MS]);
  });

  it("yields to the event loop after applying at most 32 slow key-value commands in a row", async () => {
    const { longestMs } = await applyAll((spend) =>
      new class extends KeyValueStore {
        override applyPart(...call: Parameters<KeyValueStore["applyPart"]>): Uint8Array | null {
          spend(call[3]);
          return super.applyPart(...call);
        }
      }(), { isCached: true });
    assert.equal(longestMs, 32 * SLOW_MS);
  });
});

describe("Prefetcher", () => {
  it("passes command entries, but not ticks or malformed entries, to prefetch() in batches of limited size", () => {
    const entries: Entry[] = Array.from({ length: COMMANDS_AHEAD_MAX + 9 }, (_, at) => {
      if (at === 2) return { payload: new Uint8Array(8), kind: EntryKind.tick };
      if (at === 3) return { payload: new Uint8Array(15) };
      return { payload: putPayload() };
    });
    const { bytes, offsets } = recordsOf(entries);
    const gate = new RecordingGate();
    const ahead = new Prefetcher(gate);
    const last = entries.length;
    const behind = ahead.prefetch(bytes, 0, 1, last);
    assert.equal(behind, COMMANDS_AHEAD_MAX + 1);
    assert.equal(
      ahead.prefetch(bytes, offsets[behind - 1]!, behind, last),
      last + 1,
    );
    const payloads = entries.map(({ payload }) => payload);
    const first = payloads.slice(0, COMMANDS_AHEAD_MAX).filter((_, at) => at !== 2 && at !== 3);
    assert.deepEqual(gate.prepared, [first, payloads.slice(COMMANDS_AHEAD_MAX)]);
  });

  it("does not pass commands to prefetch() ahead of applying them if the batch has only a few commands", () => {
    const { bytes } = recordsOf([1, 2, 3].map(() => ({ payload: putPayload() })));
    const gate = new RecordingGate();
    assert.equal(new Prefetcher(gate).prefetch(bytes, 0, 1, 3), 4);
    assert.deepEqual(gate.prepared, []);
  });

  it("does not change any command's outcome or the resulting state, for a random mix of commands", () => {
    const nonce = makeOpenSessionId(new Uint8Array(8));
    const openSession = encodeCommandPayload(nonce, encodeOpenSession(60_000));
    const payloads = Array.from({ length: 1_000 }, () => {
      const kinds = [putPayload(), openSession, new Uint8Array(prng.range(0, 60))];
      return kinds[Math.max(0, prng.range(-7, 2))]!;
    });
    const { bytes, offsets } = recordsOf(payloads.map((payload) => ({ payload })));
    const prepared = new CommandGate(new KeyValueStore());
    const plain = new CommandGate(new KeyValueStore());
    const ahead = new Prefetcher(prepared);
    const outcomes = new Set<string>();
    let next = 1;
    payloads.forEach((payload, at) => {
      const index = at + 1;
      if (index === next) {
        next = ahead.prefetch(bytes, offsets[at]!, index, payloads.length);
      }
      const context = { index, term: 1, logTimeMs: 1_000 };
      const start = offsets[at]! + RECORD_HEADER_BYTES;
      const outcome = prepared.applyEntry(bytes, context, start, start + payload.length);
      assert.deepEqual(outcome, plain.applyEntry(payload, context));
      outcomes.add(outcome.type);
    });
    assert.deepEqual(prepared.stateHash(), plain.stateHash());
    assert.deepEqual(snapshotOf(prepared), snapshotOf(plain));
    for (const type of ["applied", "duplicate", "invalid"]) assert.ok(outcomes.has(type), type);
  });
});

function snapshotOf(gate: CommandGate): Uint8Array[] {
  return allChunks(gate.takeSnapshot());
}
