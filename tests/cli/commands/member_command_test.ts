import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  ChangeInProgressError,
  NoQuorumError,
  NotFoundError,
  RefusedError,
  UnknownOutcomeError,
  UnreachableError,
} from "../../../src/base/errors.ts";
import { FakeCluster, membershipOf } from "../fake_cluster.ts";
import { memberOf, statusOf } from "../fake_status.ts";
import type { Ran } from "../run_line.ts";
import { runVirtualLine } from "../virtual_line.ts";
import { COPY_SETTINGS_FIX } from "../../../src/base/advice/server_advice.ts";

/** Returns the options of the last call of `name`, or undefined if there was none. */
function lastCall({ cluster }: Ran, name = "changeMembership"): unknown {
  return cluster.asked.findLast((call) => call.name === name)?.options;
}

/** Returns each requested membership change as a short string. */
function changesOf(ran: Ran): string[] {
  const { changes } = lastCall(ran) as {
    changes: { action: string; id: number; address: string }[];
  };
  return changes.map(({ action, id, address }) => `${action} ${id} ${address}`.trim());
}

async function json(words: readonly string[], cluster = new FakeCluster()) {
  const ran = await runVirtualLine([...words, "--json"], { cluster });
  assert.equal(ran.exit, 0, ran.errors);
  return { ran, document: JSON.parse(ran.output) };
}

/** A cluster whose node 2 is not connected to the leader. */
function withoutNode2(): FakeCluster {
  const cluster = new FakeCluster();
  const members = cluster.membership.members.map((member) =>
    member.id === 2 ? { ...member, reachable: false } : member
  );
  cluster.membership = { ...cluster.membership, members };
  return cluster;
}

describe("raft member ls", () => {
  const members = [memberOf(1), memberOf(2, { voter: false })];
  const status = { members, promotions: [2], configurationIndex: 9 };

  it("prints the documented JSON fields", async () => {
    const cluster = new FakeCluster();
    cluster.statuses = [statusOf({ nodeId: 1, role: "leader", ...status })];
    const { document } = await json(["member", "ls"], cluster);
    assert.deepEqual(document, {
      members: [
        { id: 1, address: "127.0.0.1:7238", voter: true, promotion: false },
        { id: 2, address: "127.0.0.1:7248", voter: false, promotion: true },
      ],
      configurationIndex: 9,
      joint: false,
    });
  });

  it("notes pending promotions, a joint configuration and a possibly stale list", async () => {
    const cluster = new FakeCluster();
    cluster.statuses = [statusOf({ nodeId: 1, role: "follower", ...status, joint: true })];
    const { output, errors } = await runVirtualLine("member ls", { cluster });
    assert.match(output, /2 +127\.0\.0\.1:7248 +soon/);
    assert.match(errors, /no leader: this list may be out of date/);
    assert.match(errors, /a change of the voters is in progress/);
  });

  it("omits a node that is still waiting to join", async () => {
    const cluster = new FakeCluster();
    cluster.statuses = [
      statusOf({ nodeId: 1, role: "leader", ...status }),
      statusOf({ nodeId: 9, role: "learner", members: [], term: 0 }),
    ];
    const { document } = await json(["member", "ls"], cluster);
    assert.equal(document.members.length, 2);
  });
});

