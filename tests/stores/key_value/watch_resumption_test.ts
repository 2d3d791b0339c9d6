/**
 * Clients move their watches between replicas that lag, compact and restore snapshots. Readers
 * apply backpressure at random.
 */
import assert from "node:assert/strict";
import { it } from "node:test";
import { WATCH_RESPONSE_BYTES } from "../../../src/base/limits.ts";
import { prefixRange, singleKeyRange } from "../../../src/client/key_value/key_range.ts";
import type { WatchHandle, WatchReader } from "../../../src/core/state_machine/machine_watches.ts";
import type { Index } from "../../../src/base/types.ts";
import { decodeKvResult, encodeKvQuery } from "../../../src/wire/key_value/kv_codec.ts";
import type {
  KvChange,
  KvCommand,
  KvQuery,
  KvWatch,
} from "../../../src/wire/key_value/kv_messages.ts";
import { valuesOf } from "../../kit/slice.ts";
import {
  bytes,
  deletePrefix,
  nameOf,
  put,
  Replica,
  TestReader,
  textOf,
} from "./watched_replica.ts";
import { fc } from "../../kit/fast_check.ts";

const REPLICAS = 3;

/** Two such values do not fit in one message. */
const LONG = "x".repeat(WATCH_RESPONSE_BYTES / 2);

const KEYS = fc.constantFrom("a", "aa", "ab", "b");
const COMMANDS: fc.Arbitrary<KvCommand> = fc.oneof(
  fc.tuple(KEYS, fc.constantFrom("1", "2", LONG)).map(([key, value]) => put(key, value)),
  fc.tuple(KEYS, fc.integer({ min: 1, max: 5 })).map(([key, ttlMs]): KvCommand => {
    return { ...put(key), lifetime: { type: "ttl", ttlMs } } as KvCommand;
  }),
  fc.constantFrom("", "a").map(deletePrefix),
  fc.integer({ min: 11, max: 160 }).map((revision): KvCommand => ({ type: "compact", revision })),
  KEYS.map((key): KvCommand => {
    const step = {
      type: "put",
      key: bytes("c"),
      value: bytes(key),
      returnPrevious: false,
    } as const;
    const then = [
      { type: "delete", keys: singleKeyRange(bytes(key)), returnPrevious: false } as const,
      { ...step, keepValue: false, keepLease: false },
    ];
    return { type: "transaction", compares: [], then, else: [] };
  }),
);

/** A replica applies entries or restores a snapshot, or a client reads or moves to a replica. */
interface Event {
  readonly type: "apply" | "restore" | "take" | "move";
  readonly client: number;
  readonly replica: number;
  readonly count: number;
}
const EVENTS: fc.Arbitrary<Event> = fc.record({
  type: fc.constantFrom<Event["type"][]>("apply", "restore", "take", "move"),
  client: fc.nat(3),
  replica: fc.nat(REPLICAS - 1),
  count: fc.nat(9),
});

class Client {
  readonly watch: Partial<KvWatch>;
  readonly received: string[] = [];
  /** The client has received all changes up to `revision`, and `ahead` changes after it. */
  revision: Index = 10;
  ahead = 0;
  /** The number of messages that the client still accepts. */
  capacity = 0;
  keptFrom: Index = 0;
  #handle: WatchHandle | null = null;

  constructor(watch: Partial<KvWatch>) {
    this.watch = watch;
  }

  /** Ends the current watch and resumes it on another replica. */
  moveTo(replica: Replica): void {
    this.#handle?.end();
    if (this.keptFrom > 0) return;
    // Changes after `revision` that this replica has sent. The first ones may be duplicates.
    let again: KvChange[] = [];
    const takesMore = (): boolean => this.capacity > 0;
    const reader: WatchReader = {
      get takesMore() {
        return takesMore();
      },
      told: (_, result) => {
        const told = decodeKvResult(result);
        assert.equal(told.type, "changes");
        assert.ok(
          told.revision >= this.revision,
          `${told.revision} is not before ${this.revision}`,
        );
        this.capacity -= 1;
        for (const change of told.changes) {
          again.push(change);
          if (again.length > this.ahead) {
            this.received.push(nameOf(change));
            this.ahead += 1;
          }
        }
        if (told.revision === this.revision) return;
        this.revision = told.revision;
        again = again.filter(({ revision }) => revision > told.revision);
        this.ahead = again.length;
      },
      ended: (_, result) => {
        const last = decodeKvResult(result);
        assert.equal(last.type, "compacted");
        assert.ok(last.keptFrom > this.revision + 1, "ends only if changes are missing");
        this.keptFrom = last.keptFrom;
      },
    };
    const from = this.revision + 1;
    this.#handle = replica.watch({ ...this.watch, from, withPrevious: true }, reader);
  }
}

