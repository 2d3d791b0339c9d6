import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { requestReportOf } from "../../src/client/pending/request_report.ts";
import {
  DeniedError,
  InvalidRequestError,
  NoQuorumError,
  OverloadedError,
  RequestExpiredError,
  ShutdownError,
  TooLargeError,
  UnknownOutcomeError,
  UnreachableError,
} from "../../src/base/errors.ts";
import { ENTRY_BYTES_MAX } from "../../src/base/limits.ts";
import { requestIssueTimeMs } from "../../src/wire/messages/command_id.ts";
import {
  addressOf,
  CLUSTER_ID,
  type Exchange,
  membersOf,
  ScriptedCluster,
} from "./scripted_node.ts";

const COMMAND = new Uint8Array([1, 2, 3]);

function idsOf(exchanges: readonly Exchange[]): string[] {
  return exchanges.map(({ request }) => {
    assert.ok(request.type === "propose");
    return String(request.commandId);
  });
}

describe("RaftClient.propose", () => {
  it("finds the leader from any seed", async () => {
    const { cluster, client } = await ScriptedCluster.withClient({ endpoints: [addressOf(3)] });
    const outcome = await cluster.settle(client.propose(COMMAND));
    assert.deepEqual(outcome.result, COMMAND);
    assert.equal(outcome.index, 1);
    assert.equal(outcome.duplicate, false);
    assert.deepEqual(outcome.commandId, cluster.applied[0]?.commandId);
    assert.equal(cluster.node(1).received("propose").length, 1);
    assert.equal(client.clusterId, CLUSTER_ID);
  });

  it("sends commands without any further status requests once the leader is known", async () => {
    const { cluster, client } = await ScriptedCluster.withClient();
    await cluster.settle(client.propose(COMMAND));
    await cluster.run(100);
    const before = cluster.received("status").length;
    await cluster.settle(Promise.all([1, 2, 3].map(() => client.propose(COMMAND))));
    assert.equal(cluster.received("status").length, before);
    assert.equal(cluster.received("propose").length, 4);
  });

  it("immediately follows the hint from a leader that stepped down", async () => {
    const { cluster, client } = await ScriptedCluster.withClient();
    await cluster.settle(client.propose(COMMAND));
    cluster.leaderId = 2;
    const startMs = cluster.nowMs;
    await cluster.settle(client.propose(COMMAND));
    assert.ok(cluster.nowMs - startMs < 30, `took ${cluster.nowMs - startMs} ms`);
    assert.equal(cluster.node(2).received("propose").length, 1);
  });

  it("refreshes its member list and fails over to a new member", async () => {
    const { cluster, client } = await ScriptedCluster.withClient({ endpoints: [addressOf(1)] });
    cluster.node(1).status = { members: membersOf(1) };
    await cluster.settle(client.propose(COMMAND));
    cluster.node(1).status = { members: membersOf(1, 2), configurationIndex: 2 };
    await cluster.run(1_500);
    await cluster.settle(client.propose(COMMAND));
    await cluster.run(100);
    cluster.node(1).kill();
    cluster.leaderId = 2;
    cluster.term = 2;
    await cluster.settle(client.propose(COMMAND));
    assert.equal(cluster.node(2).received("propose").length, 1);
    // The client polls the status once per second while it is active, and never while idle.
    const asked = cluster.received("status").length;
    for (let i = 0; i < 40; i += 1) {
      await cluster.settle(client.propose(COMMAND));
      await cluster.run(100);
    }
    const more = cluster.received("status").length - asked;
    assert.ok(more >= 3 && more <= 5, `${more} polls in 4 s`);
    await cluster.run(60_000);
    assert.equal(cluster.received("status").length, asked + more);
  });

  it("builds command ids from the cluster's log time", async () => {
    const { cluster, client } = await ScriptedCluster.withClient();
    const first = await cluster.settle(client.propose(COMMAND));
    await cluster.run(7_000);
    const second = await cluster.settle(client.propose(COMMAND));
    const [firstMs, secondMs] = [first, second].map((one) => requestIssueTimeMs(one.commandId));
    assert.ok(firstMs !== undefined && secondMs !== undefined);
    assert.ok(firstMs >= cluster.logTimeMs && firstMs < cluster.logTimeMs + 100);
    assert.ok(secondMs - firstMs >= 7_000 && secondMs - firstMs < 7_100);
  });

  it("retries with the same id if the response is lost, so it is applied once", async () => {
    const { cluster, client } = await ScriptedCluster.withClient();
    let isLost = false;
    cluster.node(1).script = ({ request, stream }) => {
      if (request.type !== "propose" || isLost) return false;
      isLost = true;
      cluster.apply(request);
      stream.destroy();
      return true;
    };
    const outcome = await cluster.settle(client.propose(COMMAND));
    assert.equal(outcome.duplicate, true);
    assert.equal(outcome.index, 1);
    assert.equal(cluster.applied.length, 1);
    assert.equal(new Set(idsOf(cluster.received("propose"))).size, 1);
  });

  it("retries on the new leader with the same id after leadership is lost", async () => {
    const { cluster, client } = await ScriptedCluster.withClient();
    cluster.node(1).script = (exchange) => {
      const { request } = exchange;
      if (request.type !== "propose") return false;
      cluster.apply(request);
      cluster.leaderId = 2;
      cluster.term = 2;
      exchange.refuse("leadershipLost", { applied: "unknown" });
      return true;
    };
    const outcome = await cluster.settle(client.propose(COMMAND));
    assert.equal(outcome.duplicate, true);
    assert.deepEqual(idsOf(cluster.node(1).received("propose")), [String(outcome.commandId)]);
    assert.deepEqual(idsOf(cluster.node(2).received("propose")), [String(outcome.commandId)]);
  });

  it("fails over from a hung leader long before the deadline", async () => {
    const { cluster, client } = await ScriptedCluster.withClient();
    await cluster.settle(client.propose(COMMAND));
    cluster.node(1).machine.runtime?.process.pause();
    cluster.leaderId = 2;
    const startMs = cluster.nowMs;
    await cluster.settle(client.propose(COMMAND));
    const tookMs = cluster.nowMs - startMs;
    assert.ok(tookMs > 1_500 && tookMs < 2_500, `took ${tookMs} ms`);
  });

  it("switches from an unresponsive leader within 250 ms if another node reports being the leader of a later term", async () => {
    const cluster = await ScriptedCluster.start();
    using client = cluster.createClient({ nearest: cluster.endpoints[0]! });
    await cluster.settle(client.propose(COMMAND));
    await cluster.run(1_000);
    cluster.node(1).machine.runtime?.process.pause();
    cluster.leaderId = 2;
    cluster.term += 1;
    const startMs = cluster.nowMs;
    await cluster.settle(client.propose(COMMAND));
    const tookMs = cluster.nowMs - startMs;
    assert.ok(tookMs >= 200 && tookMs < 250, `took ${tookMs} ms`);
    // The client also closes the idle connection to the old leader, so no read goes there.
    await cluster.run(1_300);
    const askedMs = cluster.nowMs;
    await cluster.settle(client.query(COMMAND, { consistency: "stale" }));
    assert.ok(cluster.nowMs - askedMs < 50, `a read took ${cluster.nowMs - askedMs} ms`);
  });

  it("keeps waiting for a hung leader if no other leader is elected, and probes the other nodes only rarely", async () => {
    const { cluster, client } = await ScriptedCluster.withClient();
    await cluster.settle(client.propose(COMMAND));
    await cluster.run(1_000);
    const before = cluster.node(2).received("status").length;
    const { process } = cluster.node(1).machine.runtime!;
    process.pause();
    const outcome = client.propose(COMMAND);
    await cluster.run(900);
    process.resume();
    assert.equal((await cluster.settle(outcome)).duplicate, false);
    await cluster.run(3_000);
    assert.equal(cluster.received("propose").length, 2);
    assert.equal(cluster.node(2).received("status").length - before, 2);
  });

  it("waits for an election without flooding nodes with probes", async () => {
    const { cluster, client } = await ScriptedCluster.withClient();
    cluster.leaderId = 0;
    const outcomes = Promise.all(Array.from({ length: 1000 }, () => client.propose(COMMAND)));
    await cluster.run(3_000);
    assert.equal(cluster.received("propose").length, 0);
    assert.ok(cluster.received("status").length < 3 * 25, "few probes");
    cluster.leaderId = 2;
    const startMs = cluster.nowMs;
    await cluster.settle(outcomes);
    assert.ok(cluster.nowMs - startMs < 500, `took ${cluster.nowMs - startMs} ms`);
    assert.equal(cluster.node(2).received("propose").length, 1000);
  });

  it("limits its requests while the nodes name a dead node as the leader", async () => {
    const { cluster, client } = await ScriptedCluster.withClient();
    cluster.node(3).kill();
    cluster.leaderId = 3;
    const outcome = client.propose(COMMAND);
    await cluster.run(2_000);
    // The client asks the other nodes to forward the command.
    assert.ok(cluster.received("propose").length < 20);
    assert.ok(cluster.received("status").length < 40);
    cluster.leaderId = 1;
    await cluster.settle(outcome);
    assert.equal(cluster.applied.length, 1);
  });

  it("limits retries if two nodes redirect to each other", async () => {
    const { cluster, client } = await ScriptedCluster.withClient({ timeoutMs: 2_000 }, 2);
    for (const node of cluster.nodes) {
      const other = 3 - node.id;
      node.status = { role: "leader", term: node.id };
      node.on("propose", (exchange) => {
        exchange.refuse("notLeader", { leaderId: other, leaderAddress: addressOf(other) });
      });
    }
    await cluster.rejectionOf(client.propose(COMMAND), NoQuorumError);
    assert.ok(cluster.received("propose").length < 80, `${cluster.received("propose").length}`);
  });
});

