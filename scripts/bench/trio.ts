/**
 * Runs two servers and a third node (a witness or a server) as processes with production timeouts.
 * Node 1 is the leader.
 *
 * @module
 */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { detectRuntime, RaftClient } from "../../mod.ts";
import { eventually } from "../../tests/e2e/kit/eventually.ts";
import type { OwnProcess } from "../../tests/e2e/kit/own_process.ts";
import { documentOf, type Json, resultOf, startRaft } from "../../tests/e2e/kit/run_raft.ts";
import { SmallDisk } from "../../tests/e2e/kit/small_disk.ts";
import { TestNode } from "../../tests/e2e/kit/test_node.ts";
import { DelayProxy } from "./delay_proxy.ts";

const WAIT_MS = 60_000;
const DISK_MEBIBYTES = 2048;

/** One port for each node and one for each proxy. */
export const TRIO_PORTS = 6;

export interface TrioOptions {
  readonly binary: string;
  /** At least `TRIO_PORTS` ports. */
  readonly ports: readonly number[];
  /** Flags that make node 3 a witness; empty for a server. */
  readonly thirdFlags: readonly string[];
  /** Round trip between node 3 and the others. If undefined, no proxies are used. */
  readonly roundTripMs?: number;
  /** Whether node 3 gets a file system of its own, if one can be mounted. */
  readonly hasOwnDisk?: boolean;
}

export class Trio {
  readonly nodes: readonly [TestNode, TestNode, TestNode];
  readonly client: RaftClient;
  /** The disk of node 3, if one is mounted. */
  readonly disk: SmallDisk | null = null;
  /** The file in which loads record acknowledged writes. */
  readonly acknowledgedPath: string;
  /** The delay from node 1 to node 2. It applies only with proxies. */
  serverDelayMs = 0;
  readonly #options: TrioOptions;
  readonly #folder = mkdtempSync(join(tmpdir(), "raft-trio-"));
  readonly #proxies = new Map<TestNode, DelayProxy>();

  private constructor(options: TrioOptions, client: RaftClient) {
    const { binary, ports, thirdFlags, roundTripMs, hasOwnDisk = false } = options;
    this.#options = options;
    this.client = client;
    this.acknowledgedPath = join(this.#folder, "acknowledged.txt");
    const at = (position: number): string => `127.0.0.1:${ports[position]}`;
    const create = (id: number, flags: readonly string[]): TestNode => {
      const node = new TestNode({
        id,
        address: at(id - 1),
        folder: this.#folder,
        flags: [...flags, "--advertise", at(roundTripMs === undefined ? id - 1 : id + 2)],
        variables: { RAFT_ELECTION_TIMEOUT: "1s" },
      });
      node.command = [binary];
      return node;
    };
    const joining = ["--join", at(0)];
    this.nodes = [
      create(1, ["--bootstrap"]),
      create(2, joining),
      create(3, [...joining, ...thirdFlags]),
    ];
    process.on("exit", this.#remove);
    if (!hasOwnDisk) return;
    const { dataPath } = this.nodes[2];
    const disk = SmallDisk.tryMount(dataPath, { mebibytes: DISK_MEBIBYTES, isOrdinary: true });
    if (typeof disk === "string") console.log(`no disk of its own: ${disk.trim()}`);
    else this.disk = disk;
  }

  /** Starts the nodes and waits until all are voters and any witness is idle. */
  static async start(options: TrioOptions): Promise<Trio> {
    const endpoints = options.ports.slice(0, 2).map((port) => `127.0.0.1:${port}`);
    const trio = new Trio(options, new RaftClient(await detectRuntime(), { endpoints }));
    try {
      for (const node of trio.nodes) await trio.startNode(node);
      await trio.settled();
      assert.equal((await trio.client.leader()).id, 1);
      return trio;
    } catch (error) {
      await trio.dispose();
      throw error;
    }
  }

  async startNode(node: TestNode): Promise<void> {
    const { ports, roundTripMs } = this.#options;
    if (roundTripMs !== undefined) {
      // Timers have a resolution of one millisecond.
      const delayMs = (dialerId: number): number => {
        if (node.id === 3) return Math.ceil(roundTripMs / 2);
        if (dialerId === 3) return Math.floor(roundTripMs / 2);
        return node.id === 2 ? this.serverDelayMs : 0;
      };
      const route = { port: ports[node.id + 2]!, target: ports[node.id - 1]! };
      this.#proxies.set(node, await DelayProxy.start({ ...route, delayMs }));
    }
    await node.start();
  }

  async kill(node: TestNode): Promise<void> {
    this.#proxies.get(node)?.refuse();
    await node.kill();
  }

  async destroy(node: TestNode): Promise<void> {
    await this.kill(node);
    rmSync(node.dataPath, { recursive: true });
  }

  /** The status of the leader. */
  async status(): ReturnType<RaftClient["status"]> {
    return await this.client.status({ endpoint: (await this.client.leader()).address });
  }

  /** Waits until the leader reports `count` voters. */
  async awaitVoters(count: number): Promise<void> {
    const look = async () =>
      (await this.status()).members.filter(({ voter }) => voter).length === count || null;
    await eventually({ what: `${count} voters`, withinMs: WAIT_MS, look });
  }

  /** Waits until all nodes are voters and any witness is idle and stores no entries. */
  async settled(): Promise<void> {
    await this.awaitVoters(3);
    const look = async () => {
      const own = await this.client.status({ endpoint: this.nodes[2].address });
      return !(await this.status()).witness?.isCalled && !own.witness?.isCalled || null;
    };
    await eventually({ what: "the witness to rest", withinMs: WAIT_MS, look });
  }

  /** Starts `raft bench put`. The returned function stops it and throws if any put failed. */
  load(flags: readonly string[]): () => Promise<Json> {
    const args = ["bench", "put", "--for", "24h", ...flags];
    const load = this.#run([...args, "--acknowledged", this.acknowledgedPath]);
    const answer = resultOf(load, args);
    return async () => {
      load.signal("SIGINT");
      return documentOf(await answer);
    };
  }

  /** Throws if an acknowledged write is missing. Returns the number of keys checked. */
  async verify(): Promise<number> {
    const args = ["bench", "get", "--in-flight", "1000", "--verify", this.acknowledgedPath];
    return documentOf(await resultOf(this.#run(args), args)).keys;
  }

  async dispose(): Promise<void> {
    this.client.close();
    await Promise.all(this.nodes.filter((node) => node.isRunning).map((node) => node.kill()));
    for (const proxy of this.#proxies.values()) proxy.close();
    process.off("exit", this.#remove);
    this.#remove();
  }

  /** Also runs on exit, when nodes may still be running, so the unmount is lazy. */
  readonly #remove = (): void => {
    if (this.disk !== null) spawnSync("umount", ["--lazy", this.nodes[2].dataPath]);
    rmSync(this.#folder, { recursive: true, force: true });
  };

  #run(args: readonly string[]): OwnProcess {
    const { binary, thirdFlags } = this.#options;
    const servers = thirdFlags.length === 0 ? this.nodes : this.nodes.slice(0, 2);
    const endpoints = servers.map(({ address }) => address).join(",");
    const flags = ["--endpoints", endpoints, "--timeout", `${WAIT_MS}ms`, "-o", "json"];
    return startRaft([...args, ...flags], { command: [binary] });
  }
}
