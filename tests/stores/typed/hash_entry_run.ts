/**
 * Simulates edited and nondeterministic handlers under load, with crashes, partitions, transfers,
 * full disks, a witness and the upgrade to format 14. It checks these guarantees:
 *
 * - No result, read or effect precedes the hash entry that covers it.
 * - A value that has left the cluster never changes.
 * - No snapshot has an uncovered state, unless a disk was full.
 * - Every held response ends.
 * - Beside a witness, a leader accepts no command while it knows that its peer is stuck.
 * - No node is outvoted, and none is stuck while all nodes run the same code.
 * - The code that first ran the commands repairs every stuck node.
 */
import assert from "node:assert/strict";
import { z } from "zod";
import { StateMachineError } from "../../../src/base/errors.ts";
import { STATE_HASH_INTERVAL_MS } from "../../../src/base/limits.ts";
import { EntryKind, FORMAT_MAX, HASH_ENTRY_FORMAT, type Index } from "../../../src/base/types.ts";
import { defineStateMachine } from "../../../src/stores/typed/define_state_machine.ts";
import type { ObservedEntry } from "../../../src/tools/simulator/checkers/raft_properties.ts";
import type { SimulatedNode } from "../../../src/tools/simulator/cluster/simulated_cluster.ts";
import { Prng } from "../../../src/tools/simulator/prng.ts";
import { ClusterWorld } from "../../kit/cluster_world.ts";

const ROUNDS = 4;
const FAULTS = ["none", "crash", "crash_all", "stop", "isolate", "transfer", "full_disk"] as const;
const HELD_MS_MAX = 5_000;
const REQUEST = { timeoutMs: 3_000 };

/** `original` computes for each command what the leader that hashed it has computed. */
type Code = "original" | "edited" | "random";

/** The value that the command at `index` has stored. */
const STORED = z.object({ index: z.int(), value: z.int() });
type Stored = z.infer<typeof STORED>;

function register(valueAt: (index: Index) => number) {
  return defineStateMachine({ last: { index: 0, value: 0 } })
    .effect("publish", STORED, () => {})
    .command("store", z.boolean(), (state, publishes, { index, effects }) => {
      const stored = { index, value: valueAt(index) };
      state.last = { ...stored };
      if (publishes) effects.publish(stored);
      return stored;
    })
    .query("last", ({ last }) => last);
}

const REGISTER = register(() => 0);

function isHashEntry({ payloadHash }: ObservedEntry): boolean {
  return payloadHash.startsWith(`${EntryKind.tick}:12:`);
}

function isCommand({ payloadHash }: ObservedEntry): boolean {
  return payloadHash.startsWith(`${EntryKind.command}:`);
}

/** True if the node has applied a hash entry after the command at `index`, or needs none. */
function isCovered({ watch }: SimulatedNode, index: Index): boolean {
  if (watch.lastApplied < index) return false;
  const upgrade = watch.configurations
    .find(({ configuration }) => configuration.format >= HASH_ENTRY_FORMAT);
  if (index < (upgrade?.index ?? Infinity) || index <= watch.coveredIndex) return true;
  return watch.log.entries
    .some((entry) => entry.index > index && entry.index <= watch.lastApplied && isHashEntry(entry));
}

/** True if the node's log shows a command between its last hash entry and its snapshot. */
function hasUncoveredSnapshot({ running, watch }: SimulatedNode): boolean {
  const snapshotIndex = running?.status().snapshotIndex ?? 0;
  const entries = watch.log.entries.filter(({ index }) => index <= snapshotIndex);
  const hashAt = entries.findLastIndex(isHashEntry);
  return hashAt >= 0 && entries.slice(hashAt).some(isCommand);
}

class HashEntryRun {
  readonly #prng: Prng;
  readonly #world: ClusterWorld;
  readonly #code = new Map<number, Code>();
  /** The values that the current process of each node has computed, by log index. */
  readonly #computed = new Map<number, Map<Index, number>>();
  /** The values of the leader that has appended a hash entry, by that entry's term and index. */
  readonly #hashed = new Map<string, ReadonlyMap<Index, number>>();
  readonly #released = new Map<Index, number>();
  readonly #stuck = new Set<number>();
  /** A node with a full log may take a snapshot of an uncovered state. Only a rejoin repairs it. */
  readonly #hadFullDisk = new Set<number>();
  readonly #violations: string[] = [];
  #randomCount = 0;