describe("RaftClient.propose if the command is not applied", () => {
  it("fails with UnreachableError and lists each endpoint's error if no endpoint responds", async () => {
    const cluster = new ScriptedCluster();
    using client = cluster.createClient({ endpoints: ["client:1", "client:2"], timeoutMs: 1_000 });
    const startMs = cluster.nowMs;
    const error = await cluster.rejectionOf(client.propose(COMMAND), UnreachableError);
    assert.equal(
      error.message,
      "No endpoint responded within 1s: the command was not applied; " +
        "client:1 connection refused, client:2 connection refused",
    );
    assert.equal(error.applied, "no");
    assert.equal(cluster.nowMs - startMs, 1_000);
    const report = requestReportOf(error);
    assert.equal(report?.attempts, 0);
    assert.deepEqual(report?.why, [
      "0 of 2 endpoints responded within 1s",
      "client:1  connection refused",
      "client:2  connection refused",
    ]);
  });

  it("reports which nodes responded and that there is no leader", async () => {
    const cluster = await ScriptedCluster.start();
    using client = cluster.createClient({ endpoints: [addressOf(1)], timeoutMs: 3_000 });
    cluster.leaderId = 0;
    cluster.term = 42;
    cluster.node(2).kill();
    cluster.node(3).kill();
    const startMs = cluster.nowMs;
    const error = await cluster.rejectionOf(client.propose(COMMAND), NoQuorumError);
    assert.match(
      error.message,
      /^No leader or no quorum: .* 2 of 3 voters are needed, 1 responded/,
    );
    assert.equal(cluster.nowMs - startMs, 3_000);
    assert.deepEqual(requestReportOf(error)?.why, [
      "2 of 3 voters are needed, 1 responded within 3s",
      "1 n1:7238  follower, term 42, no leader for 38s",
      "2 n2:7238  connection refused",
      "3 n3:7238  connection refused",
    ]);
  });

  it("fails immediately if every endpoint refuses the client", async () => {
    const { cluster, client } = await ScriptedCluster.withClient({}, 1);
    cluster.node(1).helloReply = { refusal: "wrongCluster", reason: "this is cluster other" };
    const startMs = cluster.nowMs;
    const error = await cluster.rejectionOf(client.propose(COMMAND), DeniedError);
    assert.match(error.message, /this is cluster other/);
    assert.ok(cluster.nowMs - startMs < 50);
  });

  it("refuses a node of an unsupported release with a reason code, and sends it no command", async () => {
    const { cluster, client } = await ScriptedCluster.withClient({}, 1);
    cluster.node(1).helloReply = { protocol: 12, formatMax: 13 };
    const error = await cluster.rejectionOf(client.propose(COMMAND), DeniedError);
    assert.deepEqual([error.reasonCode, error.applied], ["release_unsupported", "no"]);
    assert.deepEqual(cluster.received("propose"), []);
  });

  it("skips an endpoint that belongs to another cluster, and retries an endpoint that is not ready until it is", async () => {
    const cluster = await ScriptedCluster.start();
    cluster.node(2).helloReply = { refusal: "wrongCluster", reason: "this is cluster other" };
    cluster.node(1).helloReply = { refusal: "notReady", reason: "waiting for node 2" };
    using client = cluster.createClient();
    const outcome = client.propose(COMMAND);
    await cluster.run(1_000);
    cluster.node(1).helloReply = {};
    await cluster.settle(outcome);
  });

  it("does not retry an invalid or oversized command", async () => {
    const { cluster, client } = await ScriptedCluster.withClient();
    cluster.node(1).on("propose", (exchange) => exchange.refuse("invalidRequest"));
    await cluster.rejectionOf(client.propose(COMMAND), InvalidRequestError);
    assert.equal(cluster.received("propose").length, 1);
    const large = new Uint8Array(ENTRY_BYTES_MAX + 1);
    await cluster.rejectionOf(client.propose(large), TooLargeError);
    const options = { commandId: new Uint8Array(3) };
    await cluster.rejectionOf(client.propose(COMMAND, options), InvalidRequestError);
  });

  it("retries an overloaded leader with backoff", async () => {
    const { cluster, client } = await ScriptedCluster.withClient({ timeoutMs: 4_000 });
    cluster.node(1).on("propose", (exchange) => exchange.refuse("overloaded"));
    const error = await cluster.rejectionOf(client.propose(COMMAND), OverloadedError);
    assert.equal(error.applied, "no");
    const count = cluster.received("propose").length;
    assert.ok(count > 5 && count < 30, `${count} attempts`);
  });

  it("does not report a command as not applied while it resends it after an overload", async () => {
    const { cluster, client } = await ScriptedCluster.withClient({ timeoutMs: 4_000 });
    const deadlineMs = cluster.nowMs + 4_000;
    cluster.node(1).on("propose", ({ request, refuse, reply }) => {
      assert.ok(request.type === "propose");
      if (cluster.nowMs >= deadlineMs) reply(cluster.apply(request));
      else refuse(request.command[0] === 1 ? "changeInProgress" : "overloaded");
    });
    // Both time out together, and the end of the first lets the client resend the second.
    const outcomes = Promise.allSettled([1, 2].map((byte) => client.propose(Uint8Array.of(byte))));
    await cluster.run(6_000);
    assert.deepEqual((await outcomes).map(({ status }) => status), ["rejected", "rejected"]);
    assert.deepEqual(cluster.applied, []);
  });

  it("fails with ShutdownError if the client is closed", async () => {
    const cluster = await ScriptedCluster.start();
    cluster.leaderId = 0;
    const client = cluster.createClient();
    const waiting = client.propose(COMMAND);
    await cluster.run(100);
    client.close();
    await cluster.rejectionOf(waiting, ShutdownError);
    await cluster.rejectionOf(client.propose(COMMAND), ShutdownError);
    await cluster.run(2_000);
    assert.equal(cluster.world.network.connectionCount, 0);
  });
});

