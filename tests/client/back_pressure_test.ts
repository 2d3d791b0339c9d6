/** A client limits its requests in flight and queues the rest in order. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { RaftClient } from "../../src/client/raft_client.ts";
import {
  AbortedError,
  OverloadedError,
  RaftError,
  ShutdownError,
  UnreachableError,
} from "../../src/base/errors.ts";
import {
  CLIENT_REQUESTS_MAX,
  PROPOSALS_WAITING_BYTES_MAX,
  REQUESTS_QUEUED_BYTES_MAX,
} from "../../src/base/limits.ts";
import { type Exchange, ScriptedCluster } from "./scripted_node.ts";

/** A few commands of this size reach the byte limits. All of them share one buffer. */
const LARGE = new Uint8Array(8 * 1024 * 1024);
const IN_FLIGHT = PROPOSALS_WAITING_BYTES_MAX / LARGE.length;
const QUEUED = REQUESTS_QUEUED_BYTES_MAX / LARGE.length;

/** A client and a leader that holds every proposal until the test responds to it. */
class World {
  readonly cluster: ScriptedCluster;
  readonly client: RaftClient;
  readonly held: Exchange[] = [];
  /** The number in the first two bytes of each command, in order of arrival. */
  readonly order: number[] = [];

  private constructor(cluster: ScriptedCluster) {
    this.cluster = cluster;
    this.client = cluster.createClient();
    cluster.node(1).script = (exchange) => {
      const { request } = exchange;
      if (request.type !== "propose") return false;
      this.held.push(exchange);
      this.order.push(request.command[0]! + 256 * request.command[1]!);
      return true;
    };
  }

  static async start(): Promise<World> {
    const world = new World(await ScriptedCluster.start(1));
    await world.cluster.settle(world.client.leader());
    return world;
  }

  /** Responds to the oldest `count` commands. */
  respond(count: number): void {
    for (const { reply } of this.held.splice(0, count)) {
      const result = new Uint8Array();
      reply({ type: "proposeAnswer", index: 1, term: 1, duplicate: false, result });
    }
  }
}

describe("RaftClient above its limit of requests in flight", () => {
  it("sends queued requests in call order as responses arrive", async () => {
    const world = await World.start();
    const { cluster, client, held, order } = world;
    const numbers = Array.from({ length: CLIENT_REQUESTS_MAX + 100 }, (_, i) => i);
    const all = Promise.all(numbers.map((i) => client.propose(new Uint8Array([i, i >> 8]))));
    await cluster.run(100);
    assert.equal(held.length, CLIENT_REQUESTS_MAX);
    world.respond(60);
    await cluster.run(100);
    assert.equal(held.length, CLIENT_REQUESTS_MAX);
    world.respond(held.length);
    await cluster.run(100);
    world.respond(held.length);
    await cluster.settle(all);
    assert.deepEqual(order, numbers);
    client.close();
  });

  it("times out a queued request and reports why it was not sent", async () => {
    const { cluster, client, held } = await World.start();
    const sent = Promise.allSettled(
      Array.from({ length: IN_FLIGHT }, () => client.propose(LARGE)),
    );
    const queued = client.propose(LARGE, { timeoutMs: 500 });
    const startedMs = cluster.nowMs;
    const error = await cluster.rejectionOf(queued, OverloadedError);
    assert.match(error.message, /not sent within 5\d\dms because 8 requests .* are in progress/);
    assert.ok(cluster.nowMs - startedMs < 600);
    assert.equal(held.length, IN_FLIGHT);
    client.close();
    await sent;
  });

  it("rejects queued requests on abort or close", async () => {
    const { cluster, client, held } = await World.start();
    const abort = new AbortController();
    const sent = Promise.allSettled(
      Array.from({ length: IN_FLIGHT }, () => client.propose(LARGE)),
    );
    const unwanted = client.propose(LARGE, { signal: abort.signal });
    const queued = client.propose(LARGE);
    queued.catch(() => {});
    abort.abort();
    const error = await cluster.rejection(unwanted, 0);
    assert.ok(error instanceof AbortedError);
    assert.equal(error.applied, "no");
    await cluster.run(100);
    client.close();
    assert.ok(await cluster.rejection(queued, 0) instanceof ShutdownError);
    assert.ok(held.length <= IN_FLIGHT);
    await sent;
  });

  it("settles a request once if it is both timed out and aborted", async () => {
    const { cluster, client } = await World.start();
    const abort = new AbortController();
    const { signal } = abort;
    const sent = Array.from({ length: IN_FLIGHT }, () => client.propose(LARGE, { signal }));
    // The next queue check after the first timeout is delayed, so the second stays queued.
    const late = [10, 20].map((timeoutMs) => client.propose(LARGE, { timeoutMs, signal }));
    const ended = Promise.allSettled([...sent, ...late]);
    await cluster.run(30);
    abort.abort();
    const errors = (await cluster.settle(ended, 0)).map((one) =>
      one.status === "rejected" && one.reason instanceof RaftError
    );
    assert.deepEqual(errors, Array(IN_FLIGHT + 2).fill(true));
    client.close();
  });

  it("rejects a request if the queue is full and reports the queue size", async () => {
    const { cluster, client } = await World.start();
    const sent = Array.from({ length: IN_FLIGHT + QUEUED }, () => client.propose(LARGE));
    const ended = Promise.allSettled(sent);
    const error = await cluster.rejection(client.propose(LARGE), 0);
    assert.ok(error instanceof OverloadedError);
    assert.match(error.message, /queue is full with 32 requests \(268435456 bytes\)/);
    client.close();
    await ended;
  });

  it("times out queued and active requests alike if the leader is unreachable", async () => {
    const { cluster, client } = await World.start();
    cluster.node(1).kill();
    await cluster.run(100);
    const options = { timeoutMs: 1_000 };
    const sent = Array.from({ length: IN_FLIGHT + 1 }, () => client.propose(LARGE, options));
    for (const one of await cluster.settle(Promise.allSettled(sent))) {
      assert.ok(one.status === "rejected" && one.reason instanceof UnreachableError);
    }
    client.close();
  });
});
