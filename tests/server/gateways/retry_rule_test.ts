/**
 * Runs the same cases of the retry rule through the client, the HTTP API and the etcd gateway. A
 * scripted leader responds to the attempts, in virtual time.
 */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { type Applied, NoQuorumError, type RaftError } from "../../../src/base/errors.ts";
import { REQUEST_WINDOW_MS } from "../../../src/base/limits.ts";
import type { Requests } from "../../../src/core/driver/requests/requests.ts";
import {
  makeRequestId,
  RequestIds,
  requestIssueTimeMs,
} from "../../../src/wire/messages/command_id.ts";
import type { ErrorResponse } from "../../../src/wire/messages/client_messages.ts";
import { ClusterCalls } from "../../../src/server/gateways/api/cluster_calls.ts";
import type { Problem } from "../../../src/server/gateways/api/problems.ts";
import { ClusterClient } from "../../../src/server/gateways/etcd/cluster/cluster_client.ts";
import type { EtcdNode } from "../../../src/server/gateways/etcd/cluster/etcd_node.ts";
import { ForwardedError } from "../../../src/server/node/clients/forwarder.ts";
import { SimulatedWorld } from "../../../src/tools/simulator/world/simulated_runtime.ts";
import { ScriptedCluster } from "../../client/scripted_node.ts";
import { RetryQueue } from "../../../src/server/gateways/retry_queue.ts";
import { ManualClock } from "../../kit/manual_clock.ts";
import { drain } from "../../kit/microtask_drain.ts";
import { ManualBackend } from "../node/clients/client_service_world.ts";

const COMMAND = Uint8Array.of(1, 2, 3);
const OUTCOME = { index: 8, term: 3, duplicate: false, result: Uint8Array.of(4) };
const LATE_MS = 10 * REQUEST_WINDOW_MS;
const STALE = { consistency: "stale", maxAgeMs: 0 } as const;

type Step = "apply" | "ignore" | Pick<ErrorResponse, "code"> & Partial<ErrorResponse>;

const LOST: Step = { code: "leadershipLost", applied: "unknown" };
const EXPIRED: Step = { code: "requestExpired", applied: "unknown", logTimeMs: LATE_MS };
const FUTURE: Step = { code: "invalidRequest", logTimeMs: 5 };
const BUSY: Step = { code: "overloaded" };
const TOO_LARGE: Step = { code: "tooLarge" };

interface Script {
  /** The leader's responses to successive attempts. The last one repeats. */
  readonly steps: readonly Step[];
  readonly givenId?: Uint8Array;
  /** If true, the sender is closed before its timeout. */
  readonly closes?: boolean;
}

/** Sends one command, and adds the id of each attempt to `ids`. */
type Entrance = (script: Script, ids: Uint8Array[]) => Promise<Applied>;

const nextStep = ({ steps }: Script, ids: Uint8Array[], id: Uint8Array): Step =>
  steps[Math.min(ids.push(id.slice()), steps.length) - 1]!;

const client: Entrance = async (script, ids) => {
  const cluster = await ScriptedCluster.start();
  cluster.logTimeMs = LATE_MS / 2;
  using client = cluster.createClient({ timeoutMs: 2_000 });
  cluster.node(1).on("propose", ({ request, reply, refuse }) => {
    assert.ok(request.type === "propose");
    const step = nextStep(script, ids, request.commandId);
    if (step === "apply") reply({ type: "proposeAnswer", ...OUTCOME });
    else if (step !== "ignore") refuse(step.code, step);
  });
  const outcome = client.propose(COMMAND, script.givenId ? { commandId: script.givenId } : {})
    .then(() => "yes" as const, (error: RaftError) => error.applied);
  await cluster.run(1_000);
  if (script.closes) client.close();
  return await cluster.settle(outcome);
};

function gatewayWorld(script: Script, ids: Uint8Array[]) {
  const clock = new ManualClock();
  const { random } = new SimulatedWorld({ seed: 7, drain }).addMachine("n1").boot();
  const requests = Object.assign(new ManualBackend(), { logTimeMs: LATE_MS / 2 });
  const proposeTo: Requests["proposeTo"] = (id, _, sink, correlationId) => {
    const step = nextStep(script, ids, id);
    if (step === "apply") sink.proposalApplied(correlationId, OUTCOME);
    if (typeof step === "string") return;
    const answer = { applied: "no", logTimeMs: LATE_MS / 2, fix: [], why: [], ...step };
    sink.proposalFailed(correlationId, new ForwardedError(answer as ErrorResponse));
  };
  const finish = (sender: { close(): void }): void => {
    clock.advance(clock.nowMs() + 1_000);
    if (script.closes) sender.close();
    clock.advance(clock.nowMs() + 10_000);
  };
  const retries = new RetryQueue(clock);
  const shared = {
    requests,
    forwarder: { proposeTo },
    retries,
    authorizer: null,
    clientName: "test",
  };
  const connection = { unreadBytes: 0 };
  const calls = new ClusterCalls({
    ...shared,
    clock,
    connection,
    commandIds: new RequestIds(random),
  });
  const node = { clock, maxRequestBytes: 1024 } as unknown as EtcdNode;
  return { clock, requests, finish, calls, etcd: new ClusterClient({ ...shared, node, random }) };
}

const httpApi: Entrance = (script, ids) => {
  const { calls, finish } = gatewayWorld(script, ids);
  const outcome = calls.propose(COMMAND, script.givenId ?? null)
    .then(() => "yes", (problem: Problem) => JSON.parse(problem.toJson()).applied);
  finish(calls);
  return outcome;
};