describe("RaftClient.propose if the outcome may be unknown", () => {
  it("fails exactly at the deadline and reports the command id for a retry", async () => {
    const { cluster, client } = await ScriptedCluster.withClient({ timeoutMs: 2_500 });
    cluster.node(1).script = ({ request }) => request.type === "propose";
    const startMs = cluster.nowMs;
    const error = await cluster.rejectionOf(client.propose(COMMAND), UnknownOutcomeError);
    assert.equal(error.applied, "unknown");
    assert.equal(cluster.nowMs - startMs, 2_500);
    const report = requestReportOf(error);
    assert.equal(report?.attempts, 1);
    assert.deepEqual(idsOf(cluster.received("propose")), [String(report?.commandId)]);
  });

  it("reports an unknown outcome if the first response is lost, even if a retry is refused as not applied", async () => {
    const { cluster, client } = await ScriptedCluster.withClient({ timeoutMs: 2_000 });
    cluster.node(1).on("propose", (exchange, earlierCount) => {
      if (earlierCount === 0) exchange.stream.destroy();
      else exchange.refuse("noQuorum");
    });
    const error = await cluster.rejection(client.propose(COMMAND));
    assert.ok(cluster.node(1).received("propose").length > 1);
    assert.ok(error instanceof UnknownOutcomeError);
    assert.equal(new Set(idsOf(cluster.received("propose"))).size, 1);
  });

  it("still reports an unknown outcome if a retry is rejected permanently", async () => {
    const { cluster, client } = await ScriptedCluster.withClient();
    cluster.node(1).on("propose", (exchange, earlierCount) => {
      if (earlierCount === 0) exchange.refuse("leadershipLost", { applied: "unknown" });
      else exchange.refuse("tooLarge");
    });
    await cluster.rejectionOf(client.propose(COMMAND), UnknownOutcomeError);
    assert.equal(cluster.node(1).received("propose").length, 2);
  });

  it("still reports an unknown outcome if the command id expired before the retry", async () => {
    const { cluster, client } = await ScriptedCluster.withClient();
    cluster.node(1).on("propose", (exchange, earlierCount) => {
      if (earlierCount === 0) exchange.stream.destroy();
      else exchange.refuse("requestExpired", { applied: "unknown" });
    });
    await cluster.rejectionOf(client.propose(COMMAND), UnknownOutcomeError);
    assert.equal(cluster.node(1).received("propose").length, 2);
  });

  it("retries with a new command id if the id that the client generated is rejected as expired on the first attempt", async () => {
    const { cluster, client } = await ScriptedCluster.withClient();
    await cluster.settle(client.propose(COMMAND));
    const logTimeMs = 99_000_000;
    cluster.node(1).on("propose", (exchange) => {
      cluster.node(1).script = null;
      exchange.refuse("requestExpired", { applied: "unknown", logTimeMs });
    });
    const outcome = await cluster.settle(client.propose(COMMAND));
    assert.equal(outcome.duplicate, false);
    assert.ok(requestIssueTimeMs(outcome.commandId) >= logTimeMs);
    assert.equal(new Set(idsOf(cluster.received("propose"))).size, 3);
  });

  it("never replaces an id that the caller gave", async () => {
    const { cluster, client } = await ScriptedCluster.withClient();
    const commandId = new Uint8Array(16).fill(7);
    cluster.node(1).on("propose", (exchange) => {
      exchange.refuse("requestExpired", { applied: "unknown" });
    });
    await cluster.rejectionOf(client.propose(COMMAND, { commandId }), RequestExpiredError);
    assert.deepEqual(idsOf(cluster.received("propose")), [String(commandId)]);
  });

  it("reports an id with a future timestamp as not applied", async () => {
    const { cluster, client } = await ScriptedCluster.withClient();
    const commandId = new Uint8Array(16).fill(7);
    cluster.node(1).on("propose", (exchange) => {
      exchange.refuse("invalidRequest", { applied: "no", logTimeMs: 5 });
    });
    const error = await cluster.rejectionOf(
      client.propose(COMMAND, { commandId }),
      InvalidRequestError,
    );
    assert.equal(error.applied, "no");
  });

  it("returns the original result if the caller retries with the same id", async () => {
    const cluster = await ScriptedCluster.start();
    const first = cluster.createClient();
    const { commandId } = await cluster.settle(first.propose(COMMAND));
    first.close();
    const second = cluster.createClient();
    const outcome = await cluster.settle(second.propose(COMMAND, { commandId }));
    assert.equal(outcome.duplicate, true);
    assert.equal(outcome.index, 1);
    second.close();
  });

  it("reports an unknown outcome if the client is closed while the command is in flight", async () => {
    const { cluster, client } = await ScriptedCluster.withClient();
    cluster.node(1).script = ({ request }) => request.type === "propose";
    const outcome = client.propose(COMMAND);
    await cluster.run(100);
    client.close();
    await cluster.rejectionOf(outcome, UnknownOutcomeError);
  });
});