class World {
  readonly #log: KvCommand[] = [];
  readonly #first = makeReplica();
  readonly #replicas = Array.from({ length: REPLICAS }, makeReplica);
  readonly #clients = [
    ...[new Client({}), new Client({})],
    new Client({ keys: prefixRange(bytes("a")) }),
    new Client({ keys: singleKeyRange(bytes("ab")) }),
  ];
  readonly #changes = new TestReader();

  constructor() {
    this.#first.watch({ withPrevious: true }, this.#changes);
    for (const client of this.#clients) client.moveTo(this.#replicas[0]!);
  }

  async take(event: KvCommand | Event): Promise<void> {
    if (!("client" in event)) {
      this.#log.push(event);
      const before = keysOf(this.#first);
      this.#first.apply(event);
      this.#first.notify();
      this.#checkLast(before);
      return;
    }
    const replica = this.#replicas[event.replica]!;
    const client = this.#clients[event.client]!;
    const { count } = event;
    if (event.type === "apply") this.#apply(replica, count);
    else if (event.type === "move") client.moveTo(replica);
    else if (event.type === "take") client.capacity = count;
    else if (replica.index < this.#first.index) await replica.restore(this.#first);
    replica.watches.follow();
    replica.watches.catchUp();
  }

  /** Lets all replicas catch up. Each client must have every change, unless compaction ended it. */
  finish(): void {
    for (const client of this.#clients) client.capacity = Infinity;
    for (const replica of this.#replicas) {
      this.#apply(replica, Infinity);
      replica.notify();
    }
    const all = this.#changes.received.get(1)!;
    for (const [i, { received, keptFrom }] of this.#clients.entries()) {
      const mine = all.filter((name) => name.split(/[ =]/)[2]!.startsWith(["", "", "a", "ab"][i]!));
      assert.deepEqual(received, keptFrom === 0 ? mine : mine.slice(0, received.length));
    }
  }

  #apply(replica: Replica, count: number): void {
    replica.apply(...this.#log.slice(replica.index - 10, replica.index - 10 + count));
  }

  /** Asserts that the changes reported for the last entry match its effect on the keys. */
  #checkLast(before: ReadonlyMap<string, Index>): void {
    const { index } = this.#first;
    const after = keysOf(this.#first);
    const keys = [...new Set([...before.keys(), ...after.keys()])];
    const changed = keys.filter((key) => before.get(key) !== after.get(key));
    const told = this.#changes.received.get(1)!.filter((name) => name.startsWith(`${index} `));
    assert.equal(told.length, changed.length);
    assert.deepEqual(new Set(told.map((name) => name.split(/[ =]/)[2])), new Set(changed));
  }
}

function makeReplica(): Replica {
  const replica = new Replica();
  replica.store.history.keep({ changesMax: 12, bytesMax: 2 ** 30 });
  return replica;
}

/** Maps each existing key to its revision. */
function keysOf({ store }: Replica): ReadonlyMap<string, Index> {
  const all = { type: "list", prefix: bytes(""), after: bytes(""), limit: 0, withValues: false };
  const result = decodeKvResult(store.query(encodeKvQuery(all as KvQuery)));
  assert.equal(result.type, "list");
  return new Map(result.items.map(({ key, revision }) => [textOf(key), revision]));
}

it("a watch receives each change once and in order when it moves between replicas", async () => {
  const events = fc.array(fc.oneof(COMMANDS, EVENTS), { minLength: 100, maxLength: 150 });
  const run = async (all: readonly (KvCommand | Event)[]): Promise<void> => {
    const world = new World();
    for (const event of all) await world.take(event);
    world.finish();
  };
  await fc.assert(fc.property(events, run), valuesOf({ whole: 100, slice: 5 }));
});