describe("raft member add", () => {
  it("adds a learner to be promoted and prints the command that starts it", async () => {
    const { ran, document } = await json(["member", "add", "4", "127.0.0.1:7268"]);
    assert.deepEqual(changesOf(ran), ["add 4 127.0.0.1:7268"]);
    const next = "raft start --id 4 --listen 127.0.0.1:7268 " +
      "--join 127.0.0.1:7238,127.0.0.1:7248,127.0.0.1:7258";
    const expected = { id: 4, address: "127.0.0.1:7268", voter: false, configurationIndex: 8 };
    assert.deepEqual(document, { ...expected, next });
    assert.ok(ran.errors.includes(next));
  });

  it("includes --learner and the cluster name in the start command", async () => {
    const cluster = new FakeCluster();
    cluster.membership = { ...cluster.membership, clusterName: "blue" };
    const { ran, document } = await json(
      ["member", "add", "4", "127.0.0.1:7268", "--learner"],
      cluster,
    );
    assert.deepEqual(changesOf(ran), ["addLearner 4 127.0.0.1:7268"]);
    assert.match(document.next, /--learner --cluster blue$/);
  });

  it("prints the library's options if the cluster's nodes are embedded", async () => {
    const cluster = new FakeCluster();
    cluster.membership = { ...cluster.membership, isEmbedded: true };
    const { ran, document } = await json(["member", "add", "4", "127.0.0.1:7268"], cluster);
    const endpoints = ["127.0.0.1:7238", "127.0.0.1:7248", "127.0.0.1:7258"];
    assert.deepEqual(JSON.parse(document.next), {
      nodeId: 4,
      listen: "127.0.0.1:7268",
      formation: { kind: "join", endpoints, learner: false },
    });
    assert.ok(ran.errors.includes(document.next));
    assert.doesNotMatch(ran.errors, /raft start/);
  });

  it("is idempotent", async () => {
    const ran = await runVirtualLine("member add 2 127.0.0.1:7248");
    assert.equal(ran.exit, 0);
    assert.match(ran.output, /is already a member/);
  });

  it("rejects an invalid or conflicting id or address without sending a change", async () => {
    const cases: readonly (readonly [string, string, RegExp, number?])[] = [
      [
        "2",
        "127.0.0.1:7999",
        /it is already a member at 127\.0\.0\.1:7248[^]*raft member set 2/,
        10,
      ],
      ["4", "127.0.0.1:7248", /node 2 already has that address/, 10],
      ["4", "0.0.0.0:7268", /other nodes cannot connect/],
      ["4", "127.0.0.1:0", /other nodes cannot connect/],
      ["4", "127.0.0.1", /the port is missing/],
      ["0", "127.0.0.1:7268", /expected an integer ≥ 1/],
      ["x", "127.0.0.1:7268", /expected an integer ≥ 1/],
    ];
    for (const [id, address, message, exit = 2] of cases) {
      const ran = await runVirtualLine(["member", "add", id, address]);
      assert.equal(ran.exit, exit, `${id} ${address}`);
      assert.match(ran.errors, message);
      assert.equal(lastCall(ran), undefined);
    }
  });

  it("rejects a loopback address if the members are on other hosts", async () => {
    const cluster = new FakeCluster();
    const members = cluster.membership.members.map((member) => ({
      ...member,
      address: `10.0.0.${member.id}:7238`,
    }));
    cluster.membership = { ...cluster.membership, members };
    const ran = await runVirtualLine("member add 4 127.0.0.1:7268", { cluster });
    assert.equal(ran.exit, 10);
    assert.match(ran.errors, /cannot reach a loopback address[^]*node 1 is at 10\.0\.0\.1/);
  });
});

