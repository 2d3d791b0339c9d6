/** See tests/cli/cluster/health_surfaces_test.ts for how the verdict is rendered. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { MemberStatus } from "../../../src/client/administration/probe_members.ts";
import {
  divergedReadMessage,
  divergenceMessage,
  UNDECIDED_STATE_FIX,
} from "../../../src/core/driver/driver_advice.ts";
import { libraryText } from "../../../src/base/advice.ts";
import { stuckAdvice } from "../../../src/base/advice/state_machine_advice.ts";
import { blockedRemovalMessage } from "../../../src/server/node/cluster/hold_advice.ts";
import { UNKNOWN_WITNESS } from "../../../src/server/node/status/witness_watch.ts";
import { downNode, memberOf, statusOf } from "../../cli/fake_status.ts";
import { note, type StateOptions, survey, verdictOf } from "./sample_states.ts";

/** The status, whether writes work, the tolerated failures, and the codes, in one line. */
function summaryOf(probes: readonly MemberStatus[]): string {
  const { status, canWrite, failuresTolerated, findings } = verdictOf(probes);
  return [status, `${canWrite}`, `${failuresTolerated}`, ...findings.map(({ code }) => code)]
    .join(" ");
}

function actionsOf(probes: readonly MemberStatus[]): string[] {
  return verdictOf(probes).findings.flatMap(({ actions }) => actions.map(({ code }) => code));
}

const witness = { ...UNKNOWN_WITNESS, id: 3 };
const alarmOf = (nodeId: number) => ({ alarms: [{ nodeId, index: 7, message: "differs" }] });
const stuckAt = (nodeId: number) => ({
  ...alarmOf(nodeId),
  stuck: [{ nodeId, index: 7, reason: "Why", passed: [] }],
});
const change = (outgoingVoters: number[], incomingVoters: number[]) => ({
  outgoingVoters,
  incomingVoters,
});

