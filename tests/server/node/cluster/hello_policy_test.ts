/** Tests which handshakes a node accepts, and the reason it gives for a rejection. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  checkHello,
  commonProtocol,
  type HelloPolicy,
} from "../../../../src/server/node/cluster/hello_policy.ts";
import type { Hello } from "../../../../src/wire/messages/hello.ts";
import { plainHello } from "../../../kit/plain_messages.ts";

const CLUSTER = "0123456789abcdef0123456789abcdef";
const OTHER_CLUSTER = "ffffffffffffffffffffffffffffffff";
const FORMER_CLUSTER = "eeeeeeeeeeeeeeeeeeeeeeeeeeeeeeee";
const INSTANCE = "11111111111111111111111111111111";
const OTHER_INSTANCE = "22222222222222222222222222222222";

const policy: HelloPolicy = {
  nodeId: 1,
  clusterId: CLUSTER,
  clusterName: "blue",
  instanceId: "33333333333333333333333333333333",
  formerClusterIds: [FORMER_CLUSTER],
  instanceOf: (id) => id === 2 ? INSTANCE : null,
  isMember: (id) => id >= 1 && id <= 3,
  viewState: { phase: "running", latestIndex: 20, committedIndex: 10 },
  format: 1,
};

const forming: HelloPolicy = {
  ...policy,
  viewState: { phase: "forming", latestIndex: 0, committedIndex: null },
};

/** Node 1 was added by configuration 25. */
const joining: HelloPolicy = {
  ...policy,
  isMember: () => false,
  instanceOf: () => null,
  viewState: { phase: "joining", latestIndex: 25, committedIndex: null },
};

const peer: Hello = {
  ...plainHello,
  role: "peer",
  clusterId: CLUSTER,
  clusterName: "blue",
  nodeId: 2,
  instanceId: INSTANCE,
  address: "10.0.0.2:7238",
  targetNodeId: 1,
};

const client = plainHello;

const accepted: readonly (readonly [string, Hello])[] = [
  ["a member with its registered data directory", peer],
  ["a member that connects for the first time", { ...peer, nodeId: 3, instanceId: OTHER_INSTANCE }],
  ["a peer of the previous release", { ...peer, protocolMin: 12, protocolMax: 13 }],
  ["a client of protocol version 12", { ...client, protocolMin: 12, protocolMax: 12 }],
  ["a peer that also supports newer protocol versions", { ...peer, protocolMax: 14 }],
  ["a client that declares no format", { ...client, formatMax: 1 }],
  ["a peer that specifies no target node", { ...peer, targetNodeId: 0 }],
  ["a client that specifies no cluster or node", client],
  ["a client that expects this cluster", { ...client, clusterId: CLUSTER }],
  ["a client that expects this node", { ...client, targetNodeId: 1 }],
];