  constructor(seed: number) {
    const prng = this.#prng = new Prng(seed).fork("hash entries");
    const witness = prng.chance(0.3);
    this.#world = new ClusterWorld(seed, {
      nodeCount: witness ? 3 : prng.pick([1, 3, 3, 3, 5]),
      witness,
      snapshotEvery: prng.pick([5, 23, 100_000]),
      trailingEntries: 2,
      segmentBytes: 65_536,
      leaseReads: prng.chance(0.3),
      ...prng.chance(0.3) && { olderChance: 1, olderFormatMin: 13, upgradeAtMs: 4_000 },
      mustAgree: true,
      createMachine: (id) => this.#createMachine(id),
      effects: { publish: (stored: Stored) => this.#onReleased("an effect", stored) },
      explains: (id, what) => {
        if (what === "stuck" || what instanceof StateMachineError) this.#stuck.add(id);
        return this.#stuck.has(id);
      },
    });
    this.#world.cluster.taps.add({ appended: (node) => this.#rememberHashed(node) });
  }

  async run(): Promise<void> {
    const { cluster } = this.#world;
    await this.#world.until(() => cluster.hasFormed);
    await this.#load(20);
    await this.#injectFault();
    await this.#untilServing();
    assert.deepEqual([...this.#stuck], [], "unchanged code is stuck");
    for (let round = 0; round < ROUNDS; round += 1) {
      const code = this.#prng.pick(["edited", "random"] as const);
      const share = this.#prng.pick([0.3, 0.7, 1]);
      await this.#load(10);
      if (this.#prng.chance(0.4)) await this.#deployToIdleFollowers(code);
      else this.#deploy(cluster.servers.filter(() => this.#prng.chance(share)), code);
      await this.#injectFault();
      await this.#injectFault();
      this.#deploy(cluster.servers, "original");
      await this.#untilServing();
      if (this.#stuck.size > 0) return;
    }
  }

  #createMachine(id: number) {
    const code = this.#code.get(id) ?? "original";
    const computed = new Map<Index, number>();
    this.#computed.set(id, computed);
    this.#stuck.delete(id);
    return register((index) => {
      const original = code === "original" ? this.#hashedValue(id, index) : undefined;
      const value = original ?? (code === "random" ? 3 + this.#randomCount++ : 2);
      computed.set(index, value);
      return value;
    })();
  }

  #hashedValue(id: number, index: Index): number {
    const { entries } = this.#world.node(id).watch.log;
    const entry = entries.find((one) => one.index > index && isHashEntry(one));
    return this.#hashed.get(`${entry?.term}/${entry?.index}`)?.get(index) ?? 1;
  }

  /** The leader is the first node that appends an entry. */
  #rememberHashed({ id, watch }: SimulatedNode): void {
    const entry = watch.log.entries.at(-1)!;
    const key = `${entry.term}/${entry.index}`;
    if (!isHashEntry(entry) || this.#hashed.has(key)) return;
    this.#hashed.set(key, new Map(this.#computed.get(id)));
  }

  #onReleased(what: string, { index, value }: Stored): void {
    const first = this.#released.get(index) ?? value;
    this.#released.set(index, first);
    if (value !== first) this.#violations.push(`${what} has changed entry ${index} to ${value}`);
    if (!this.#world.cluster.servers.some((node) => isCovered(node, index))) {
      this.#violations.push(`${what} precedes the hash entry for entry ${index}`);
    }
  }

  #deploy(nodes: readonly SimulatedNode[], code: Code): void {
    const { cluster } = this.#world;
    for (const node of nodes) {
      this.#code.set(node.id, code);
      cluster.crash(node, this.#prng.pick(["kill", "power_loss"]));
    }
    cluster.startAll();
  }

  /**
   * The followers have nothing to replay, so they first differ at a new command. After the pause,
   * the nodes are due to compare their hashes at that command.
   */
  async #deployToIdleFollowers(code: Code): Promise<void> {
    const { cluster } = this.#world;
    await this.#pass(1_000);
    const followers = cluster.servers.filter((node) => node !== cluster.leader);
    for (const { running } of followers) running?.raft.triggerSnapshot().catch(() => {});
    await this.#pass(500);
    this.#deploy(followers, code);
    await this.#pass(STATE_HASH_INTERVAL_MS);
  }

  /** Returns the leader, if it has a current report of a wrong hash from its only peer. */
  #blockedLeader() {
    const { leader: node, servers } = this.#world.cluster;
    const status = node?.running?.status();
    if (!node || !status || servers.length !== 2 || status.format < HASH_ENTRY_FORMAT) return null;
    const isPeerStuck = status.stuck?.some(({ nodeId }) => nodeId !== node.id);
    return isPeerStuck ? { node, process: node.running, lastIndex: status.lastIndex } : null;
  }

  async #pass(durationMs: number): Promise<void> {
    const world = this.#world;
    const blocked = this.#blockedLeader();
    await world.pass(durationMs);
    // During a longer time, the peer's report can expire and then arrive again.
    if (blocked && durationMs <= 10 && this.#blockedLeader()?.process === blocked.process) {
      const accepted = blocked.node.watch.log.entries
        .find((entry) => entry.index > blocked.lastIndex && isCommand(entry));
      assert.equal(accepted?.index, undefined, "a command is accepted beside a stuck peer");
    }
    assert.ok(this.#violations.length === 0, this.#violations[0]);
    for (const { id, rules } of world.cluster.servers) {
      assert.ok(rules.longestHoldMs < HELD_MS_MAX, `node ${id} does not end a held response`);
    }
  }

  #store(node: SimulatedNode | null, publishes: boolean): void {
    if (!node?.running) return;
    REGISTER.client(node.running.raft).store(publishes, REQUEST)
      .then((stored) => this.#onReleased("a result", stored), () => {});
  }

  /** Most pauses are shorter than a commit, so that requests and faults overlap with commits. */
  async #load(count: number): Promise<void> {
    const [prng, { cluster }] = [this.#prng, this.#world];
    for (let at = 0; at < count; at += 1) {
      this.#store(cluster.leader, prng.chance(0.3));
      const { running } = prng.pick(cluster.servers);
      const reader = running && REGISTER.client(running.raft);
      reader?.last({ ...REQUEST, consistency: prng.pick(["linearizable", "lease"]) })
        .then((stored) => this.#onReleased("a read", stored), () => {});
      await this.#pass(prng.range(0, prng.pick([2, 2, 10, 600])));
    }
    for (const node of cluster.servers.filter(({ id }) => !this.#hadFullDisk.has(id))) {
      assert.ok(!hasUncoveredSnapshot(node), `node ${node.id} has saved an uncovered state`);
    }
  }

  async #injectFault(): Promise<void> {
    const [prng, { cluster, world }] = [this.#prng, this.#world];
    await this.#load(prng.range(5, 20));
    if (prng.chance(0.7)) await this.#untilResultIsHeld();
    const node = (prng.chance(0.6) ? cluster.leader : null) ?? prng.pick(cluster.nodes);
    const fault = prng.pick(FAULTS);
    if (fault === "crash") cluster.crash(node, prng.pick(["kill", "power_loss"]));
    if (fault === "crash_all") cluster.nodes.forEach((one) => cluster.crash(one, "power_loss"));
    if (fault === "stop") void node.running?.stop();
    if (fault === "transfer") node.running?.raft.transferLeadership().catch(() => {});
    if (fault === "isolate") {
      const others = this.#world.others(node).map(({ machine }) => machine.name);
      world.network.cut({ from: [node.machine.name], to: others });
      world.network.cut({ from: others, to: [node.machine.name] });
      await this.#pass(HELD_MS_MAX + 1_000);
    }
    if (fault === "full_disk") await this.#fillDisks(prng.chance(0.3) ? cluster.servers : [node]);
    await this.#load(prng.range(0, 15));
    world.network.mendAll();
    for (const { machine } of cluster.nodes) machine.disk.faults.capacityBytes = Infinity;
    cluster.startAll();
  }

  /** Stops between the commit of a command and that of its hash entry, if the leader gets there. */
  async #untilResultIsHeld(): Promise<void> {
    const world = this.#world;
    const { leader } = world.cluster;
    if (!leader?.running) return;
    this.#store(leader, false);
    const endMs = world.nowMs + 100;
    await world.until(() => leader.rules.longestHoldMs > 0 || world.nowMs >= endMs);
  }

  /** The commands use up the space that the log has preallocated. */
  async #fillDisks(nodes: readonly SimulatedNode[]): Promise<void> {
    for (const { id, machine: { disk } } of nodes) {
      disk.faults.capacityBytes = disk.usedBytes;
      this.#hadFullDisk.add(id);
    }
    for (let burst = 0; burst < 6; burst += 1) {
      for (let at = 0; at < 100; at += 1) this.#store(this.#world.cluster.leader, false);
      await this.#load(3);
    }
  }

  /** Waits until every server returns a new value in the newest format, unless it needs a rejoin. */
  async #untilServing(): Promise<void> {
    const world = this.#world;
    const { cluster } = world;
    const isLost = ({ id }: SimulatedNode) => this.#stuck.has(id) && this.#hadFullDisk.has(id);
    for (let tries = 0;; tries += 1) {
      assert.ok(tries < 40, `the cluster does not serve; stuck: ${[...this.#stuck]}`);
      // The hash entry for a command may have arrived only after the node had applied it.
      const stuck = cluster.servers.filter(({ id }) => this.#stuck.has(id));
      if (tries % 10 === 9 && this.#code.size > 0) this.#deploy(stuck, "original");
      if (tries > 30 && stuck.length > 0 && stuck.every(isLost)) return;
      cluster.startAll();
      await this.#pass(500);
      const leader = cluster.leader?.running;
      // In an older format, an upgrade can still kill a process, whose requests then never end.
      if (!leader || leader.status().format < FORMAT_MAX || this.#stuck.size > 0) continue;
      const stored = await world.outcomeOf(REGISTER.client(leader.raft).store(false, REQUEST));
      if (stored instanceof Error) continue;
      const reads = cluster.servers.map(({ running }) =>
        running ? REGISTER.client(running.raft).last(REQUEST) : Promise.reject(new Error("down"))
      );
      if (!(await world.outcomeOf(Promise.all(reads)) instanceof Error)) return;
    }
  }
}

/** Rejects if a guarantee is violated. */
export function runHashEntries(seed: number): Promise<void> {
  return new HashEntryRun(seed).run();
}
