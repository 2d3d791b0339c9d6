/** Tests code changes in a state machine that declares no versions. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { KeyValueStore, type StateMachine } from "../../../../mod.ts";
import type { NodeId } from "../../../../src/base/types.ts";
import { IDS, release, ReleaseWorld, unversioned } from "../release_world.ts";
import { addressOf } from "./membership_world.ts";

const notesAt = (world: ReleaseWorld, id: NodeId): string =>
  world.node(id).raft!.status().notes.join("\n");

/** Starts three nodes on release "A". */
async function firstRelease(seed: string, make: () => StateMachine): Promise<ReleaseWorld> {
  const world = new ReleaseWorld(seed);
  const formation = {
    kind: "peers",
    peers: IDS.map((id) => ({ id, address: addressOf(id) })),
  } as const;
  for (const id of IDS) world.start(id, { formation, stateMachine: make(), version: "A" });
  await world.settled(IDS);
  return world;
}

describe("a node whose state machine code changed", () => {
  it("warns before it applies any command, and keeps warning for as long as the code differs", async () => {
    const world = await firstRelease("warns", () => unversioned(1));
    await world.send(5);
    assert.equal(notesAt(world, 3), "");
    const machine = unversioned(1);
    let before: string | null = null;
    const apply: StateMachine["apply"] = (command, context) => {
      before ??= world.node(3).text;
      return machine.apply(command, context);
    };
    await world.deploy(3, { ...machine, apply }, { version: "B" });
    assert.match(
      before!,
      /wrote this node's log up to entry.*oldest: 1, newest: 1[^]*runs on node/,
    );
    assert.match(
      notesAt(world, 3),
      /^state machine code "A" wrote .* "B" replays .*"A" runs on nodes 1, 2/,
    );
    assert.match(
      notesAt(world, 1),
      /^state machine code "B" runs on node 3, and code "A" on this node/,
    );
    for (const id of [1, 2, 3]) await world.deploy(id, unversioned(1), { version: "B" });
    assert.doesNotMatch(notesAt(world, 3), /runs on/);
    assert.match(
      notesAt(world, 3),
      /^state machine code "A" wrote this node's log/,
      "also after a restart",
    );
    await world.settle(world.node(3).raft!.triggerSnapshot());
    assert.equal(notesAt(world, 3), "");
  });

  it("does not warn if a new release was deployed and rolled back without applying any new command", async () => {
    const world = await firstRelease("back", () => unversioned(1));
    await world.send(5);
    // Otherwise node 3 may receive the command only after the deployment.
    await world.settled(IDS);
    await world.deploy(3, unversioned(1), { version: "B" });
    await world.lead(3);
    await world.deploy(3, unversioned(1), { version: "A" });
    assert.deepEqual(IDS.map((id) => notesAt(world, id)), ["", "", ""]);
  });

  it("does not warn if the state machine declares versions or is the built-in store", async () => {
    const world = await firstRelease("said", () => unversioned(1));
    await world.send(5);
    await world.deploy(3, release(1, 1), { version: "B" });
    assert.deepEqual(IDS.map((id) => notesAt(world, id)), ["", "", ""]);
    const store = await firstRelease("store", () => new KeyValueStore());
    await store.deploy(3, new KeyValueStore(), { version: "B" });
    assert.deepEqual(IDS.map((id) => notesAt(store, id)), ["", "", ""]);
  });

  it("is listed with its code version in the divergence alarm", async () => {
    const world = await firstRelease("differ", () => unversioned(1));
    await world.send(50);
    await world.deploy(3, unversioned(2), { version: "B" });
    await world.send(1);
    const alarms: string[] = [];
    world.node(1).raft!.addEventListener("alarm", ({ alarm }) => alarms.push(alarm.message));
    await world.until(() => alarms.length > 0);
    assert.match(alarms[0]!, /node 3 has diverged .* \(A runs on nodes 1, 2; B runs on node 3\)/);
  });
});