describe("raft member promote, demote, remove, replace and set", () => {
  it("each send one request that contains the membership changes for that subcommand", async () => {
    const cases: readonly (readonly [string, string[]])[] = [
      ["member promote 2", ["promote 2"]],
      ["member demote 2", ["demote 2"]],
      ["member remove 2", ["remove 2"]],
      ["member replace 2 4 127.0.0.1:7268", ["remove 2", "add 4 127.0.0.1:7268"]],
      // The new node may reuse the address of the old one.
      ["member replace 2 4 127.0.0.1:7248", ["remove 2", "add 4 127.0.0.1:7248"]],
      ["member set 2 --address 127.0.0.1:7268", ["setAddress 2 127.0.0.1:7268"]],
      ["undrain 2", ["promote 2"]],
    ];
    for (const [line, changes] of cases) {
      const { ran, document } = await json(line.split(" "));
      assert.deepEqual(changesOf(ran), changes, line);
      assert.equal(document.configurationIndex, 8);
    }
  });

  it("`promote` and `undrain` report that the node is already a voter if it is one", async () => {
    for (const line of ["member promote 2", "undrain 2"]) {
      const voter = await runVirtualLine(line);
      assert.match(voter.output, /^node 2 is already a voter/, line);
      const cluster = new FakeCluster();
      const members = cluster.membership.members.map((member) => ({ ...member, voter: false }));
      cluster.membership = { ...cluster.membership, members };
      assert.match(
        (await runVirtualLine(line, { cluster })).output,
        /once it has caught up/,
      );
    }
  });

  it("`replace` prints a start command that does not join through the old node", async () => {
    const { document } = await json("member replace 2 4 127.0.0.1:7268".split(" "));
    const expected = "raft start --id 4 --listen 127.0.0.1:7268 --join " +
      "127.0.0.1:7238,127.0.0.1:7258";
    assert.equal(document.next, expected);
    assert.deepEqual([document.removed, document.id], [2, 4]);
  });

  it("remind the operator of the settings of a new server, but not of a witness", async () => {
    const cases = { "replace 2 4": true, "add 4": true, "add --witness 4": false };
    for (const [words, isReminded] of Object.entries(cases)) {
      const { exit, errors } = await runVirtualLine(`member ${words} 127.0.0.1:7268`);
      assert.deepEqual([exit, errors.split("\n").includes(COPY_SETTINGS_FIX)], [0, isReminded]);
    }
  });

  it("exit with code 3 for a non-member, without sending a change", async () => {
    const lines = ["promote 9", "demote 9", "remove 9", "replace 9 4 a:1", "set 9 --address a:1"];
    for (const line of [...lines.map((words) => `member ${words}`), "drain 9", "transfer 9"]) {
      const ran = await runVirtualLine(line);
      assert.equal(ran.exit, 3, line);
      assert.match(ran.errors, /node 9 is not a member[^]*the members are 1, 2, 3/);
      assert.equal(lastCall(ran), undefined);
    }
  });

  it("`replace` rejects a new id that is already in use", async () => {
    assert.equal((await runVirtualLine("member replace 2 2 127.0.0.1:7268")).exit, 2);
    assert.equal((await runVirtualLine("member replace 2 3 127.0.0.1:7268")).exit, 10);
  });

  it("do not suggest removing a running node", async () => {
    for (
      const line of ["add 4 127.0.0.1:7258", "add 3 127.0.0.1:7268", "replace 2 3 127.0.0.1:7268"]
    ) {
      const { errors } = await runVirtualLine(["member", ...line.split(" ")]);
      assert.match(errors, /Node 3 is running at 127\.0\.0\.1:7258/, line);
      assert.doesNotMatch(errors, /member (?:remove|replace)/, line);
      if (!line.includes("7258")) assert.match(errors, /raft member add 4 127\.0\.0\.1:7268\n/);
    }
  });

  it("keep the endpoint and cluster flags when they suggest --force", async () => {
    const cluster = withoutNode2();
    cluster.adminError = new RefusedError("Cannot change the voters", []);
    const words = ["member", "remove", "3", "-e", "prod:7238", "--cluster", "my prod"];
    const { errors } = await runVirtualLine(words, { cluster });
    assert.match(errors, /remove 3 --force -e prod:7238 --cluster 'my prod'\n/);
  });

  it("`remove` exits with code 10 and suggests --force if the removal would lose the quorum", async () => {
    const cluster = withoutNode2();
    const why = "of the 2 voters afterwards 1 would be up, and 2 are needed; down: node 2";
    cluster.adminError = new RefusedError(`Cannot change the voters: ${why}`, ["start it"]);
    const { exit, errors } = await runVirtualLine("member remove 3", { cluster });
    assert.equal(exit, 10);
    assert.match(errors, /1 would be up, and 2 are needed/);
    assert.match(errors, /the quorum would be lost: nothing was changed/);
    assert.match(errors, /start node 2 first/);
    assert.match(errors, /node 2 at 127\.0\.0\.1:7248 is not connected to the leader/);
    assert.match(errors, /raft member remove 3 --force/);
    const forced = await runVirtualLine("member remove 3 --force", {
      cluster: withoutNode2(),
    });
    assert.equal((lastCall(forced) as { force: boolean }).force, true);
  });

  it("`set` exits with code 10, prints the reason and suggests --force if the change is refused", async () => {
    const cluster = new FakeCluster();
    cluster.adminError = new RefusedError("Node 2 does not answer at a:1", ["connection refused"]);
    const { exit, errors } = await runVirtualLine("member set 2 --address 127.0.0.1:1", {
      cluster,
    });
    assert.equal(exit, 10);
    assert.match(errors, /Node 2 does not answer at a:1[^]*connection refused/);
    assert.match(errors, /raft member set 2 --address 127\.0\.0\.1:1 --force/);
    const forced = await runVirtualLine("member set 2 --address 127.0.0.1:1 --force");
    assert.equal((lastCall(forced) as { force: boolean }).force, true);
  });

  it("do not suggest --force for a command that has no such flag", async () => {
    const cluster = withoutNode2();
    cluster.adminError = new RefusedError("Cannot change the voters", []);
    const { exit, errors } = await runVirtualLine("member demote 3", { cluster });
    assert.equal(exit, 10);
    assert.doesNotMatch(errors, /--force/);
  });

  it("exit with 4 if a change is in progress, 3 for an unknown member, 6 without a quorum and 7 for an unknown outcome", async () => {
    const cases: readonly (readonly [Error, number, string, RegExp])[] = [
      [new ChangeInProgressError("x"), 4, "no", /cannot change its members yet/],
      [new NotFoundError("Node 2 is no member"), 3, "no", /Node 2 is no member/],
      [new NoQuorumError("x"), 6, "no", /not applied/],
      [new UnknownOutcomeError("the members are 1, 2"), 7, "unknown", /the members are 1, 2/],
    ];
    for (const [error, exit, applied, message] of cases) {
      const cluster = new FakeCluster({ adminError: error });
      const ran = await runVirtualLine("member remove 2 --json", { cluster });
      assert.equal(ran.exit, exit, error.name);
      assert.equal(JSON.parse(ran.errors).error.applied, applied);
      assert.match(ran.errors, message);
      assert.doesNotMatch(ran.errors, /read the key/);
    }
  });
});

