/** The advice for a node whose id is taken must never suggest removing a healthy node. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { COPY_SETTINGS_FIX } from "../../../../src/base/advice/server_advice.ts";
import { cliFixLines } from "../../../../src/base/errors.ts";
import { Raft } from "../../../../src/server/library/raft.ts";
import type { ClusterFormation } from "../../../../src/server/node/options/node_options.ts";
import { addressOf, MembershipWorld } from "./membership_world.ts";
import { CounterMachine } from "../../../core/state_machine/counter_machine.ts";

const JOIN: ClusterFormation = { kind: "join", endpoints: [addressOf(1)], learner: false };

/** Starts a new machine as node 3, and returns its error message and suggested fix. */
async function refusalOf(world: MembershipWorld, formation: ClusterFormation): Promise<string> {
  const runtime = world.world.addMachine("new").boot();
  await world.settle(runtime.files.makeDirectory("/raft4"));
  const commandLine = { named: [], flags: ["--state-machine", "my file.ts"] };
  const options = {
    nodeId: 3,
    stateMachine: new CounterMachine(),
    dataPath: "/raft3",
    listen: "new:7238",
    formation,
    commandLine,
  };
  const logger = { debug() {}, info() {}, warn() {}, error() {} };
  const raft = await world.settle(Raft.start({ runtime, logger, ...options }));
  const { error } = await world.settle(raft.stopped);
  return [error!.message, ...cliFixLines(error!)].join("\n");
}

const OFFER = "raft start --id 4 --data /raft4-2 --join node-1:7238 --listen new:7238 " +
  "--state-machine 'my file.ts'";

describe("a new machine with an id that is in use", () => {
  const peers = [{ id: 1, address: addressOf(1) }, { id: 3, address: "new:7238" }];
  for (const formation of [JOIN, { kind: "peers", peers } as const]) {
    it(`is rejected with the address of the running node that has the id, and is offered a free id: ${formation.kind}`, async () => {
      const text = await refusalOf(await MembershipWorld.grown("up", 3), formation);
      assert.match(text, /^[^:]*: Node 3 is running at node-3:7238/);
      assert.ok(text.endsWith(`${OFFER}\n${COPY_SETTINGS_FIX}`), text);
      assert.doesNotMatch(text, /remove|replace/);
    });
  }

  it("is refused, but is not advised to remove the unreachable member that has the id, because that member may return", async () => {
    const world = await MembershipWorld.grown("down", 3);
    world.kill(3);
    await world.pass(5_000);
    const text = await refusalOf(world, JOIN);
    assert.match(text, /^[^:]*: Node 3 is registered at node-3:7238 and is unreachable/);
    assert.ok(text.split("\n")[1]!.endsWith(OFFER), text);
    assert.doesNotMatch(text, /raft member (?:remove|replace)/);
  });
});
