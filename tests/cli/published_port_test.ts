/** Commands of a client that reaches nodes only through published ports. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { BackupWorld, IDS, SHARE } from "../server/backup/backup_world.ts";
import { type RanLine, textOf } from "./line_world.ts";

/** How a connection to an advertised address fails. */
type Obstacle = "unknown name" | "dropped packets" | "none";

class PublishedCluster {
  readonly world: BackupWorld;
  readonly leaderId: number;
  readonly followerId: number;
  readonly otherId: number;

  private constructor(world: BackupWorld, leaderId: number) {
    this.world = world;
    this.leaderId = leaderId;
    [this.followerId, this.otherId] = IDS.filter((id) => id !== leaderId) as [number, number];
  }

  static async start(seed: number): Promise<PublishedCluster> {
    const world = await BackupWorld.create(seed);
    await world.startAll("--heartbeat 1s --election-timeout 3s");
    await world.exec("put greeting hello");
    return new PublishedCluster(world, (await world.document("status")).leader.id);
  }

  /** Runs a command whose endpoints are the published ports of the nodes `ids`. */
  run(line: string, ids: readonly number[], obstacle: Obstacle): Promise<RanLine> {
    const { world } = this.world;
    const machine = world.addMachine(`outside-${world.machines.length}`);
    // A machine that has lost power does not respond to a connection attempt.
    const silent = world.addMachine(`silent-${world.machines.length}`);
    silent.boot();
    silent.crash("power_loss");
    for (const id of IDS) {
      const target = {
        "unknown name": "nowhere",
        "dropped packets": silent.name,
        "none": `node-${id}`,
      };
      world.network.resolve(machine.name, `node-${id}`, target[obstacle]);
      world.network.resolve(machine.name, `port-${id}`, `node-${id}`);
    }
    const endpoints = ids.map((id) => `port-${id}:7238`).join(",");
    const running = this.world.start(`${line} -e ${endpoints}`, machine);
    return line.startsWith("incident")
      ? this.world.outcomeInSteps(running)
      : this.world.outcome(running);
  }
}

describe("a client that cannot reach the advertised addresses", () => {
  for (const obstacle of ["unknown name", "dropped packets"] as const) {
    it(`copies the data through the port of any node, despite ${obstacle}`, async () => {
      const cluster = await PublishedCluster.start(1);
      const { leaderId, followerId } = cluster;
      for (const ids of [[leaderId], [followerId], IDS]) {
        for (const line of ["snapshot save saved", `backup run ${SHARE}`, "incident save saved"]) {
          textOf(await cluster.run(line, ids, obstacle), 0);
        }
        assert.match(textOf(await cluster.run("export", ids, obstacle), 0), /greeting/);
      }
    });

    it(`triggers a snapshot on each node that it can reach, despite ${obstacle}`, async () => {
      const cluster = await PublishedCluster.start(2);
      const { leaderId, followerId } = cluster;
      textOf(await cluster.run("snapshot trigger", [leaderId], obstacle), 0);
      textOf(await cluster.run(`snapshot trigger ${followerId}`, [followerId], obstacle), 0);
      textOf(await cluster.run(`snapshot trigger ${followerId}`, IDS, obstacle), 0);
      assert.match(
        textOf(await cluster.run("snapshot trigger", [followerId], obstacle), 5),
        /--endpoints/,
      );
    });
  }

  it("sees that a member has caught up through the port of the leader or of that member", async () => {
    const cluster = await PublishedCluster.start(5);
    const { leaderId, followerId, otherId } = cluster;
    const line = `wait member ${otherId} caught-up`;
    for (const id of [leaderId, otherId]) textOf(await cluster.run(line, [id], "unknown name"), 0);
    assert.match(textOf(await cluster.run(line, [followerId], "unknown name"), 4), /--endpoints/);
  });

  it("reads, writes, coordinates and changes members through one port", async () => {
    const cluster = await PublishedCluster.start(3);
    const { leaderId, followerId, otherId } = cluster;
    const lines = [
      ...["put a b", "get a", "ls", "incr n", "del a", "lease grant 10s", "lock ls", "history"],
      ...["watch greeting --initial --count 1", "wait leader", "wait key greeting", "status"],
      ...["leader", "events", "member ls", `member demote ${otherId}`, `member promote ${otherId}`],
      ...[`wait member ${otherId} voter`, `drain ${otherId}`, `undrain ${otherId}`],
    ];
    for (const id of [leaderId, followerId]) {
      for (const line of lines) textOf(await cluster.run(line, [id], "unknown name"), 0);
    }
  });
});

describe("a client that can reach the advertised addresses", () => {
  it("downloads from the leader's own address, because its endpoint may be a load balancer", async () => {
    const cluster = await PublishedCluster.start(4);
    const dialed: string[] = [];
    cluster.world.world.network.onConnect = (from, to) => {
      if (from.startsWith("outside")) dialed.push(to);
    };
    textOf(await cluster.run("export", [cluster.leaderId], "none"), 0);
    assert.equal(dialed.at(-1), `node-${cluster.leaderId}`);
  });
});
