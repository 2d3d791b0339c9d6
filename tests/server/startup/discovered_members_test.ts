import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { toDrillId } from "../../../src/base/drill_id.ts";
import { discoveredClusterId } from "../../../src/server/startup/cluster_id.ts";
import { decideStartup } from "../../../src/server/startup/decide_startup.ts";
import type { BackupFacts, Probe } from "../../../src/server/startup/startup_facts.ts";
import type { BootstrapState } from "../../../src/wire/messages/bootstrap_state.ts";
import {
  addressOf,
  emptyNode,
  memberOf,
  membersOf,
  probe,
  RESTORE_AFTER_MS,
  stateOf,
  UNREACHABLE,
} from "./startup_kit.ts";

interface Given {
  own?: Partial<BootstrapState>;
  expect?: number | null;
  discoveryFailure?: string | null;
  backups?: BackupFacts | null;
}

/** The decision of node 2. */
function decide(probes: readonly Probe[], given: Given = {}) {
  const { own, expect = 3, discoveryFailure = null, backups = null } = given;
  const formation = { kind: "find", expect } as const;
  return decideStartup({
    options: { clusterName: "c", nodeId: 0, address: addressOf(2), formation },
    directory: { kind: "empty", own: stateOf(2, own), formingClusterId: null },
    probes,
    discoveryFailure,
    backups,
  });
}

/** The reason code if there is one, and the action otherwise. */
function codeOf(probes: readonly Probe[], given?: Given): string {
  const decision = decide(probes, given);
  return "reason" in decision ? decision.reason.code : decision.action;
}

const peer = (number: number, more?: Partial<BootstrapState>) =>
  probe(number, emptyNode(number, more));
const inbound = (one: Probe): Probe => ({ ...one, source: "inbound" });
const member = (number: number, clusterId: string) => probe(number, { kind: "member", clusterId });
const initial = membersOf(1, 2, 3);
const written = { founders: initial, isWritten: true };
const two = [peer(1), peer(3)];
const backups: BackupFacts = {
  restoreLatest: true,
  allowNew: true,
  restoreAfterMs: RESTORE_AFTER_MS,
  listing: {
    kind: "listed",
    latest: "backup",
    backupClusterIds: ["ab"],
    clusters: [{ clusterId: "ab", isCurrent: true, addresses: [] }],
  },
};

