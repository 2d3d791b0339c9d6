import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  DeniedError,
  InvalidRequestError,
  LeadershipLostError,
  NotLeaderError,
  OverloadedError,
  type RaftError,
  RefusedError,
  RequestExpiredError,
  ShutdownError,
} from "../../../../../src/base/errors.ts";
import { RetryQueue } from "../../../../../src/server/gateways/retry_queue.ts";
import { ClusterClient } from "../../../../../src/server/gateways/etcd/cluster/cluster_client.ts";
import { SimulatedWorld } from "../../../../../src/tools/simulator/world/simulated_runtime.ts";
import { encodeKvCommand, encodeKvResult } from "../../../../../src/wire/key_value/kv_codec.ts";
import { type KvCommand, PLAIN_RANGE } from "../../../../../src/wire/key_value/kv_messages.ts";
import { NEWER_COMMAND } from "../../../../../src/base/message_text.ts";
import { NO_BUDGETS } from "../../../../../src/base/runtime/memory_budgets.ts";
import { drain } from "../../../../kit/microtask_drain.ts";
import { ManualBackend } from "../../../node/clients/client_service_world.ts";
import { plainPut } from "../../../../kit/plain_put.ts";

const PUT: KvCommand = plainPut(Uint8Array.of(1), Uint8Array.of(2));
const RESULT = { type: "put", revision: 8, created: true, previous: null } as const;

/** Creates a client on a fake node that the test controls. */
function clientWorld({ maxRequestBytes = 1024 } = {}) {
  const world = new SimulatedWorld({ seed: 7, drain });
  const { clock, random } = world.addMachine("n1").boot();
  const requests = new ManualBackend();
  const { nodeId } = requests;
  const leader = requests.leader as ClusterClient["node"]["leader"];
  const status = () => requests.status();
  const leaseIds = { ours: Number, theirs: BigInt };
  const known = {
    clusterId: 5n,
    term: 3,
    appliedIndex: 7,
    lastRevision: 7,
    keptFrom: 1,
    leaseIds,
    leaseOf: () => 0,
    watchProgressMs: 1,
    heldBytes: 0,
    maxRequestBytes,
  };
  const node = { clock, leader, nodeId, status, budgets: NO_BUDGETS, ...known };
  const retries = new RetryQueue(clock);
  const client = new ClusterClient({ node, requests, retries, random, authorizer: null });
  const outcomes: unknown[] = [];
  const ask = (asked: Promise<unknown>) =>
    void asked.then((result) => outcomes.push(result), (error) => outcomes.push(error.message));
  const run = (ms: number) =>
    world.scheduler.run({ untilMs: world.scheduler.nowMs + ms }).then(() => outcomes.splice(0));
  const refuse = (error: RaftError) => {
    for (const { kind, sink, correlationId } of requests.taken) {
      if (kind === "query") sink.queryFailed(correlationId, error);
      else sink.proposalFailed(correlationId, error);
    }
    return requests.taken.splice(0).map(({ commandId }) => commandId.toString());
  };
  const answer = () => {
    for (const { sink, correlationId } of requests.taken.splice(0)) {
      const result = encodeKvResult(RESULT);
      sink.proposalApplied(correlationId, { index: 8, term: 3, duplicate: false, result });
    }
  };
  return { client, node, requests, ask, run, refuse, answer };
}

