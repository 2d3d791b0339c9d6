import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { OTHER_CODE_FIX } from "../../../src/base/advice/wire_advice.ts";
import { UNREACHABLE } from "../../../src/core/driver/requests/upgrade_advice.ts";
import { stuckMessage } from "../../../src/base/advice/state_machine_advice.ts";
import { toErrorReport } from "../../../src/cli/errors/error_report.ts";
import type { MemberStatus } from "../../../src/client/administration/probe_members.ts";
import { RefusedError } from "../../../src/base/errors.ts";
import type { StatusResponse } from "../../../src/wire/messages/client_messages.ts";
import { downNode, statusOf } from "../fake_status.ts";
import { survey, verdictOf } from "../../client/health/sample_states.ts";
import { runLine } from "../run_line.ts";
import { allHealthy, clusterOf, members } from "../sample_cluster.ts";

const node = (nodeId: number, fields: Partial<StatusResponse>): MemberStatus =>
  statusOf({ nodeId, role: nodeId === 1 ? "leader" : "follower", members, ...fields });

const status = async (statuses: MemberStatus[], ...flags: string[]): Promise<string> =>
  (await runLine(["status", ...flags], { cluster: clusterOf(statuses) })).output;

describe("the versions of a state machine", () => {
  const machine = { version: 2, oldest: 1, newest: 3, needed: 2, waits: [] };

  it("are shown by `raft status`, along with the nodes that block an upgrade and those whose data still needs an older version", async () => {
    const statuses = [
      node(1, {
        machine: { ...machine, waits: [{ id: 3, reason: UNREACHABLE, code: "unreachable" }] },
      }),
      node(2, { machine: { ...machine, needed: 1 } }),
      downNode(3),
    ];
    const text = await status(statuses);
    assert.match(
      text,
      /state machine version 2\n[^]*MACHINE +NEEDS\n.* 1-3 +2\n.* 1-3 +1\n.* - +-\n/,
    );
    assert.match(text, /version 3 waits for node 3: .*raft member remove 3/);
    assert.match(
      text,
      /of node 2 .* version 1 and later; before you delete that code, take a new snapshot: raft snapshot trigger 2\n/,
    );
    assert.match(text, /cannot determine .* required by node 3/);
    const { needed, neededBy, unknown } = JSON.parse(await status(statuses, "--json")).machine;
    assert.deepEqual([needed, neededBy, unknown], [null, [2], [3]]);
  });

  it("are not shown if the state machine declares none", async () => {
    assert.doesNotMatch(await status(allHealthy) + await status(allHealthy, "--json"), /machine/i);
  });
});

describe("differing state machine code", () => {
  it("is reported with one suggested fix for all nodes, and the cluster still counts as healthy", async () => {
    const statuses = [1, 2, 3].map((id) =>
      node(id, {
        version: `1.2.3+bank.0000000${id}`,
        code: `way ${id} bank`,
        ...(id < 3 && { warnings: [`of ${id}; ${OTHER_CODE_FIX}`] }),
      })
    );
    assert.deepEqual(verdictOf(statuses).findings, []);
    assert.match(await status(statuses), /note: node 1: of 1\nnote: node 2: of 2\nnote: if the/);
  });
});

describe("nodes whose state machine fails to apply an entry", () => {
  const stuck = (nodeId: number, reason: string): MemberStatus =>
    node(nodeId, stuckFields(nodeId, reason));
  const stuckFields = (nodeId: number, reason: string, passed: number[] = []) => ({
    appliedIndex: 6,
    alarms: [{ nodeId, index: 7, message: "its own words" }],
    stuck: [{ nodeId, index: 7, reason, passed }],
  });

  it("are reported in one alarm, with the most detailed reason", () => {
    const fields = { 1: stuckFields(1, "Why"), 2: stuckFields(2, "Why, from ann", [3]) };
    const health = verdictOf(survey({ down: [3], fields }));
    assert.equal(health.status, "no_quorum");
    const alarms = health.reasons.filter((reason) => /that entry/.test(reason));
    assert.match(alarms.join("\n"), /^Nodes 1, 2 are stuck. Why, from ann. Node 3 has got past.*$/);
  });

  it("make the health status `degraded` if other nodes have applied that entry and can still serve", () => {
    const { status, reasons } = verdictOf([...allHealthy.slice(0, 2), stuck(3, "Why")]);
    assert.equal(status, "degraded");
    assert.match(reasons[0]!, /^Node 3 is stuck. Why. Nodes 1, 2 have got past/);
  });

  it("cause a request to fail with the same exit code as a lost quorum", () => {
    for (const [passed, unknown] of [[[], []], [[], [2, 3]], [[2], []]]) {
      const message = stuckMessage([1], {
        reason: "No. Never",
        passed: passed!,
        unknown: unknown!,
      });
      const reasonArgs =
        /is stuck\. ([^]*)\. ((?:No node|Whether node|Node).*got past that entry.*)$/.exec(message)
          ?.slice(1);
      const coded = { reasonCode: "node_stuck", reasonArgs } as const;
      const { exit, why, fix } = toErrorReport(new RefusedError(message, [], coded));
      assert.deepEqual([exit, `Node 1 is stuck. ${why[0]}. ${fix[0]}`], [6, message]);
    }
  });
});