describe("decideStartup with discovery", () => {
  it("joins the cluster found at a configured address, even if the node had already agreed to another initial member list or cluster id", () => {
    const probes = [...two, probe(9, UNREACHABLE), member(4, "ab")];
    for (const own of [{}, written, { knownClusterId: "cd" }]) {
      assert.deepEqual(decide(probes, { own }), { action: "join", clusterId: "ab" });
    }
  });

  it("neither joins a cluster that is seen only on inbound connections nor creates a second one", () => {
    const dialer = inbound(member(4, "ab"));
    assert.equal(codeOf([...two, dialer]), "foreign_cluster");
    assert.deepEqual(decide([dialer, member(5, "cd")]), { action: "join", clusterId: "cd" });
  });

  it("joins the cluster of a peer that connected to it if that cluster's id is already known to the node", () => {
    assert.equal(codeOf([inbound(member(4, "ab"))], { own: { knownClusterId: "ab" } }), "join");
  });

  it("joins a cluster found through its backups only if that cluster lists this node's address", () => {
    for (const source of ["recorded", "inbound"] as const) {
      const [before, after] = [memberOf("ab", [2, 4, 5], 7), memberOf("ab", [4, 5], 9)];
      const seeing = (...results: Probe["result"][]) =>
        codeOf([...two, ...results.map((one, at) => probe(4 + at, one, { source }))], { backups });
      assert.equal(seeing(before), "join");
      assert.equal(seeing(after), "not_a_member");
      assert.equal(seeing(after, before), "not_a_member");
      assert.equal(seeing({ kind: "member", clusterId: "ab" }), "not_a_member");
    }
  });

  it("joins a cluster found through its backups if a configured peer is joining it too", () => {
    const recorded = probe(4, memberOf("ab", [3, 4]), { source: "recorded" });
    const joining = peer(3, { knownClusterId: "ab" });
    assert.equal(codeOf([joining, recorded], { backups }), "join");
    assert.equal(codeOf([inbound(joining), recorded], { backups }), "not_a_member");
  });

  it("creates no cluster while a member responds at a recorded address, whatever the flags are", () => {
    const clusters = [{ clusterId: "ab", isCurrent: true, addresses: [addressOf(4)] }];
    const listing = { ...backups.listing, clusters };
    // "cd" was recovered from "ab" after the backups were copied.
    for (const clusterId of ["ab", "cd"]) {
      const probes = [...two, probe(4, memberOf(clusterId, [4]), { source: "recorded" })];
      for (const flags of [{}, { restoreAfterMs: 0 }, { restoreLatest: false }]) {
        assert.equal(
          codeOf(probes, { backups: { ...backups, ...flags, listing } }),
          "not_a_member",
        );
      }
    }
  });

  it("never lets a node in a restore drill join or replace a real cluster", () => {
    const drill = { backups: { ...backups, allowNew: false, restoreFrom: "original" } };
    const drillId = toDrillId("0".repeat(32));
    assert.equal(codeOf([member(1, drillId)], drill), "join");
    assert.equal(codeOf([member(1, "cd")], drill), "not_a_drill");
    assert.equal(codeOf(two, { ...drill, own: { knownClusterId: drillId } }), "propose");
    assert.equal(codeOf(two, { ...drill, own: { knownClusterId: "ab" } }), "cluster_lost");
  });

  it("waits if two clusters respond", () => {
    assert.equal(codeOf([member(1, "ab"), member(3, "cd")]), "two_clusters");
    assert.equal(codeOf([inbound(member(1, "ab")), member(3, "cd")], { backups }), "two_clusters");
  });

  it("recreates a lost cluster whose id a node remembers only if a backup of that same cluster exists", () => {
    const own = { knownClusterId: "ab" };
    assert.equal(codeOf(two, { own }), "cluster_lost");
    assert.equal(codeOf([...two, peer(4, own)]), "cluster_lost");
    assert.equal(codeOf(two, { own, backups }), "propose");
    assert.equal(codeOf(two, { own: { knownClusterId: "cd" }, backups }), "cluster_lost");
  });

  it("creates no cluster until every probe is conclusive", () => {
    const withFourth = (result: Probe["result"]) => codeOf([...two, probe(4, result)]);
    assert.equal(withFourth(UNREACHABLE), "unreachable");
    assert.equal(withFourth({ kind: "untrusted", detail: "" }), "untrusted");
    assert.equal(withFourth({ kind: "other_name", clusterName: "d" }), "other_name");
    assert.equal(withFourth({ kind: "joining", nodeId: 4 }), "peer_not_ready");
    assert.equal(withFourth({ kind: "forming", clusterId: "ab" }), "peer_not_ready");
    const unplaced = { kind: "empty", nodeId: 0, address: "", state: stateOf(4) } as const;
    assert.equal(withFourth(unplaced), "peer_not_ready");
    assert.equal(withFourth(emptyNode(4, stateOf(2))), "copied_directory");
    assert.equal(withFourth(emptyNode(4, { restores: true })), "backups_differ");
    assert.equal(codeOf(two, { discoveryFailure: "timed out" }), "discovery_failed");
  });

  it("never bootstraps a cluster on a learner or witness, and does not count such peers toward the expected number of nodes", () => {
    assert.equal(codeOf(two, { expect: null }), "no_member");
    const learner = probe(4, { kind: "joining", nodeId: 0 });
    assert.equal(codeOf([...two, learner]), "propose");
    assert.equal(codeOf([peer(1), learner]), "too_few_nodes");
  });

  it("counts a node that responds at several addresses only once towards the expected number of nodes", () => {
    const again = { ...peer(1), address: "other:7238" };
    assert.equal(codeOf([peer(1), again, probe(2, { kind: "self" })]), "too_few_nodes");
  });

  it("proposes the nodes with the lowest instance ids as initial members, and assigns node ids in natural sort order of their addresses", () => {
    const members = membersOf(2, 9, 10);
    assert.deepEqual(decide([peer(11), peer(10, { founders: members }), peer(9)]), {
      action: "propose",
      members,
      lacking: [members[1]],
      restores: false,
    });
    assert.equal(codeOf([peer(1)], { expect: 1 }), "others_create");
  });

  it("picks peers known only from their inbound connections as initial members only if discovery finds too few other nodes", () => {
    const membersWith = (probes: Probe[]) => Reflect.get(decide(probes), "members");
    assert.deepEqual(membersWith([inbound(peer(1)), peer(3), peer(4)]), membersOf(2, 3, 4));
    assert.deepEqual(membersWith(two.map(inbound)), initial);
  });

  it("does not bootstrap if a node that connected to this one proposes a different set of initial members", () => {
    const rival = inbound(peer(4, { founders: membersOf(4, 5, 6) }));
    assert.equal(codeOf([...two, rival]), "others_create");
  });

  it("adopts the initial member list that peers have stored, if it is usable and has the right size", () => {
    const open = { founders: membersOf(2, 3, 4), isWritten: true };
    const expected = { action: "propose", members: open.founders, lacking: [], restores: false };
    assert.deepEqual(decide([peer(1), peer(3, open), peer(4, open)]), expected);
    assert.deepEqual(decide([peer(1, written), peer(3, open), peer(4, open)]), expected);
    assert.equal(codeOf([peer(3, open)], { expect: 2 }), "expect_differs");
  });

  it("bootstraps after all initial members have committed to the member list, or after one of them has bootstrapped", () => {
    const own = written;
    assert.equal(codeOf([peer(1, written), peer(3, written)], { own }), "bootstrap");
    assert.equal(
      codeOf([peer(1, written), peer(3, { founders: initial })], { own }),
      "members_not_agreed",
    );
    assert.equal(codeOf([peer(1, written), peer(4), peer(5)], { own }), "members_not_agreed");
    assert.equal(codeOf([member(1, discoveredClusterId("c", initial))], { own }), "bootstrap");
  });

  it("waits for the first initial member to restore the backup, and withdraws from the member list if that member's disk was replaced", () => {
    const own = { ...written, restores: true };
    assert.equal(codeOf([peer(1, own), peer(3, own)], { own, backups }), "others_create");
    assert.equal(codeOf([peer(1, own), peer(3, own)], { own: written }), "members_not_agreed");
    assert.equal(codeOf([peer(1, stateOf(7)), peer(3, own)], { own, backups }), "withdraw");
  });

  it("restores from backup with only a majority of the expected nodes once the wait for the unreachable ones has expired", () => {
    const expired = (number: number) =>
      probe(number, UNREACHABLE, { inconclusiveMs: RESTORE_AFTER_MS });
    assert.equal(codeOf([peer(1), probe(3, UNREACHABLE)], { backups }), "may_be_alive");
    assert.equal(codeOf([peer(1), expired(3)], { backups }), "propose");
    assert.equal(codeOf([expired(1), expired(3)], { backups }), "too_few_nodes");
  });
});

describe("discoveredClusterId", () => {
  it("differs for other data directories at the same addresses", () => {
    const others = initial.map((one) => ({ ...one, instanceId: stateOf(one.id + 3).instanceId }));
    assert.notEqual(discoveredClusterId("c", others), discoveredClusterId("c", initial));
  });
});
