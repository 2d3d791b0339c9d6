/** Tests how a leader discards the history of the keys. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { KeyValueClient } from "../../../src/client/key_value/key_value_client.ts";
import { KeyValueStore } from "../../../src/stores/key_value/key_value_store.ts";
import { addressOf, MembershipWorld } from "../../server/node/cluster/membership_world.ts";

const IDS = [1, 2, 3];
const BOUNDS = { changesMax: 777, bytesMax: 5_000_000 };
const VALUE = new Uint8Array(400_000).fill(1);

describe("a cluster whose disks have no space for a snapshot", () => {
  it("discards a deletion from the history of every node", async () => {
    const world = new MembershipWorld("discard");
    const peers = IDS.map((id) => ({ id, address: addressOf(id) }));
    const stores = IDS.map((id) => {
      const stateMachine = new KeyValueStore();
      world.start(id, { formation: { kind: "peers", peers }, stateMachine });
      return stateMachine;
    });
    await world.settled(IDS);
    const keys = new KeyValueClient(world.leader!.raft!.client);
    await world.settle(keys.keepHistory(BOUNDS));
    for (const key of ["a1", "a2", "a3", "b"]) await world.settle(keys.put(key, VALUE));
    await world.settle(world.leader!.raft!.triggerSnapshot());
    const { revision } = await world.settle(keys.deletePrefix("a"));

    const leaveFree = (bytes: number): void => {
      for (const { disk } of IDS.map((id) => world.node(id).machine)) {
        disk.faults.capacityBytes = disk.usedBytes + bytes;
      }
    };
    leaveFree(VALUE.length / 2);
    await world.pass(12_000);
    await assert.rejects(world.settle(keys.put("c", "1")), { lacks: "room" });
    assert.ok(stores.every(({ history }) => history.bytes > 0), "a discard would not help yet");

    leaveFree(2 * VALUE.length);
    await world.until(() => stores.every(({ history }) => history.bytes === 0));
    leaveFree(Infinity);
    await world.settled(IDS);

    for (const { history, keyCount } of stores) {
      assert.deepEqual([history.bounds, history.keptFrom, keyCount], [BOUNDS, revision + 1, 1]);
    }
    assert.equal(new Set(stores.map((store) => store.stateHash().value)).size, 1);
  });
});

it("a new leader restores the limit if its log has only half of a discard of format 13", async () => {
  const world = new MembershipWorld("half a discard");
  const peers = IDS.map((id) => ({ id, address: addressOf(id) }));
  const stores = IDS.map((id) => {
    const stateMachine = new KeyValueStore();
    world.start(id, { formation: { kind: "peers", peers }, stateMachine });
    return stateMachine;
  });
  await world.settled(IDS);
  const { client } = world.leader!.raft!;
  const bounds = { changesMax: 777, bytesMax: 300 * 1024 * 1024 };
  await world.settle(new KeyValueClient(client).keepHistory(bounds));
  await world.settled(IDS);
  // The temporary limit that release 0.12.0 writes for 300 MiB.
  await world.settle(new KeyValueClient(client).keepHistory({ ...bounds, bytesMax: 600_665 }));
  await world.until(() => stores.every(({ history }) => history.bounds.bytesMax < 1024 * 1024));

  await world.settle(world.leader!.raft!.transferLeadership());
  await world.until(() => stores.every(({ history }) => history.bounds.bytesMax > 1024 * 1024));
  assert.deepEqual(stores.map(({ history }) => history.bounds), [bounds, bounds, bounds]);
});
