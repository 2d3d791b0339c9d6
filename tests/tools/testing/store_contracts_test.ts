/** The contract suites for hard state and snapshots must detect typical store bugs. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { HardState } from "../../../src/core/storage/directory/hard_state_store.ts";
import { hardStateTests } from "../../../src/tools/testing/_hard_state_tests.ts";
import { snapshotTests } from "../../../src/tools/testing/_snapshot_tests.ts";
import type { StoreTest } from "../../../src/tools/testing/_store_world.ts";
import { hardStateContract } from "../../../src/tools/testing/hard_state_contract.ts";
import { snapshotContract } from "../../../src/tools/testing/snapshot_contract.ts";
import {
  type Disk,
  hardStateWorld,
  MemoryHardState,
  MemoryObjects,
  snapshotWorld,
  wait,
} from "./memory_stores.ts";

hardStateContract({ name: "A hard state in memory", createWorld: async () => hardStateWorld() });
snapshotContract({ name: "Objects in memory", createWorld: async () => snapshotWorld() });

/** Asserts that the named contract test fails. */
async function mustFail<World>(
  tests: readonly StoreTest<World>[],
  { name, world }: { readonly name: string; readonly world: World },
): Promise<void> {
  const [, body] = tests.find(([other]) => other === name) ?? assert.fail(`No test "${name}"`);
  await assert.rejects(body(world), assert.AssertionError);
}

/** Resolves before the write is durable. */
class Hasty extends MemoryHardState {
  protected override async store(state: HardState): Promise<void> {
    void super.store(state);
  }
}

/** Writes the term and the vote in two steps. */
class Torn extends MemoryHardState {
  protected override async store({ currentTerm, votedFor }: HardState): Promise<void> {
    this.disk.set("term", currentTerm);
    await wait();
    this.disk.set("vote", votedFor);
  }

  protected override load(): HardState {
    const { disk } = this;
    return {
      currentTerm: Number(disk.get("term") ?? 0),
      votedFor: Number(disk.get("vote") ?? 0),
    };
  }
}

/** Keeps a row for each save, and picks the latest by comparing terms as strings. */
class Unordered extends MemoryHardState {
  protected override async store(state: HardState): Promise<void> {
    this.disk.set(String(state.currentTerm), state);
  }

  protected override load(): HardState {
    const last = [...this.disk.keys()].reduce((one, other) => one > other ? one : other, "");
    return this.disk.get(last) as HardState ?? { currentTerm: 0, votedFor: 0 };
  }
}

/** Truncates values to 32 bits. */
class Narrow extends MemoryHardState {
  protected override store({ currentTerm, votedFor }: HardState): Promise<void> {
    return super.store({ currentTerm: currentTerm | 0, votedFor: votedFor | 0 });
  }
}

/** Treats a vote of 0 as "unchanged". */
class Sticky extends MemoryHardState {
  protected override store({ currentTerm, votedFor }: HardState): Promise<void> {
    return super.store({ currentTerm, votedFor: votedFor || this.state.votedFor });
  }
}

const SURVIVES = "save() makes the term and vote durable before it resolves";
const REPLACES = "save() replaces the previous state every time";
const TOGETHER = "save() changes term and vote together, or neither";

describe("hardStateContract", () => {
  const mistakes = [
    { Store: Hasty, found: SURVIVES },
    { Store: Torn, found: TOGETHER },
    { Store: Unordered, found: REPLACES },
    { Store: Narrow, found: SURVIVES },
    { Store: Sticky, found: TOGETHER },
  ];
  for (const { Store, found } of mistakes) {
    it(`detects a store that is ${Store.name.toLowerCase()}`, () => {
      const world = hardStateWorld((disk) => new Store(disk));
      return mustFail(hardStateTests, { name: found, world });
    });
  }
});

function objectsWith(
  change: (objects: MemoryObjects, disk: Map<string, Uint8Array>) => Partial<MemoryObjects>,
): (disk: Disk) => MemoryObjects {
  return (disk) => {
    const objects = new MemoryObjects(disk);
    return Object.assign(objects, change(objects, disk as Map<string, Uint8Array>));
  };
}

describe("snapshotContract", () => {
  const mistakes = [
    {
      what: "resolves before an object is durable",
      found: "put() makes the object durable before it resolves",
      open: objectsWith((objects) => {
        const put = objects.put.bind(objects);
        return { put: async (...object) => void put(...object) };
      }),
    },
    {
      what: "writes an object in two steps",
      found: "put() that is interrupted by a kill leaves either the old or the new object",
      open: objectsWith((_, disk) => ({
        put: async (name, bytes) => {
          disk.set(name, bytes.subarray(0, bytes.length / 2));
          await wait();
          disk.set(name, bytes);
        },
      })),
    },
    {
      what: "writes over the beginning of a longer object",
      found: "put() replaces the whole object",
      open: objectsWith((_, disk) => ({
        put: async (name, bytes) => {
          const before = disk.get(name) ?? bytes;
          const after = new Uint8Array(Math.max(before.length, bytes.length));
          after.set(before);
          after.set(bytes);
          disk.set(name, after);
        },
      })),
    },
    {
      what: "stores the whole buffer of a view",
      found: "put() makes the object durable before it resolves",
      open: objectsWith((_, disk) => ({
        put: async (name, bytes) => void disk.set(name, new Uint8Array(bytes.buffer)),
      })),
    },
    {
      what: "treats an empty object as missing",
      found: "put() makes the object durable before it resolves",
      open: objectsWith((_, disk) => ({
        get: async (name) => disk.get(name)?.length ? disk.get(name)! : null,
      })),
    },
    {
      what: "reuses one buffer for all reads",
      found: "get() returns bytes that later calls do not modify",
      open: objectsWith((_, disk) => {
        const buffer = new Uint8Array(1024 * 1024);
        return {
          get: async (name) => {
            const bytes = disk.get(name);
            if (bytes === undefined) return null;
            buffer.set(bytes);
            return buffer.subarray(0, bytes.length);
          },
        };
      }),
    },
    {
      what: "removes objects by name prefix",
      found: "remove() removes only the named object",
      open: objectsWith((_, disk) => ({
        remove: async (name) => {
          for (const other of disk.keys()) if (other.startsWith(name)) disk.delete(other);
        },
      })),
    },
    {
      what: "does not report a failed write",
      found: "put() that fails rejects, and leaves the stored objects intact",
      open: objectsWith((objects) => {
        const put = objects.put.bind(objects);
        return { put: (...object) => put(...object).catch(() => {}) };
      }),
    },
  ];
  for (const { what, found, open } of mistakes) {
    it(`detects a store that ${what}`, () =>
      mustFail(snapshotTests, { name: found, world: snapshotWorld(open) }));
  }
});