const etcdGateway: Entrance = (script, ids) =>
  new Promise((resolve) => {
    const { etcd, finish } = gatewayWorld(script, ids);
    etcd.propose(COMMAND, {
      succeeded: () => resolve("yes"),
      failed: ({ kind }) => resolve(kind === "timedOut" ? "unknown" : "no"),
    });
    finish(etcd);
  });

for (const [name, entrance] of Object.entries({ client, httpApi, etcdGateway })) {
  /** Returns the outcome and the number of different ids. */
  const run = async (script: Script, ids: Uint8Array[] = []): Promise<[Applied, number]> => [
    await entrance(script, ids),
    new Set(ids.map(String)).size,
  ];

  describe(`the retry rule in ${name}`, () => {
    it("keeps the id for every attempt", async () => {
      assert.deepEqual(await run({ steps: [BUSY, LOST, BUSY, "apply"] }), ["yes", 1]);
    });

    it("replaces an expired or future id, using the log time of the leader", async () => {
      for (const step of [EXPIRED, FUTURE]) {
        const ids: Uint8Array[] = [];
        assert.deepEqual(await run({ steps: [step, "apply"] }, ids), ["yes", 2]);
        assert.ok(Math.abs(requestIssueTimeMs(ids[1]!) - step.logTimeMs!) < 1_000);
      }
    });

    it("replaces the id at most three times", async () => {
      assert.deepEqual(await run({ steps: [EXPIRED] }), ["unknown", 4]);
    });

    it("does not replace the id if an earlier attempt may have been applied", async () => {
      for (const step of [EXPIRED, FUTURE]) {
        assert.deepEqual(await run({ steps: [LOST, step, "apply"] }), ["unknown", 1]);
      }
    });

    it("reports not applied if every attempt was rejected", async () => {
      assert.deepEqual(await run({ steps: [BUSY, TOO_LARGE, "apply"] }), ["no", 1]);
      assert.deepEqual(await run({ steps: [BUSY] }), ["no", 1]);
      assert.deepEqual(await run({ steps: [BUSY], closes: true }), ["no", 1]);
    });

    it("reports an unknown outcome if a rejection follows an attempt that may have been applied", async () => {
      const reused: Step = { code: "refused", reasonCode: "request_id_reused" };
      for (const step of [TOO_LARGE, BUSY, reused]) {
        assert.deepEqual(await run({ steps: [LOST, step] }), ["unknown", 1]);
      }
    });

    it("reports an unknown outcome if an attempt is in flight at a timeout or a close", async () => {
      for (const closes of [false, true]) {
        assert.deepEqual(await run({ steps: [BUSY, "ignore"], closes }), ["unknown", 1]);
      }
    });

    it("does not retry a command that exceeds a limit of its client", async () => {
      const steps = [{ code: "refused", lacks: "share" }, "apply"] as const;
      assert.deepEqual(await run({ steps }), ["no", 1]);
    });

    // The etcd API has no request ids.
    if (entrance === etcdGateway) return;

    it("keeps a caller's id, and assumes that an earlier call with that id may have been applied", async () => {
      const givenId = makeRequestId(LATE_MS / 2, new Uint8Array(10));
      const outcomeAfter = (step: Step) => run({ steps: [step, "apply"], givenId });
      assert.deepEqual(await outcomeAfter(EXPIRED), ["unknown", 1]);
      assert.deepEqual(await outcomeAfter(TOO_LARGE), ["unknown", 1]);
      assert.deepEqual(await outcomeAfter(FUTURE), ["no", 1]);
    });
  });
}

describe("RetryLoop", () => {
  const codeOf = (call: Promise<unknown>) => call.then(() => "ok", ({ code }: Problem) => code);

  it("gives each of several pending requests its own deadline and outcome", async () => {
    const { calls, clock, requests } = gatewayWorld({ steps: ["ignore"] }, []);
    const write = codeOf(calls.propose(COMMAND, null));
    clock.advance(3_000);
    const reads = [1, 2].map(() => codeOf(calls.query(COMMAND, STALE)));
    clock.advance(7_000);
    const { sink, correlationId } = requests.taken[1]!;
    sink.queryAnswered(correlationId, { ...OUTCOME, servedBy: 1, ageMs: 0 });
    clock.advance(8_500);
    assert.deepEqual(await Promise.all([write, ...reads]), ["unknown_outcome", "no_quorum", "ok"]);
    assert.equal(clock.waiting, 0);
  });

  it("sets one timer for many requests", async () => {
    const { calls, clock } = gatewayWorld({ steps: ["apply"] }, []);
    for (let atMs = 1; atMs <= 100; atMs += 1) {
      await calls.propose(COMMAND, null);
      clock.advance(atMs);
    }
    assert.equal(clock.setCount, 1);
  });

  it("does not reopen a watch that was cancelled between two attempts", async () => {
    const { calls, clock, requests } = gatewayWorld({ steps: [] }, []);
    const listener = { canAcceptMore: true, notify() {}, keepAlive() {}, failed() {} };
    const { started, cancel } = calls.watch({ watch: COMMAND, freshness: STALE }, listener);
    requests.watches.get(0)!.sink.watchFailed(0, new NoQuorumError("No leader"));
    requests.watches.clear();
    cancel();
    clock.advance(1_000);
    assert.equal(requests.watches.size, 0);
    assert.equal(await codeOf(started), "shutdown");
  });

  it("retries the cleanup of an etcd client that disconnected during a retry", () => {
    const { etcd, clock } = gatewayWorld({ steps: [BUSY, BUSY, "apply"] }, []);
    const outcomes: string[] = [];
    const sink = { succeeded: () => outcomes.push("yes"), failed: () => outcomes.push("no") };
    etcd.propose(COMMAND, sink);
    etcd.close();
    etcd.propose(COMMAND, sink);
    clock.advance(1_000);
    assert.deepEqual(outcomes, ["no", "yes"]);
  });
});