describe("ClusterClient", () => {
  it("retries a command with the same id until a leader accepts it", async () => {
    const { client, ask, run, refuse, answer } = clientWorld();
    ask(client.command(PUT));
    await run(1);
    const [first] = refuse(new NotLeaderError(null, null));
    await run(25);
    const [second] = refuse(new LeadershipLostError("The leader is gone"));
    assert.equal(second, first);
    await run(50);
    answer();
    assert.deepEqual(await run(1), [RESULT]);
  });

  it('fails after 7 s with "no leader", or a timeout if the outcome is unknown', async () => {
    const { client, requests, ask, run, refuse } = clientWorld();
    ask(client.command(PUT));
    const noLeader = setLeaderless(requests);
    assert.deepEqual(await run(6_999), []);
    assert.deepEqual(await run(1_000), ["etcdserver: no leader"]);
    noLeader.end();

    ask(client.command(PUT));
    await run(1);
    refuse(new LeadershipLostError("The leader is gone"));
    setLeaderless(requests);
    assert.deepEqual(await run(8_000), ["etcdserver: request timed out"]);
  });

  it("retries with a new request id if the first id has expired", async () => {
    const { client, ask, run, refuse, answer } = clientWorld();
    ask(client.command(PUT));
    await run(1);
    const [first] = refuse(new RequestExpiredError("The id is too old"));
    await run(25);
    const [second] = refuse(new OverloadedError("Too many"));
    assert.notEqual(second, first);
    await run(50);
    answer();
    assert.deepEqual(await run(1), [RESULT]);
  });

  it("rejects a command that exceeds maxRequestBytes", async () => {
    const { length } = encodeKvCommand(PUT);
    const fits = clientWorld({ maxRequestBytes: length });
    fits.ask(fits.client.command(PUT));
    await fits.run(1);
    fits.answer();
    assert.deepEqual(await fits.run(1), [RESULT]);
    const { client, requests, ask, run } = clientWorld({ maxRequestBytes: length - 1 });
    ask(client.command(PUT));
    assert.deepEqual(await run(1), ["etcdserver: request is too large"]);
    assert.equal(requests.taken.length, 0);
  });

  it("lets serializable reads see the client's own writes", async () => {
    const { client, node, requests, ask, run, answer } = clientWorld();
    const read = { type: "get", key: PUT.key } as const;
    ask(client.command(PUT));
    await run(1);
    // The leader responds before this node has applied the write.
    answer();
    ask(client.query(read, { isSerializable: true }));
    node.appliedIndex = 8;
    ask(client.query(read, { isSerializable: true }));
    const asked = requests.taken.map(({ freshness }) => freshness?.consistency);
    assert.deepEqual(asked, ["linearizable", "stale"]);
  });

  it("reads a page of a range from the local node if that node has already applied the requested revision", async () => {
    const { client, requests, ask, run, answer } = clientWorld();
    const keys = { key: PUT.key, end: new Uint8Array(0) };
    const page = { ...PLAIN_RANGE, keys } as const;
    ask(client.command(PUT));
    await run(1);
    // The leader responds before this node has applied the write.
    answer();
    for (const revision of [0, 7, 8]) {
      ask(client.query({ ...page, revision }, { isSerializable: true }));
    }
    const asked = requests.taken.map(({ freshness }) => freshness?.consistency);
    assert.deepEqual(asked, ["linearizable", "stale", "linearizable"]);
  });

  it("starts a watch with a linearizable read only if it has no start revision", async () => {
    const { client, node, requests, ask, run, answer } = clientWorld();
    const keys = { key: PUT.key, end: new Uint8Array(0) };
    const begin = (from: number, options?: { isCaughtUp: boolean }) => {
      const wanted = { keys, from, withPrevious: false, withoutPuts: false, withoutDeletes: false };
      client.watch(wanted, { canAcceptMore: true, notify: () => {}, failed: () => {} }, options);
      return requests.watches.get(0)?.freshness.consistency;
    };
    assert.deepEqual([begin(0), begin(5)], ["linearizable", "stale"]);
    assert.equal(begin(0, { isCaughtUp: true }), "stale");
    ask(client.command(PUT));
    await run(1);
    // The leader responds before this node has applied the write.
    answer();
    assert.equal(begin(0, { isCaughtUp: true }), "linearizable");
    node.leader = null;
    assert.deepEqual([begin(0), begin(5)], ["linearizable", "stale"]);
    node.appliedIndex = 8;
    assert.deepEqual([begin(0), begin(5)], ["stale", "stale"]);
  });

  it("reports non-retryable errors immediately", async () => {
    const { client, ask, run, refuse } = clientWorld();
    const errors = [
      new DeniedError("Not you"),
      new ShutdownError("The node stops"),
      new RefusedError("The store is full", [], { lacks: "room" }),
      new InvalidRequestError(NEWER_COMMAND),
    ];
    const told = [];
    for (const error of errors) {
      ask(client.query({ type: "get", key: Uint8Array.of(1) }));
      await run(1);
      refuse(error);
      told.push(...await run(1));
    }
    assert.deepEqual(told, [
      "etcdserver: permission denied",
      "etcdserver: server stopped",
      "etcdserver: mvcc: database space exceeded",
      "etcdserver: the leader runs an older raft release that does not support this request",
    ]);
  });
});

/** Makes the node reject every command as "not leader" until `end` is called. */
function setLeaderless(requests: ManualBackend): { end: () => void } {
  const propose: ManualBackend["proposeTo"] = (_id, _bytes, sink, correlationId) =>
    sink.proposalFailed(correlationId, new NotLeaderError(null, null));
  for (const { sink, correlationId } of requests.taken.splice(0)) {
    sink.proposalFailed(correlationId, new NotLeaderError(null, null));
  }
  requests.proposeTo = propose;
  return { end: () => void Reflect.deleteProperty(requests, "proposeTo") };
}
