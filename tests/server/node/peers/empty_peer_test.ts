import assert from "node:assert/strict";
import { it } from "node:test";
import { assessFromNode } from "../../../../src/client/health/verdict.ts";
import { addressOf, MembershipWorld } from "../cluster/membership_world.ts";

it("a node's health report distinguishes a peer without data from an unreachable peer", async () => {
  const world = new MembershipWorld("empty");
  const ids = [1, 2, 3];
  const formation = {
    kind: "peers",
    peers: ids.map((id) => ({ id, address: addressOf(id) })),
  } as const;
  for (const id of ids) world.start(id, { formation });
  await world.settled(ids);
  const codes = () =>
    assessFromNode(world.node(1).raft!.status()).findings
      .flatMap(({ code, actions }) => [code, ...actions.map((action) => action.code)]);
  for (const id of [2, 3]) world.kill(id);
  await world.pass(5_000);
  assert.ok(codes().includes("member_unreachable"));
  // The empty nodes keep running, because no cluster accepts their join request.
  const joining = { kind: "join", endpoints: [addressOf(9)], learner: false } as const;
  for (const id of [2, 3]) world.start(id, { formation: joining, dataPath: "/new" });
  await world.pass(10_000);
  assert.deepEqual(codes().filter((code) => /unreachable|recover/.test(code)), ["recover_cluster"]);
  for (const id of [2, 3]) world.kill(id);
  await world.pass(10_000);
  assert.ok(codes().includes("member_unreachable"));
});
