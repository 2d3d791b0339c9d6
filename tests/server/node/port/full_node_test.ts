/** Clients that fill a node's connection limit must not lock out its peers and operators. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { preloadApiPort, preloadEtcdPort } from "../../../../src/server/library/gateways.ts";
import type { ByteStream, PeerCertificate } from "../../../../src/base/runtime/runtime.ts";
import { KeyValueClient } from "../../../../src/client/key_value/key_value_client.ts";
import { RaftClient } from "../../../../src/client/raft_client.ts";
import { helloOfClient } from "../../../../src/wire/connection/dial.ts";
import type { HealthVerdict } from "../../../../src/wire/messages/health_verdict.ts";
import type { Role } from "../../../../src/wire/messages/hello.ts";
import { encodeHandshake } from "../../../../src/wire/messages/hello_codec.ts";
import {
  API_PORT,
  ETCD_PORT,
  type SimulatedNode,
} from "../../../../src/tools/simulator/cluster/simulated_cluster.ts";
import { LineWorld } from "../../../cli/line_world.ts";

await Promise.all([preloadApiPort(), preloadEtcdPort()]);

const PORT = 7238;

/** This allows 32 connections, of which 24 are for clients. */
const FILES_MAX = 64;
const FLOOD = 40;

const HELLO = encodeHandshake({
  type: "hello",
  hello: helloOfClient({ clusterId: "", clusterName: "" }),
});

/** How a flood uses its connections. */
const FLOODS = {
  "clients of the main port": { port: PORT, bytes: HELLO },
  "connections without a handshake": { port: PORT, bytes: null },
  "connections to the HTTP API": { port: API_PORT, bytes: null },
  "connections to the etcd API": { port: ETCD_PORT, bytes: null },
} as const;

type Flood = typeof FLOODS[keyof typeof FLOODS];

function certificate(commonName: string, role: Role | null = null): PeerCertificate {
  const rest = { organization: "", hosts: [], expiresAtMs: Infinity };
  const units = role === null ? [] : [role];
  return { commonName, units, isForServers: commonName.startsWith("node-"), ...rest };
}

class FullWorld extends LineWorld {
  /** The connections of floods that the nodes have not closed. */
  readonly open = new Set<ByteStream>();
  #machineCount = 0;

  static async start(seed: number): Promise<FullWorld> {
    const world = new FullWorld(seed, { answersApi: true, answersEtcd: true });
    world.world.network.openFilesMax = FILES_MAX;
    await world.formed();
    return world;
  }

  /** Opens connections from one new host, and opens each again soon after the node closes it. */
  async flood(node: SimulatedNode, { port, bytes }: Flood): Promise<void> {
    const { network, clock } = this.world.addMachine(`flood-${this.#machineCount++}`).boot();
    const connect = async (): Promise<void> => {
      const stream = await network.connect({ host: node.machine.name, port, timeoutMs: 1_000 });
      this.open.add(stream);
      const closed = (): void => {
        this.open.delete(stream);
        clock.setTimer(() => void connect(), 200);
      };
      stream.start({ data: () => {}, closed });
      if (bytes !== null) stream.write(bytes);
    };
    await this.settle(Promise.all(Array.from({ length: FLOOD }, connect)));
    await this.pass(100);
  }

  client(name: string, role: Role | null, options: object = {}): RaftClient {
    this.world.network.certificates.set(name, certificate(name, role));
    const runtime = this.world.addMachine(name).boot();
    return new RaftClient({ runtime, endpoints: this.cluster.addresses, ...options });
  }

  async health(): Promise<HealthVerdict> {
    return JSON.parse((await this.run("health -o json")).output);
  }
}

describe("A node at its connection limit", () => {
  for (const [name, flood] of Object.entries(FLOODS)) {
    it(`serves peers, forwarded writes and operators despite ${name}`, async () => {
      const world = await FullWorld.start(1);
      const leader = world.cluster.leader!;
      const [restarted, other] = world.others(leader);
      world.cluster.crash(restarted!, "kill");
      await world.flood(leader, flood);
      world.cluster.start(restarted!);
      await world.exec("put key value");
      world.cluster.crash(other!, "kill");
      await world.exec("put key again");
      assert.equal(world.cluster.leader, leader);

      world.endpoints = [world.cluster.addressOf(leader.id)];
      await world.exec("status");
      assert.equal((await world.health()).canWrite, true);
      await world.exec(`member remove ${other!.id}`);
      assert.ok(world.open.size <= 32, `${world.open.size} connections are open`);
    });
  }

  it("reports that writes are unavailable only if every server is full", async () => {
    const world = await FullWorld.start(2);
    for (const node of world.cluster.nodes) {
      assert.equal((await world.health()).canWrite, true);
      await world.flood(node, FLOODS["clients of the main port"]);
    }
    const { term } = world.cluster.leader!.running!.status();
    const { canWrite, findings } = await world.health();
    assert.equal(canWrite, false);
    assert.deepEqual(findings.map(({ code }) => code), [
      "clients_blocked",
      ...world.cluster.nodes.map(() => "connection_limit"),
    ]);
    assert.notEqual((await world.run("put key value")).exit, 0);
    // A node's own health page has only that node's status.
    for (const { running } of world.cluster.nodes) {
      assert.ok(running!.status().noteCodes?.includes("clients_blocked"));
      assert.equal(running!.status().term, term);
    }
  });

  it("accepts forwarded writes from more distinct clients than it has reserved connections", async () => {
    const world = await FullWorld.start(3);
    const { certificates } = world.world.network;
    for (const { machine: { name } } of world.cluster.nodes) {
      certificates.set(name, certificate(name));
    }
    await world.flood(world.cluster.leader!, FLOODS["clients of the main port"]);
    for (let count = 0; count < 10; count += 1) {
      const store = new KeyValueClient(world.client(`app-${count}`, "writer"));
      await world.settle(store.put("key", "value"));
    }
    world.endpoints = [world.cluster.addressOf(world.cluster.leader!.id)];
    await world.exec("status");
  });

  it("gives a reserved connection only to an operator that requests one", async () => {
    const world = await FullWorld.start(4);
    const leader = world.cluster.leader!;
    await world.flood(leader, FLOODS["clients of the main port"]);
    const cases = [["operator", true], ["operator", false], ["writer", true]] as const;
    const served: boolean[] = [];
    for (const [role, isAdministrative] of cases) {
      const client = world.client(`${role}-${isAdministrative}`, role, { isAdministrative });
      const status = client.status({ endpoint: world.cluster.addressOf(leader.id) });
      served.push(!(await world.outcomeOf(status) instanceof Error));
    }
    assert.deepEqual(served, [true, false, false]);
  });
});
