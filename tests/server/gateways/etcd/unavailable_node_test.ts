/** Tests how a node that cannot replicate responds to etcd clients and to probes. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { ServingNode } from "../../../../src/server/node/gateway.ts";
import { EtcdPort } from "../../../../src/server/gateways/etcd/etcd_port.ts";
import { Port } from "../../../../src/server/node/port/port.ts";
import { preloadEtcdPort } from "../../../../src/server/library/gateways.ts";
import { KeyValueStore } from "../../../../src/stores/key_value/key_value_store.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import type { ByteStream, ListenOptions, Runtime } from "../../../../src/base/runtime/runtime.ts";
import { EtcdCall } from "../../../../src/tools/simulator/clients/etcd_call.ts";
import {
  ETCD_PORT,
  type SimulatedNode,
} from "../../../../src/tools/simulator/cluster/simulated_cluster.ts";
import { WatchRequest, WatchResponse } from "../../../../src/wire/etcd/watch_messages.ts";
import { DriverClock } from "../../../core/driver/driver_world.ts";
import { ClusterWorld } from "../../../kit/cluster_world.ts";
import { encodePut } from "../../../kit/plain_put.ts";

await preloadEtcdPort();

/** Half the size of a log segment. */
const VALUE = new Uint8Array(32 * 1024);
const PUT = encodePut(Uint8Array.of(1), VALUE);

async function connect(world: ClusterWorld, node: SimulatedNode): Promise<ByteStream> {
  const { network } = world.world.addMachine(`client-${world.world.scheduler.nowMs}`).boot();
  const address = { host: node.machine.name, port: ETCD_PORT, timeoutMs: 1_000 };
  const stream = await world.settle(network.connect(address));
  return stream;
}

/** Sends an HTTP request, and returns everything received until the connection closes. */
async function ask(world: ClusterWorld, node: SimulatedNode, request: string): Promise<string> {
  const stream = await connect(world, node);
  let answer = "";
  let isOver = false;
  stream.start({
    data: (chunk) => void (answer += new TextDecoder().decode(chunk)),
    closed: () => isOver = true,
  });
  const head = `${request} HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\nConnection: close\r\n\r\n`;
  stream.write(new TextEncoder().encode(head));
  await world.until(() => isOver, { what: "an end" });
  return answer;
}

/** A watch on all keys that records its final gRPC status. */
class Watch {
  hasBegun = false;
  status: number | null | undefined = undefined;

  static async open(world: ClusterWorld, node: SimulatedNode): Promise<Watch> {
    const watch = new Watch();
    const call = new EtcdCall(await connect(world, node), {
      path: "etcdserverpb.Watch/Watch",
      request: WatchRequest,
      response: WatchResponse,
      onResponse: () => watch.hasBegun = true,
      onEnd: (status) => watch.status = status,
    });
    call.send({ createRequest: { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) } });
    await world.until(() => watch.hasBegun || watch.status !== undefined, { what: "an answer" });
    return watch;
  }
}

describe("a node whose disk is full", () => {
  it("rejects etcd clients until it has free space again", async () => {
    const world = new ClusterWorld(3, {
      nodeCount: 3,
      answersEtcd: true,
      segmentBytes: 2 * VALUE.length,
      createMachine: () => new KeyValueStore(),
    });
    await world.propose(PUT);
    const follower = world.cluster.nodes.find((node) => node !== world.cluster.leader)!;
    const watch = await Watch.open(world, follower);
    assert.equal(watch.hasBegun, true);
    const { scheduler } = world.world;
    const pass = (ms: number) => scheduler.run({ untilMs: scheduler.nowMs + ms });
    // Let the follower finish catching up after its start.
    await pass(1_000);
    const { disk } = follower.machine;
    disk.faults.capacityBytes = disk.usedBytes;
    for (let i = 0; i < 500 && watch.status === undefined; i += 1) await world.propose(PUT);
    // Status 14 (UNAVAILABLE) makes etcd clients try another node.
    assert.equal(watch.status, 14);
    assert.equal((await Watch.open(world, follower)).hasBegun, false);
    assert.equal(await ask(world, follower, "POST /v3/kv/range"), "");
    // The liveness probe must still pass, because a restart would not help.
    assert.match(await ask(world, follower, "GET /livez"), /^HTTP\/1.1 200/);
    const alarms = await ask(world, world.cluster.leader!, "POST /v3/maintenance/alarm");
    assert.match(alarms, new RegExp(`"memberID":"${follower.id}","alarm":"NOSPACE"`));
    disk.faults.capacityBytes = Infinity;
    await pass(10_000);
    assert.equal((await Watch.open(world, follower)).hasBegun, true);
  });

  it("lists HTTP/1.1 before HTTP/2 in the TLS protocol negotiation (ALPN) of its etcd port until space is free again", async () => {
    const clock = new DriverClock();
    let listening: ListenOptions | null = null;
    const listen = (options: ListenOptions): Promise<unknown> => {
      listening = options;
      return Promise.resolve({ port: 1, close: () => {} });
    };
    const runtime = { clock, network: { listen } };
    const port = new Port(runtime as unknown as Runtime, {
      nodeId: 1,
      listen: { host: "a", port: 2 },
    });
    const writer = { isFull: false };
    const driver = () => ({ logWriter: writer, isLeader: false });
    const node = { runtime, port, clock, driver, logger: silentLogger, options: {} };
    const etcd = await EtcdPort.open(port, { host: "a", port: 1 });
    etcd.serve({ ...node, requests: {} } as unknown as ServingNode);
    const protocols = async (isFull: boolean): Promise<readonly string[] | undefined> => {
      writer.isFull = isFull;
      await clock.pass(1_000);
      return listening?.protocols?.("b:1");
    };
    assert.deepEqual(await protocols(false), ["h2", "http/1.1"]);
    // gRPC clients support only HTTP/2, so the port must still offer it.
    assert.deepEqual(await protocols(true), ["http/1.1", "h2"]);
    assert.deepEqual(await protocols(false), ["h2", "http/1.1"]);
    etcd.stop();
  });
});

describe("a restarted node that waits for its peers", () => {
  it("passes liveness probes but is not ready", async () => {
    const createMachine = () => new KeyValueStore();
    const world = new ClusterWorld(4, { nodeCount: 3, answersEtcd: true, createMachine });
    await world.propose(PUT);
    const { cluster } = world;
    for (const node of cluster.nodes) cluster.crash(node, "kill");
    const [alone] = cluster.nodes;
    cluster.start(alone!);
    await world.until(() => alone!.running !== null, { what: "it listens" });
    const pages = ["/livez", "/health?exclude=NOSPACE&serializable=true"];
    const startMs = world.world.scheduler.nowMs;
    for (const page of pages) {
      assert.match(await ask(world, alone!, `GET ${page}`), /^HTTP\/1.1 200/, page);
    }
    // Probes time out after one second.
    assert.ok(world.world.scheduler.nowMs - startMs < 1_000);
    assert.match(await ask(world, alone!, "GET /readyz"), /^HTTP\/1.1 503/);
  });
});
