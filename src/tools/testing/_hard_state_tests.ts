/** One test for each rule of the contract in hard_state_store.ts. */
import assert from "node:assert/strict";
import { StorageError } from "../../base/errors.ts";
import type { HardState, HardStateStore } from "../../core/storage/directory/hard_state_store.ts";
import { INTEGER_MAX } from "../../base/types.ts";
import { runMicrotasks, type StoreTest, type StoreWorld } from "./_store_world.ts";

/** The test environment for one hard state store. Each test gets a new one. */
export interface HardStateWorld extends StoreWorld<HardStateStore> {
  /** Makes the next save of the store fail. */
  failNextSave(store: HardStateStore): void;
}

const STATES: readonly HardState[] = [
  { currentTerm: 1, votedFor: 0 },
  { currentTerm: 1, votedFor: 3 },
  { currentTerm: 2, votedFor: 0 },
  { currentTerm: 9, votedFor: 1 },
  { currentTerm: 10, votedFor: 2 },
  { currentTerm: 2 ** 31, votedFor: 2 ** 31 },
  { currentTerm: 2 ** 32, votedFor: 2 ** 32 + 1 },
  { currentTerm: INTEGER_MAX, votedFor: 0 },
  { currentTerm: INTEGER_MAX, votedFor: INTEGER_MAX },
];

function assertHardState({ state }: HardStateStore, expected: HardState, when: string): void {
  const { currentTerm, votedFor } = state;
  assert.deepEqual({ currentTerm, votedFor }, expected, when);
}

export const hardStateTests: readonly StoreTest<HardStateWorld>[] = [
  ["open() returns term 0 and no vote for a new store", async (world) => {
    const store = await world.open();
    assertHardState(store, { currentTerm: 0, votedFor: 0 }, "a new store");
    assertHardState(await world.restart(store), { currentTerm: 0, votedFor: 0 }, "opened again");
  }],
  ["save() makes the term and vote durable before it resolves", async (world) => {
    let store = await world.open();
    for (const state of STATES) {
      await store.save(state);
      assertHardState(store, state, "after save()");
      store = await world.restart(store);
      assertHardState(store, state, "after a kill");
    }
    await store.close();
  }],
  ["save() replaces the previous state every time", async (world) => {
    let store = await world.open();
    for (let currentTerm = 1; currentTerm <= 12; currentTerm += 1) {
      await store.save({ currentTerm, votedFor: currentTerm % 4 });
    }
    store = await world.restart(store);
    assertHardState(store, { currentTerm: 12, votedFor: 0 }, "the last one");
    await store.close();
  }],
  ["save() changes term and vote together, or neither", async (world) => {
    for (let round = 0; round < 16; round += 1) {
      let store = await world.open();
      const before = { currentTerm: 2 * round + 1, votedFor: 3 };
      const after = { currentTerm: 2 * round + 2, votedFor: 0 };
      await store.save(before);
      // Each round kills the process at a different point of this save.
      store.save(after).catch(() => {});
      await runMicrotasks(round);
      const reported = store.state.currentTerm;
      store = await world.restart(store);
      const { currentTerm } = store.state;
      assertHardState(store, currentTerm === after.currentTerm ? after : before, "after a kill");
      assert.ok(currentTerm >= reported, "the state changed before it was durable");
      await store.close();
    }
  }],
  ["save() that fails rejects with a StorageError, and so do all later saves", async (world) => {
    let store = await world.open();
    const saved = { currentTerm: 4, votedFor: 2 };
    const lost = { currentTerm: 5, votedFor: 1 };
    await store.save(saved);
    world.failNextSave(store);
    await assert.rejects(store.save(lost), StorageError);
    assertHardState(store, saved, "after a save that failed");
    await assert.rejects(store.save(lost), StorageError);
    assertHardState(store, saved, "after a save that was refused");
    await store.close();
    store = await world.open();
    // The failed save may or may not have reached the disk.
    assertHardState(store, store.state.currentTerm === 4 ? saved : lost, "opened again");
    await store.close();
  }],
  ["close() waits for the save in progress", async (world) => {
    let store = await world.open();
    const events: string[] = [];
    const state = { currentTerm: 1, votedFor: 1 };
    const saved = store.save(state).then(() => events.push("saved"));
    await store.close();
    events.push("closed");
    await saved;
    assert.deepEqual(events, ["saved", "closed"]);
    store = await world.open();
    assertHardState(store, state, "opened again");
    await store.close();
  }],
];
