/**
 * A node is added and then removed before any leader reaches it. No member dials it, and it knows
 * no peers. It repeats its join request and learns of the removal, unless a new slot was created
 * for it in the meantime.
 */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { DeniedError } from "../../../../src/base/errors.ts";
import { readIdentity } from "../../../../src/core/storage/directory/identity_file.ts";
import { change, type MemberNode, MembershipWorld, membersSeen } from "./membership_world.ts";

const REMOVAL = { action: "remove", id: 2, address: "", instanceId: "" } as const;

/** A leader that has added node 2 but never reached it. */
class OrphanWorld extends MembershipWorld {
  static async unreached(): Promise<OrphanWorld> {
    const world = new OrphanWorld("orphan");
    // With one entry per message, node 2 reads its removal before the entry that re-adds it.
    world.start(1, { formation: { kind: "bootstrap" }, appendBytesMax: 1 });
    await world.settled([1]);
    const node = world.start(2);
    await world.until(() => /Join request accepted/.test(node.text));
    world.cut(2, [1]);
    await world.pass(3_000);
    assert.equal(node.raft!.status().lastIndex, 0);
    assert.equal(membersSeen(world.node(1)), "[[1],[2]]");
    return world;
  }

  async write(count: number): Promise<void> {
    for (let i = 0; i < count; i += 1) {
      await this.settle(this.leader!.raft!.propose(new Uint8Array(200_000)));
    }
  }

  /** True if node 2 has recorded its removal on disk. */
  async isRemoved(): Promise<boolean> {
    const { removed } = await this.settle(readIdentity(this.node(2).machine.runtime!, "/data"));
    return removed;
  }
}

function checkRemoved({ ended, failure }: MemberNode): void {
  assert.ok(ended?.error instanceof DeniedError, String(ended?.error));
  assert.match(failure, /Node 2 was removed from its cluster: .*with an empty data directory/);
}

describe("a joiner that was added and removed before the leader reached it", () => {
  it("learns of the removal after the partition ends, and stops permanently", async () => {
    const world = await OrphanWorld.unreached();
    await world.change(REMOVAL);
    await world.pass(5_000);
    world.cut(2, [1], true);
    await world.until(() => world.node(2).ended !== null);
    checkRemoved(world.node(2));
    assert.equal(await world.isRemoved(), true);
    const again = await world.startUntilEnded(2);
    checkRemoved(again);
    assert.equal(membersSeen(world.node(1)), "[[1],[]]", "it was not added again");
  });

  it("learns of the removal after a restart", async () => {
    const world = await OrphanWorld.unreached();
    world.kill(2);
    await world.change(REMOVAL);
    world.cut(2, [1], true);
    const node = await world.startUntilEnded(2);
    checkRemoved(node);
    assert.equal(membersSeen(world.node(1)), "[[1],[]]");
  });

  for (const isDown of [false, true]) {
    const how = isDown ? "started again" : "as it runs";
    it(`joins if its id is added to the cluster again, ${how}`, async () => {
      const world = await OrphanWorld.unreached();
      if (isDown) world.kill(2);
      await world.write(2);
      await world.change(REMOVAL);
      await world.write(2);
      await world.change(change("add", 2));
      world.cut(2, [1], true);
      if (isDown) world.start(2);
      await world.settledAndWorking([1, 2]);
      assert.equal(world.node(2).ended, null, "the removal is from an earlier membership");
      // It also ignores the old removal when it replays its log after a restart.
      world.start(2);
      await world.settled([1, 2]);
    });
  }

  it("stops if another data directory now has its id", async () => {
    const world = await OrphanWorld.unreached();
    await world.change(REMOVAL);
    await world.change({ ...change("add", 2), instanceId: "f".repeat(32) });
    world.cut(2, [1], true);
    await world.until(() => world.node(2).ended !== null);
    assert.match(world.node(2).failure, /is registered with another data directory/);
  });

  it("completes the join if it has not been removed, and its repeated join request causes no configuration change", async () => {
    const world = await OrphanWorld.unreached();
    const { configurationIndex } = world.leader!.raft!.status();
    await world.pass(5_000);
    world.cut(2, [1], true);
    await world.until(() =>
      (world.node(2).text.match(/Join request accepted/g) ?? []).length === 2
    );
    assert.equal(world.leader!.raft!.status().configurationIndex, configurationIndex);
    await world.settledAndWorking([1, 2]);
  });
});