describe("raft transfer, drain and snapshot trigger", () => {
  it("`transfer` reports the new leader", async () => {
    const { ran, document } = await json(["transfer", "2"]);
    assert.equal((lastCall(ran, "transferLeadership") as { target: number }).target, 2);
    const leader = { id: 2, address: "127.0.0.1:7248" };
    assert.deepEqual(document, { leader, term: 4, previous: 1 });
    const anybody = await json(["transfer"]);
    assert.equal("target" in (lastCall(anybody.ran, "transferLeadership") as object), false);
    assert.notEqual(anybody.document.leader.id, 1);
  });

  it("`transfer` rejects a learner as the target, and explains a refusal by the leader", async () => {
    const cluster = new FakeCluster();
    const [first, second] = membershipOf(1, 2).members;
    const members = [first!, { ...second!, voter: false }];
    cluster.membership = { ...cluster.membership, members };
    const { exit, errors } = await runVirtualLine("transfer 2", { cluster });
    assert.equal(exit, 10);
    assert.match(errors, /it is a learner[^]*raft member promote 2/);
    const alone = await runVirtualLine("drain 1", { cluster });
    assert.equal(alone.exit, 10);
    assert.match(
      alone.errors,
      /it is the only voter[^]*raft undrain 2 if raft status shows it as drained/,
    );
    const refusing = new FakeCluster();
    refusing.adminError = new RefusedError("Node 2 is too far behind", ["it has 5 of 100"]);
    const refused = await runVirtualLine("transfer 2", { cluster: refusing });
    assert.equal(refused.exit, 10);
    assert.match(refused.errors, /too far behind[^]*it has 5 of 100/);
    const silent = new FakeCluster({ adminError: new UnknownOutcomeError("node 1 leads") });
    assert.equal((await runVirtualLine("transfer 2", { cluster: silent })).exit, 7);
  });

  it("`drain` transfers leadership before it demotes the leader", async () => {
    const { ran } = await json(["drain", "1"]);
    const names = ran.cluster.asked.map(({ name }) => name);
    assert.ok(names.indexOf("transferLeadership") < names.indexOf("changeMembership"));
    assert.deepEqual(changesOf(ran), ["demote 1"]);
    const other = await json(["drain", "2"]);
    assert.equal(lastCall(other.ran, "transferLeadership"), undefined);
  });

  it("`drain` does not transfer leadership if the quorum would be lost", async () => {
    const cluster = withoutNode2();
    const ran = await runVirtualLine("drain 1", { cluster });
    assert.equal(ran.exit, 10);
    assert.match(ran.errors, /the quorum would be lost: nothing was changed/);
    assert.match(ran.errors, /1 of the 2 remaining voters would be reachable, and 2 are needed/);
    assert.match(ran.errors, /node 2 at 127\.0\.0\.1:7248 is not connected to the leader/);
    assert.deepEqual([lastCall(ran, "transferLeadership"), lastCall(ran)], [undefined, undefined]);
  });

  it("`snapshot trigger` targets the given member, or the leader by default", async () => {
    const { ran, document } = await json(["snapshot", "trigger"]);
    const endpointOf = (one: Ran) =>
      (lastCall(one, "triggerSnapshot") as { endpoint: string }).endpoint;
    assert.equal(endpointOf(ran), "127.0.0.1:7238");
    assert.deepEqual(document, { id: 1, address: "127.0.0.1:7238", index: 100 });
    assert.equal(endpointOf((await json(["snapshot", "trigger", "3"])).ran), "127.0.0.1:7258");
    assert.equal((await runVirtualLine("snapshot trigger 9")).exit, 3);
    const cluster = new FakeCluster({ adminError: new UnknownOutcomeError("no answer") });
    const slow = await runVirtualLine("snapshot trigger", { cluster });
    assert.equal(slow.exit, 7);
    assert.match(slow.errors, /--timeout 1m/);
    cluster.adminError = new UnreachableError("connection refused");
    const silent = await runVirtualLine("snapshot trigger 3", { cluster });
    assert.equal(silent.exit, 5);
    assert.match(silent.errors, /node 3 is unreachable: no snapshot was taken/);
    assert.match(silent.errors, /start node 3 at 127\.0\.0\.1:7258/);
    assert.doesNotMatch(silent.errors, /local test cluster/);
  });
});