const states: Record<string, readonly [string, StateOptions]> = {
  "one voter": ["healthy true 0", { count: 1 }],
  "two voters": ["healthy true 0", { count: 2 }],
  "four voters": ["healthy true 1", { count: 4 }],
  "five voters": ["healthy true 2", { count: 5 }],
  "a learner that is down": ["degraded true 1 member_down", { count: 4, learners: [4], down: [4] }],
  "one of five voters down": ["degraded true 1 member_down", { count: 5, down: [2] }],
  "a follower that the leader cannot reach": [
    "degraded true 0 member_disconnected",
    { cuts: [[1, 3]] },
  ],
  "a voter that follows no leader": [
    "degraded true 0 member_not_following",
    { fields: { 3: { leaderId: 0 } } },
  ],
  "five voters with one missing connection": [
    "degraded true 1 link_down",
    { count: 5, cuts: [[2, 3]] },
  ],
  "five voters of which one reaches only the leader": [
    "degraded true 1 link_down link_down link_down",
    { count: 5, cuts: [[2, 3], [2, 4], [2, 5]] },
  ],
  "followers that are far behind": [
    "degraded true 0 member_lagging member_lagging",
    { fields: { 1: { lastIndex: 200_000 } } },
  ],
  "a follower that has applied all its entries, and receives no more": [
    "degraded true 0 member_lagging",
    {
      fields: { 1: { applyBehind: [3] }, 3: { lastIndex: 90, commitIndex: 90, appliedIndex: 90 } },
    },
  ],
  "a leader without a majority": ["no_quorum false 0 no_quorum member_down member_down", {
    down: [2, 3],
  }],
  "a leader whose last contact is old": [
    "no_quorum false 0 leader_unconfirmed",
    { count: 1, all: { leaderContactAgeMs: 20_000 } },
  ],
  "an election": ["no_quorum false 0 no_leader member_down", { leader: 0, down: [1] }],
  "followers that still name a leader that is down": [
    "no_quorum false 0 no_leader member_down",
    { down: [1], all: { leaderId: 1, role: "follower" } },
  ],
  "a learner that still names a leader that was removed": [
    "no_quorum false 0 no_leader no_quorum member_down",
    { leader: 0, learners: [3], down: [2], fields: { 3: { leaderId: 9 } } },
  ],
  "running voters without any connection": [
    "no_quorum false 0 no_leader no_quorum link_down link_down link_down",
    { leader: 0, cuts: [[1, 2], [1, 3], [2, 3]] },
  ],
  "a change from five voters to five others": [
    "degraded true 2 membership_change",
    { count: 6, all: { joint: true, ...change([1, 2, 3, 4, 5], [1, 2, 3, 4, 6]) } },
  ],
  "a change to three voters whose last entry is not committed": [
    "degraded true 0 membership_change",
    { all: change([1, 2], [1, 2, 3]) },
  ],
  "a leader that commits the last entry of a change without an old voter": [
    "degraded true 0 membership_change member_down",
    { down: [2], all: change([1, 2], [1, 2, 3]) },
  ],
  "restarted voters that do not know that the last change is committed": [
    "no_quorum false 0 no_leader member_down",
    { leader: 0, down: [1], all: change([1, 2], [1, 2, 3]) },
  ],
  "an election that only the voter with the last entry of a change can win": [
    "no_quorum false 0 no_leader member_down",
    {
      leader: 0,
      down: [1],
      all: change([1, 2], [1, 2, 3]),
      fields: { 2: { joint: true, configurationIndex: 8 }, 3: { configurationIndex: 9 } },
    },
  ],
  "a joint configuration without a majority of the old voters": [
    "no_quorum false 0 no_leader no_quorum membership_change member_down",
    { leader: 0, down: [1], all: { joint: true, ...change([1, 2], [1, 2, 3]) } },
  ],
  "a change from three voters to two": [
    "degraded true 0 membership_change",
    { all: { joint: true, ...change([1, 2, 3], [1, 2]) } },
  ],
  "one drained node": ["healthy true 0 drained", { learners: [3], all: { drained: [3] } }],
  "two drained nodes": [
    "degraded true 0 single_voter drained drained",
    { learners: [2, 3], all: { drained: [2, 3] } },
  ],
  "a diverged follower": ["degraded true 0 state_divergence", { all: alarmOf(2) }],
  "a stuck follower": ["degraded true 0 stuck", { fields: { 3: stuckAt(3) } }],
  "only stuck voters": [
    "no_quorum false 0 all_stuck stuck",
    { fields: { 1: stuckAt(1), 2: stuckAt(2), 3: stuckAt(3) } },
  ],
  "a majority of full disks": [
    "degraded false 0 writes_blocked disk_full disk_full",
    { fields: { 2: note("disk_full"), 3: note("disk_full") } },
  ],
  "full disks that only the leader reports": [
    "degraded false 0 writes_blocked disk_full disk_full unreachable_from_client",
    { hidden: [2, 3], fields: { 1: { withoutSpace: [2, 3] } } },
  ],
  "a follower that was rolled back": [
    "degraded true 0 member_rolled_back",
    { fields: { 1: { rolledBack: [3] } } },
  ],
  "a majority that was rolled back": [
    "degraded false 0 writes_blocked member_rolled_back member_rolled_back",
    { fields: { 1: { rolledBack: [2, 3] } } },
  ],
  "a full store that every server reports": ["degraded false 1 store_full", {
    all: note("store_full"),
  }],
  "a full store": ["degraded false 1 store_full", { fields: { 1: note("store_full") } }],
  "a note without a known code": ["degraded true 1 other", { fields: { 1: { notes: ["new"] } } }],
  "an address of another cluster": [
    "healthy true 1 other_cluster",
    { fields: { 1: note("other_cluster"), 2: note("other_cluster_fix") } },
  ],
  "a fork that every node reports": [
    "degraded true 1 forked_cluster",
    { all: { ...note("forked_cluster"), forkedClusterIds: ["f".repeat(32)] } },
  ],
  "a hidden follower that is replaying its log": [
    "degraded true 0 apply_behind unreachable_from_client",
    { hidden: [3], fields: { 1: { applyBehind: [3] } } },
  ],
  "a witness that covers for a slow server": [
    "degraded true 0 witness_active",
    { all: { witness: { ...witness, isCalled: true, standsInFor: [2] } } },
  ],
  "a follower that only the leader reports as replaying its log": [
    "degraded true 0 apply_behind",
    { fields: { 1: { applyBehind: [3] } } },
  ],
  "an idle witness that is still full": [
    "degraded true 0 witness_filling",
    { all: { witness: { ...witness, isFull: true } } },
  ],
  "a witness that leads": ["degraded false 0 witness_leading", { leader: 3, all: { witness } }],
};

