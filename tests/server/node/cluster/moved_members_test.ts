/** Members restarted at new addresses reconnect, and the cluster records the new addresses. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { NodeId } from "../../../../src/base/types.ts";
import { type MemberNode, MembershipWorld } from "./membership_world.ts";

const PORT = 7300;
const IDS: readonly NodeId[] = [1, 2, 3];

function addressesSeen({ raft }: MemberNode): string[] {
  return raft!.status().members.map(({ address }) => address);
}

describe("members that moved", () => {
  it("reconnect through otherAddresses if all of them moved at once", async () => {
    const world = await MembershipWorld.grown("fleet", 3);
    for (const id of IDS) world.kill(id);
    const otherAddresses = IDS.map((id) => ({ id, address: `node-${id}:${PORT}` }));
    for (const id of IDS) world.start(id, { port: PORT, otherAddresses });
    await world.settled(IDS);
    const want = otherAddresses.map(({ address }) => address);
    await world.until(() =>
      IDS.every((id) => String(addressesSeen(world.node(id))) === String(want))
    );
    await world.works(IDS);
  });

  it("need no manual address update if only one member changed its address, because it reports the new address itself", async () => {
    const world = await MembershipWorld.grown("one", 3);
    world.start(3, { port: PORT });
    await world.until(() => addressesSeen(world.node(1))[2] === `node-3:${PORT}`);
    await world.settledAndWorking(IDS);
  });

  it("reconnect and update their addresses in a two-node cluster after both restart on new ports", async () => {
    const world = await MembershipWorld.grown("two", 2);
    const pair = [1, 2];
    for (const id of pair) world.kill(id);
    const otherAddresses = pair.map((id) => ({ id, address: `node-${id}:${PORT}` }));
    for (const id of pair) world.start(id, { port: PORT, otherAddresses });
    await world.until(() =>
      pair.every((id) =>
        world.node(id).raft !== null &&
        addressesSeen(world.node(id)).every((address) => address.endsWith(`:${PORT}`))
      )
    );
    assert.equal(world.node(1).ended, null);
  });
});