describe("raft wait member", () => {
  const learner = { voter: false, matchIndex: 40 };

  function clusterWith(fields: object): FakeCluster {
    const cluster = new FakeCluster();
    const members = cluster.membership.members.map((member) =>
      member.id === 3 ? { ...member, ...learner, ...fields } : member
    );
    cluster.membership = { ...cluster.membership, members };
    return cluster;
  }

  it("waits until the member has caught up or is a voter", async () => {
    for (
      const [state, fields] of [["caught-up", { matchIndex: 100 }], ["voter", { voter: true }]]
    ) {
      const cluster = clusterWith({});
      const after = clusterWith(fields as object).membership;
      cluster.onAsk = (count) => cluster.membership = count < 2 ? cluster.membership : after;
      const words = ["wait", "member", "3", String(state), "-t", "10m"];
      const { exit, output } = await runVirtualLine(words, { cluster });
      const reached = state === "voter" ? "is a voter" : "has caught up";
      assert.deepEqual([exit, output], [0, `node 3 ${reached}\n`]);
      // Three requests to the leader, and one to the member.
      assert.equal(cluster.asked.length, 4);
    }
  });

  it("does not count a stopped member of an idle cluster as caught up", async () => {
    const cluster = clusterWith({ matchIndex: 100, voter: true, reachable: false });
    assert.equal((await runVirtualLine("wait member 3 caught-up -t 1s", { cluster })).exit, 4);
    assert.equal((await runVirtualLine("wait member 3 voter -t 1s", { cluster })).exit, 0);
  });

  it("does not count a member as caught up while its endpoint does not respond", async () => {
    const cluster = clusterWith({ matchIndex: 100, voter: true });
    const [first, , third] = cluster.membership.members.map(({ address }) => address);
    const exitWith = async (endpoints: string) =>
      (await runVirtualLine(`wait member 3 caught-up -t 1s -e ${endpoints}`, { cluster })).exit;
    assert.equal(await exitWith(`${first},${third}`), 4);
    // A client behind a published port cannot reach the member, and relies on the leader.
    assert.equal(await exitWith(first!), 0);
  });

  it("waits until the member itself reports that it has applied the log", async () => {
    const cluster = clusterWith({ matchIndex: 100, voter: true });
    const { address } = cluster.membership.members.find(({ id }) => id === 3)!;
    for (const [appliedIndex, exit] of [[99, 4], [100, 0]] as const) {
      cluster.statuses = [{ ...statusOf({ nodeId: 3, role: "follower", appliedIndex }), address }];
      const words = ["wait", "member", "3", "voter", "-t", "1s"];
      assert.equal((await runVirtualLine(words, { cluster })).exit, exit);
    }
  });

  it("waits until the member is removed and joint consensus has ended", async () => {
    const cluster = new FakeCluster();
    const gone = membershipOf(1, 2);
    cluster.onAsk = (count) => {
      if (count === 1) cluster.membership = { ...gone, isJoint: true };
      if (count === 3) cluster.membership = gone;
    };
    const { document } = await json(["wait", "member", "3", "gone", "-t", "10m"], cluster);
    assert.equal(document.state, "gone");
    assert.equal(cluster.asked.length, 4);
  });

  it("exits with code 4 and reports the progress after a timeout", async () => {
    const words = ["wait", "member", "3", "caught-up", "-t", "100ms"];
    const { exit, errors } = await runVirtualLine(words, { cluster: clusterWith({}) });
    assert.equal(exit, 4);
    assert.match(errors, /node 3 has 40 of 100 entries/);
    const absent = await runVirtualLine("wait member 9 voter -t 100ms");
    assert.match(absent.errors, /node 9 is not a member/);
    assert.equal((await runVirtualLine("wait member 3 voters")).exit, 2);
  });
});