describe("the health verdict", () => {
  for (const [title, [expected, options]] of Object.entries(states)) {
    it(`has the expected summary for ${title}`, () =>
      assert.equal(summaryOf(survey(options)), expected));
  }

  it("advises a rejoin only if the voters that were not rolled back have a quorum", () => {
    const advice = (rolledBack: number[]) =>
      verdictOf(survey({ fields: { 1: { rolledBack } } })).findings
        .flatMap(({ actions }) => actions.map(({ code }) => code));
    assert.deepEqual(advice([3]), ["replace_member"]);
    assert.deepEqual(advice([2, 3]), ["start_node", "start_node"]);
  });

  it("ignores the higher term of a removed node", () => {
    const members = [memberOf(7, { reachable: false }), memberOf(9)];
    const removed = statusOf({ nodeId: 9, role: "candidate", term: 8, leaderId: 0, members });
    assert.equal(summaryOf([...survey(), downNode(7), removed]), "healthy true 1");
  });

  it("reports a node that refuses this client", () => {
    const failure = { code: "denied", detail: "another cluster" } as const;
    const other = { ...downNode(9), failure };
    assert.equal(summaryOf([...survey(), other]), "degraded true 1 client_denied");
  });

  it("does not offer to replace a member that has another secret", () => {
    const failure = { code: "denied", detail: "", reasonCode: "wrong_secret" } as const;
    const probes = survey({ down: [3] }).map((probe) =>
      probe.failure ? { ...probe, failure } : probe
    );
    assert.deepEqual(new Set(actionsOf(probes)), new Set(["check_node"]));
  });

  it("does not count a voter that has lost its data", () => {
    const empty = { configurationIndex: 0, term: 0, members: [memberOf(2)] };
    const probes = survey({ leader: 0, down: [3], fields: { 2: empty } });
    const codes = "no_leader no_quorum member_not_admitted member_down";
    assert.equal(summaryOf(probes), `no_quorum false 0 ${codes}`);
    assert.ok(actionsOf(probes).includes("recover_cluster"));
  });

  it("suggests cluster recovery only if so many voters are known to be down, not just unreachable, that no quorum is possible", () => {
    const offers = (options: StateOptions): boolean =>
      actionsOf(survey({ leader: 0, ...options })).includes("recover_cluster");
    assert.equal(offers({ down: [2, 3] }), true);
    assert.equal(offers({ count: 5, down: [2, 3, 4], unreachable: [5] }), true);
    assert.equal(offers({ unreachable: [2, 3] }), false);
    assert.equal(offers({ down: [2], unreachable: [3] }), false);
    assert.equal(offers({ hidden: [2, 3] }), false);
    assert.equal(offers({ down: [2] }), false);
  });

  it("offers to replace a member only if the leader cannot reach it either", () => {
    assert.ok(actionsOf(survey({ unreachable: [3] })).includes("replace_member"));
    assert.ok(actionsOf(survey({ unreachable: [3] })).includes("check_backups"));
    assert.ok(!actionsOf(survey({ hidden: [3] })).includes("replace_member"));
    assert.ok(!actionsOf(survey({ hidden: [1], unreachable: [3] })).includes("replace_member"));
  });

  it("gives no advice that needs a quorum while a leader has none", () => {
    const actions = actionsOf(
      survey({ count: 4, learners: [4], down: [2, 3], all: { drained: [4] } }),
    );
    assert.deepEqual(actions, ["start_node", "start_node"]);
  });

  it("removes the steps that need a quorum from the notes of nodes", () => {
    const notes = [
      blockedRemovalMessage(4),
      stuckAdvice({ passed: [2], unknown: [2] }),
      divergenceMessage(2, 7),
      `States differ. To fix this, ${UNDECIDED_STATE_FIX}`,
    ];
    const commandsIn = (options: StateOptions): number =>
      verdictOf(survey({ ...options, fields: { 1: { notes } } })).reasons
        .filter((reason) => /raft (member|recover)/.test(reason)).length;
    assert.deepEqual([commandsIn({}), commandsIn({ down: [2, 3] })], [notes.length, 0]);
  });

  it("states that a repair needs a quorum in advice that nodes also send in errors", () => {
    for (
      const text of [
        stuckAdvice({ passed: [2], unknown: [2] }),
        divergenceMessage(2, 7),
        libraryText(divergedReadMessage(2, 7)),
        UNDECIDED_STATE_FIX,
      ]
    ) assert.match(text, /quorum.*raft recover rejoin/);
  });

  it("advises the removal of a failed voter only if enough voters are up", () => {
    const removes = (options: StateOptions): boolean =>
      actionsOf(survey({ down: [2], ...options })).includes("remove_member");
    assert.deepEqual([3, 4, 5, 6].map((count) => removes({ count })), [false, true, false, true]);
    assert.equal(removes({ count: 5, all: { targetVoters: 3 } }), true);
    assert.equal(removes({ count: 4, all: { targetVoters: 5 } }), false);
    assert.equal(removes({ all: { witness } }), false);
    assert.equal(removes({ count: 4, learners: [3], all: { witness } }), true);
  });

  it("names the data format as a possible cause if a disconnected member reports an older format than the leader", () => {
    const probes = survey({ cuts: [[1, 2]], fields: { 1: { format: 4 }, 2: { format: 1 } } });
    assert.match(verdictOf(probes).reasons[0]!, /format 4/);
  });
});

