import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { clusterIdOf } from "../../../src/server/startup/cluster_id.ts";
import { decideStartup } from "../../../src/server/startup/decide_startup.ts";
import type { BackupFacts, Probe } from "../../../src/server/startup/startup_facts.ts";
import type { BootstrapState } from "../../../src/core/wire/messages/bootstrap_state.ts";
import {
  addressOf,
  emptyNode,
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
  wantsLatest: true,
  mayBeNew: true,
  restoreAfterMs: RESTORE_AFTER_MS,
  listing: {
    kind: "listed",
    latest: "backup",
    backupClusterIds: ["ab"],
    clusters: [{ clusterId: "ab", isCurrent: true, addresses: [] }],
  },
};

describe("decideStartup with discovery", () => {
  it("joins the cluster at a configured address, even if the node had committed to another member list or cluster", () => {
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

  it("joins a cluster seen on an inbound connection if the node or the backup destination knows its id", () => {
    const dialer = inbound(member(4, "ab"));
    assert.equal(codeOf([dialer], { own: { knownClusterId: "ab" } }), "join");
    assert.equal(codeOf([dialer], { backups }), "join");
  });

  it("waits if two clusters respond", () => {
    assert.equal(codeOf([member(1, "ab"), member(3, "cd")]), "two_clusters");
    assert.equal(codeOf([inbound(member(1, "ab")), member(3, "cd")], { backups }), "two_clusters");
  });

  it("creates a replacement for a cluster that the node remembers only if there is a backup of that cluster", () => {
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

  it("creates no cluster as a learner or witness, and ignores such peers", () => {
    assert.equal(codeOf(two, { expect: null }), "no_member");
    const learner = probe(4, { kind: "joining", nodeId: 0 });
    assert.equal(codeOf([...two, learner]), "propose");
    assert.equal(codeOf([peer(1), learner]), "too_few_nodes");
  });

  it("counts a data directory once, however many addresses it has", () => {
    const again = { ...peer(1), address: "other:7238" };
    assert.equal(codeOf([peer(1), again, probe(2, { kind: "self" })]), "too_few_nodes");
  });

  it("proposes the lowest instance ids, numbered in the natural order of addresses", () => {
    const members = membersOf(2, 9, 10);
    assert.deepEqual(decide([peer(11), peer(10, { founders: members }), peer(9)]), {
      action: "propose",
      members,
      lacking: [members[1]],
      restores: false,
    });
    assert.equal(codeOf([peer(1)], { expect: 1 }), "others_create");
  });

  it("includes nodes seen only on inbound connections as initial members only if too few nodes are configured", () => {
    const membersWith = (probes: Probe[]) => Reflect.get(decide(probes), "members");
    assert.deepEqual(membersWith([inbound(peer(1)), peer(3), peer(4)]), membersOf(2, 3, 4));
    assert.deepEqual(membersWith(two.map(inbound)), initial);
  });

  it("leaves the bootstrap to a node that dialed in and proposes other initial members", () => {
    const rival = inbound(peer(4, { founders: membersOf(4, 5, 6) }));
    assert.equal(codeOf([...two, rival]), "others_create");
  });

  it("adopts a member list that peers have committed to if it can still be completed and has the expected size", () => {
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
    assert.equal(codeOf([member(1, clusterIdOf("c", initial))], { own }), "bootstrap");
  });

  it("leaves the restore to the first member, unless that member's disk was replaced", () => {
    const own = { ...written, restores: true };
    assert.equal(codeOf([peer(1, own), peer(3, own)], { own, backups }), "others_create");
    assert.equal(codeOf([peer(1, own), peer(3, own)], { own: written }), "members_not_agreed");
    assert.equal(codeOf([peer(1, stateOf(7)), peer(3, own)], { own, backups }), "withdraw");
  });

  it("restores with a majority of the expected nodes after the wait has expired", () => {
    const expired = (number: number) =>
      probe(number, UNREACHABLE, { inconclusiveMs: RESTORE_AFTER_MS });
    assert.equal(codeOf([peer(1), probe(3, UNREACHABLE)], { backups }), "may_be_alive");
    assert.equal(codeOf([peer(1), expired(3)], { backups }), "propose");
    assert.equal(codeOf([expired(1), expired(3)], { backups }), "too_few_nodes");
  });
});

describe("clusterIdOf", () => {
  it("differs for other data directories at the same addresses", () => {
    const others = initial.map((one) => ({ ...one, instanceId: stateOf(one.id + 3).instanceId }));
    assert.notEqual(clusterIdOf("c", others), clusterIdOf("c", initial));
  });
});