const refused: readonly {
  readonly name: string;
  readonly hello: Hello;
  readonly refusal: string;
  readonly reason: RegExp;
}[] = [
  {
    name: "a peer that supports only newer protocol versions",
    hello: { ...peer, protocolMin: 14, protocolMax: 15 },
    refusal: "noCommonVersion",
    reason: /Node 1 supports protocol versions up to 13, but the connecting side supports 14 to 15/,
  },
  {
    name: "a peer that is not a member",
    hello: { ...peer, nodeId: 4, instanceId: OTHER_INSTANCE },
    refusal: "unknownMember",
    reason: /Node 4 is not a member of this cluster: check its id, and that every node was started/,
  },
  {
    name: "a peer of another cluster",
    hello: { ...peer, clusterId: OTHER_CLUSTER, clusterName: "green" },
    refusal: "wrongCluster",
    reason:
      /belongs to cluster "blue" \(0123.*\), but the connecting side expects "green" \(ffff.*\): check/,
  },
  {
    name: "a peer of the cluster that this cluster replaced",
    hello: { ...peer, clusterId: FORMER_CLUSTER },
    refusal: "formerCluster",
    reason: /e{32} was replaced by cluster 0123.* from the data on node 1/,
  },
  {
    name: "a peer without a cluster id",
    hello: { ...peer, clusterId: "" },
    refusal: "wrongCluster",
    reason: /check the addresses/,
  },
  {
    name: "a client of another cluster",
    hello: { ...client, clusterId: OTHER_CLUSTER },
    refusal: "wrongCluster",
    reason: /check the addresses.*restart/,
  },
  {
    name: "a client of the cluster that this cluster replaced",
    hello: { ...client, clusterId: FORMER_CLUSTER },
    refusal: "formerCluster",
    reason: /restart/,
  },
  {
    name: "a peer that expects another node",
    hello: { ...peer, targetNodeId: 3 },
    refusal: "wrongNode",
    reason: /This is node 1, not node 3: check the addresses/,
  },
  {
    name: "a client that expects another node",
    hello: { ...client, targetNodeId: 3 },
    refusal: "wrongNode",
    reason: /This is node 1, not node 3/,
  },
  {
    name: "a peer with this node's own id",
    hello: { ...peer, nodeId: 1 },
    refusal: "wrongNode",
    reason: /have the id 1: give every node a unique id/,
  },
  {
    name: "a known id with another data directory",
    hello: { ...peer, instanceId: OTHER_INSTANCE },
    refusal: "wrongInstance",
    reason: /Node 2 is registered with another data directory \(1111.*no record of its votes/,
  },
  {
    name: "a known id without a data directory",
    hello: { ...peer, instanceId: "" },
    refusal: "wrongInstance",
    reason: /Node 2 is registered with another data directory/,
  },
];

describe("checkHello", () => {
  for (const [name, hello] of accepted) {
    it(`accepts ${name}`, () => {
      const verdict = { refusal: "none", reason: "", configurationIndex: 0 };
      assert.deepEqual(checkHello(hello, policy), verdict);
    });
  }

  for (const { name, hello, refusal, reason } of refused) {
    it(`rejects ${name}`, () => {
      const verdict = checkHello(hello, policy);
      assert.equal(verdict.refusal, refusal);
      assert.match(verdict.reason, reason);
    });
  }

  it("gives a peer or client of an unsupported release a reason code", () => {
    const hellos = [
      { ...peer, protocolMin: 12, protocolMax: 12 },
      { ...client, protocolMin: 11, protocolMax: 11 },
      { ...peer, protocolMin: 1, protocolMax: 10, formatMax: 8 },
      { ...client, protocolMin: 1, protocolMax: 10, formatMax: 8 },
    ];
    for (const hello of hellos) {
      const { refusal, reasonCode } = checkHello(hello, policy);
      assert.deepEqual([refusal, reasonCode], ["noCommonVersion", "release_unsupported"]);
    }
  });

  it("notifies a removed member, with the committed configuration index", () => {
    const unknown = { ...peer, nodeId: 4 };
    for (const configurationIndex of [1, 9, 10]) {
      const verdict = checkHello({ ...unknown, configurationIndex }, policy);
      assert.deepEqual([verdict.refusal, verdict.configurationIndex], ["removedMember", 10]);
    }
  });

  it("reports removal rather than a version mismatch to an older removed node", () => {
    const check = (nodeId: number) => {
      const older = { ...peer, nodeId, formatMax: 13, configurationIndex: 9 };
      return checkHello(older, { ...policy, format: 14 }).refusal;
    };
    assert.deepEqual([check(2), check(4)], ["noCommonVersion", "removedMember"]);
  });

  it("a lagging node accepts a peer that a newer configuration may have added", () => {
    const unknown = { ...peer, nodeId: 4 };
    const check = (configurationIndex: number, by = policy) =>
      checkHello({ ...unknown, configurationIndex }, by).refusal;
    assert.equal(check(11), "none", "uncommitted entries may be overwritten");
    assert.equal(check(30), "none");
    const restarted = { ...policy, viewState: { ...policy.viewState, committedIndex: null } };
    assert.equal(check(1, restarted), "none", "nothing is known to be committed");
    assert.equal(check(30, forming), "unknownMember", "only the list counts");
  });

  it("accepts a known node id with a new data directory only if the peer has a newer configuration", () => {
    const other = { ...peer, instanceId: OTHER_INSTANCE };
    const check = (configurationIndex: number, by = policy) =>
      checkHello({ ...other, configurationIndex }, by).refusal;
    assert.deepEqual([check(0), check(20), check(21)], ["wrongInstance", "wrongInstance", "none"]);
    assert.equal(check(21, forming), "wrongInstance");
  });

  it("rejects a member id with no recorded data directory, unless the peer's configuration is newer", () => {
    const free: HelloPolicy = { ...policy, instanceOf: () => "" };
    const check = (configurationIndex: number) =>
      checkHello({ ...peer, configurationIndex }, free).refusal;
    assert.deepEqual([check(0), check(10)], ["unknownMember", "removedMember"]);
    assert.equal(check(21), "none", "a newer configuration may have given it the slot");
  });

  it("a joining node rejects peers whose configuration predates its join, as they may mistake it for an earlier node with its id", () => {
    const check = (configurationIndex: number, by = joining) =>
      checkHello({ ...peer, configurationIndex }, by).refusal;
    assert.deepEqual([check(0), check(24), check(25)], ["notReady", "notReady", "none"]);
    const asking = { ...joining, viewState: { ...joining.viewState, latestIndex: 0 } };
    assert.equal(check(0, asking), "notReady", "it was not added yet");
    assert.equal(check(9, asking), "notReady");
  });

  it("rejects every handshake if the node has no cluster yet", () => {
    for (const hello of [peer, client]) {
      assert.equal(checkHello(hello, { ...joining, clusterId: "" }).refusal, "notReady");
    }
  });

  it("reports a version mismatch first, because other fields cannot be trusted", () => {
    const hello = { ...peer, protocolMin: 14, protocolMax: 14, clusterId: OTHER_CLUSTER };
    assert.equal(checkHello(hello, policy).refusal, "noCommonVersion");
  });
});

describe("commonProtocol", () => {
  it("is the newest version that both sides support", () => {
    assert.equal(commonProtocol({ ...client, protocolMin: 12, protocolMax: 12 }), 12);
    assert.equal(commonProtocol({ ...peer, protocolMax: 14 }), 13);
  });
});
