import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { MembershipView } from "../../../../src/core/consensus/consensus.ts";
import { Members } from "../../../../src/server/node/cluster/members.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import type { Hello, HelloReply } from "../../../../src/wire/messages/hello.ts";
import type { Identity } from "../../../../src/wire/messages/storage_codec.ts";
import { DriverClock } from "../../../core/driver/driver_world.ts";
import { configurationOf } from "../../../../src/tools/simulator/cores/log.ts";
import { SAMPLE_IDENTITY } from "../../../core/storage/sample_identity.ts";
import { IdentityWriter } from "../../../../src/server/node/cluster/identity_writer.ts";
import { PeerAddresses } from "../../../../src/server/node/cluster/peer_addresses.ts";
import { SupersededCluster } from "../../../../src/server/node/cluster/superseded_cluster.ts";
import { drainMicrotasks } from "../../../kit/microtask_drain.ts";

const JOINING: Identity = {
  ...SAMPLE_IDENTITY,
  nodeId: 4,
  instanceId: "4".repeat(32),
  born: false,
};

interface NodeState {
  driver: object | null;
}

/** Creates Members for a stub of node 4. `changes` overrides fields of the stub. */
function membersOf(changes: object): { readonly members: Members; readonly node: NodeState } {
  const directory = { identity: JOINING };
  const state: NodeState = { driver: null };
  const deps = {
    options: { nodeId: 4 },
    storage: { log: { sync: (done: (error: null) => void) => done(null) } },
    directory,
    clock: new DriverClock(),
    logger: silentLogger,
    timing: { electionTimeoutMs: 300 },
    ownAddress: () => "node-4:7238",
    driver: () => state.driver,
    transport: { setPeers: () => {}, isConnected: () => false },
    onChanged: () => {},
    changed: () => members.applyConfiguration(),
    fail: (error: Error) => assert.fail(error),
    ...changes,
  };
  const members: Members = new Members(
    {
      ...deps,
      identityWriter: new IdentityWriter(deps as never),
      peerAddresses: new PeerAddresses(deps as never),
      superseded: new SupersededCluster(deps as never),
    } as never,
  );
  return { members, node: state };
}

/** Marks the node as running with the given membership. */
function run(node: NodeState, membership: MembershipView): void {
  node.driver = { consensus: { membership, peers: [] } };
}

describe("members", () => {
  it("a joining node is initialized only after its membership entry is durable", async () => {
    const saved: Identity[] = [];
    const directory = {
      identity: JOINING,
      saveIdentity: (identity: Identity) => Promise.resolve(void saved.push(identity)),
    };
    let isDurable = (): void => {};
    const log = { sync: (done: (error: null) => void) => void (isDurable = () => done(null)) };
    const { members, node } = membersOf({ directory, storage: { log } });
    const latest = { index: 9, configuration: configurationOf([1, 2, 3], { learners: [4] }) };
    const membership: MembershipView = {
      latest,
      committed: { index: 1, configuration: configurationOf([1, 2, 3]) },
      hasJoined: true,
      isRemoved: false,
    };
    members.joining();
    run(node, membership);
    members.applyConfiguration();
    await drainMicrotasks();
    assert.deepEqual(saved, [], "the membership entry is not durable yet");
    isDurable();
    await drainMicrotasks();
    assert.deepEqual(saved.map(({ born }) => born), [true]);
  });

  for (const [kind, earlier] of [["restored", ""], ["moved", "old:7238"]] as const) {
    it(`a ${kind} node keeps its stored address after it replays an earlier configuration`, async () => {
      const at = (address: string) => [{ id: 4, address, instanceId: JOINING.instanceId }];
      const stored: string[] = [];
      const directory = {
        identity: { ...JOINING, born: true, members: at("node-4:7238") } as Identity,
        saveIdentity: (identity: Identity) => {
          directory.identity = identity;
          return Promise.resolve(void stored.push(identity.members[0]!.address));
        },
      };
      const { members, node } = membersOf({ directory });
      const entry = (index: number, address: string) => ({
        index,
        configuration: { ...configurationOf([4]), voters: at(address) },
      });
      const latest = entry(3, "node-4:7238");
      for (const committed of [entry(1, earlier), latest]) {
        run(node, { latest, committed, hasJoined: true, isRemoved: false });
        members.applyConfiguration();
      }
      await drainMicrotasks();
      assert.deepEqual(directory.identity.members, at("node-4:7238"));
      assert.ok(!stored.includes(""), "a crash at any time leaves an address");
    });
  }

  it("a lagging node remembers a rejoined member's new data directory from an earlier handshake", () => {
    const { members, node } = membersOf({ directory: { identity: { ...JOINING, joinIndex: 1 } } });
    const learn = (index: number): void => {
      const known = { index, configuration: configurationOf([1, 2, 4]) };
      run(node, { latest: known, committed: known, hasJoined: false, isRemoved: false });
    };
    learn(1);
    const instanceId = "a".repeat(32);
    assert.throws(() => members.checkInstance(2, instanceId), /another data directory/);
    const hello = { nodeId: 2, instanceId, address: "node-2:7238", configurationIndex: 9 };
    members.recordHello(hello as Hello);
    members.onPeerLost(2);
    assert.throws(() => members.checkInstance(2, "b".repeat(32)), /another data directory/);
    members.checkInstance(2, instanceId);
    // Once the log reaches that index, only the log decides which instance has the id.
    members.onPeerLost(2);
    learn(9);
    assert.throws(() => members.checkInstance(2, instanceId), /another data directory/);
  });

  it("a running node logs a warning and keeps running if a peer expects it to have a different data directory", () => {
    const lines: [string, unknown][] = [];
    const warn = (message: string, fields?: object) =>
      void lines.push([message, (fields as { readonly peer?: number }).peer]);
    const clock = new DriverClock();
    const { members, node } = membersOf({
      directory: { identity: { ...JOINING, born: true, joinIndex: 1 } },
      clock,
      logger: { ...silentLogger, warn },
    });
    const configuration = configurationOf([1, 2, 4]);
    const told = { index: 1, configuration };
    members.onRejectedBy(1, { refusal: "notReady" } as HelloReply);
    const membership = { latest: told, committed: told, peers: [], isRemoved: false };
    run(node, { ...membership, hasJoined: false });
    members.applyConfiguration();
    lines.length = 0;
    const reply = { refusal: "wrongInstance", reason: "another directory" } as HelloReply;
    for (let round = 0; round < 5; round += 1) {
      members.onRejectedBy(2, reply);
      clock.atMs += 1_000;
    }
    assert.deepEqual(lines.map(([, peer]) => peer), [2], "it is logged once");
    assert.match(lines[0]![0], /A peer has this node registered with another data directory/);
    assert.deepEqual(members.notes.map(({ code }) => code), ["peer_refused"]);
    assert.match(members.notes[0]!.message, /^node 2 refuses this node, .*another data directory/);
    members.connected(2);
    assert.deepEqual(members.notes, []);
    members.onRejectedBy(2, reply);
    assert.equal(lines.length, 2, "it is logged again");
  });

  it("a bootstrapping node stops as soon as a peer rejects its data directory (wrongInstance)", async () => {
    const error = await new Promise<Error>((fail) => {
      const { members } = membersOf({ fail });
      const reply = { refusal: "wrongInstance", reason: "forgotten", address: "" };
      members.onRejectedBy(2, reply as HelloReply);
    });
    assert.match(error.message, /Peer 2 rejected this node: forgotten/);
  });
});