it("warns only if the leader does not archive and another server would", () => {
  /** The first setting is the leader's. A witness reports none. */
  const codes = (...settings: (boolean | "witness")[]) => {
    const fields = Object.fromEntries(
      settings.map((
        enabled,
        at,
      ) => [at + 1, enabled === "witness" ? {} : { archive: { enabled } }]),
    );
    return verdictOf(survey({ fields })).findings.map(({ code, nodes }) => `${code} ${nodes}`);
  };
  assert.deepEqual(codes(false, true, "witness"), ["leader_not_archiving 1"]);
  assert.deepEqual(codes(true, false, false), []);
  assert.deepEqual(codes(false, false, "witness"), []);
  assert.deepEqual(codes("witness", true, true), []);
});

it("compares SQLite extensions without their order or suffix", () => {
  const lacking = (...lists: string[][]) => {
    const fields = Object.fromEntries(
      lists.map((names, at) => [at + 1, { sqlExtensions: { names } }]),
    );
    return verdictOf(survey({ fields })).findings.map(({ code, nodes }) => `${code} ${nodes}`);
  };
  assert.deepEqual(lacking(["a.so", "b.so"], ["b", "a.dylib"]), []);
  assert.deepEqual(lacking(["a.so"], [], ["a.so"]), ["sql_extensions_differ 2"]);
});

it("warns if the revocation files differ before the cluster has a list", () => {
  const codes = (format: number, ...digests: string[]) => {
    const fields = Object.fromEntries(digests.map((digest, at) => [
      at + 1,
      { format, revocations: { count: 1, digest } },
    ]));
    return verdictOf(survey({ fields })).findings.map(({ code, nodes }) => `${code} ${nodes}`);
  };
  assert.deepEqual(codes(13, "a", "a", "a"), []);
  assert.deepEqual(codes(13, "a", "b", "a"), ["revocations_differ 1,2,3"]);
  assert.deepEqual(codes(14, "a", "b", "a"), []);
});

it("compares the revocation files if one does not fit in the cluster's list", () => {
  const codes = (...digests: string[]) => {
    const fields = Object.fromEntries(digests.map((digest, at) => [at + 1, {
      format: 14,
      revocations: { count: 600, digest, followsCluster: true, exceedsList: digest === "a" },
    }]));
    return verdictOf(survey({ fields })).findings.map(({ code }) => code);
  };
  assert.deepEqual([codes("a", "a", "a"), codes("a", "b", "a")], [[], ["revocations_differ"]]);
});