describe("a membership change or leadership transfer in progress", () => {
  it("is shown by raft leader and raft status", async () => {
    const cluster = new FakeCluster();
    cluster.membership = { ...cluster.membership, successor: 2 };
    const members = [memberOf(1), memberOf(4, { voter: false })];
    const more = { members, promotions: [4], joint: true, transferTarget: 2, snapshotIndex: 60 };
    cluster.statuses = [statusOf({ nodeId: 1, role: "leader", ...more })];
    const leader = await runVirtualLine("leader", { cluster });
    assert.match(leader.errors, /leadership is being transferred to node 2/);
    const { output } = await runVirtualLine("status", { cluster });
    assert.match(output, /note: a change of the voters is in progress/);
    assert.match(output, /note: leadership is being transferred to node 2/);
    assert.match(output, /4 +127\.0\.0\.1:7268 +unknown +soon/);
    assert.match(output, /100 +0 +60 +1\.2\.3/);
    const { document } = await json(["status"], cluster);
    assert.deepEqual([document.joint, document.transferTarget], [true, 2]);
    assert.deepEqual(document.members.map(({ promotion }: { promotion: boolean }) => promotion), [
      false,
      true,
    ]);
  });
});

describe("raft error", () => {
  it("accepts an exit code or its name", async () => {
    assert.match((await runVirtualLine("error refused")).output, /^10 refused[^]*--force/);
    assert.match(
      (await runVirtualLine("error 4")).output,
      /membership change is in progress/,
    );
    assert.equal((await json(["error", "NOT_FOUND"])).document.code, 3);
    assert.equal((await json(["error", "130"])).document.name, "killed");
    const { exit, errors } = await runVirtualLine("error refuse");
    assert.equal(exit, 2);
    assert.match(errors, /did you mean refused\?/);
  });
});
