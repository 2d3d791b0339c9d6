/**
 * Restarts the nodes of a simulated shop. With unchanged code, no fault may raise an alarm. With an
 * edited handler, every node must be stuck, and no order may be charged again.
 */
import assert from "node:assert/strict";
import { z } from "zod";
import { StateMachineError } from "../../../src/base/errors.ts";
import type { EffectContext } from "../../../src/core/state_machine/machine_agenda.ts";
import { defineStateMachine } from "../../../src/stores/typed/define_state_machine.ts";
import type { SimulatedNode } from "../../../src/tools/simulator/cluster/simulated_cluster.ts";
import { Prng } from "../../../src/tools/simulator/prng.ts";
import { ClusterWorld } from "../../kit/cluster_world.ts";

const ROUNDS = 8;
const FAULTS = ["stop", "kill", "power_loss", "torn_record", "full_disk", "old_record"] as const;

/** The edit consumes a random value, and changes the input of the effect. */
function shop(isEdited: boolean) {
  return defineStateMachine({ orders: new Map<number, { paid: boolean; token: string }>() })
    .effect("charge", z.object({ order: z.int(), token: z.string() }), () => {}, {
      outcome: ({ orders }, { ok, input }) => void (orders.get(input.order)!.paid = ok),
    })
    .command("order", z.int(), ({ orders }, order, { effects }) => {
      const token = isEdited ? crypto.randomUUID() : "";
      orders.set(order, { paid: false, token });
      effects.charge({ order, token });
    })
    .query("unpaid", ({ orders }) => [...orders.values()].filter(({ paid }) => !paid).length);
}

class ReplayRun {
  readonly #prng: Prng;
  readonly #world: ClusterWorld;
  /** The effect ids with which each order was charged. */
  readonly #charges = new Map<number, Set<string>>();
  readonly #stuck = new Set<number>();
  #isEdited = false;
  #orderCount = 0;

  constructor(seed: number) {
    const prng = this.#prng = new Prng(seed).fork("replay");
    this.#world = new ClusterWorld(seed, {
      nodeCount: prng.pick([1, 3, 3, 5]),
      snapshotEvery: prng.pick([7, 40, 100_000]),
      trailingEntries: 2,
      // Format 13 has the record of the write hash, and later formats have hash entries.
      ...prng.chance(0.7) && { olderChance: 1, olderFormatMin: 13, olderFormatMax: 13 },
      mustAgree: true,
      createMachine: () => shop(this.#isEdited)(),
      effects: {
        charge: ({ order }: { order: number }, { id }: EffectContext) =>
          void this.#charges.set(order, (this.#charges.get(order) ?? new Set<string>()).add(id)),
      },
      explains: (id, what) => {
        if (what === "stuck" || what instanceof StateMachineError) this.#stuck.add(id);
        return this.#stuck.has(id);
      },
    });
  }

  async run(): Promise<void> {
    const world = this.#world;
    const { nodes } = world.cluster;
    await this.#untilCaughtUp();
    for (let round = 0; round < ROUNDS; round += 1) await this.#injectFault();
    await this.#untilCaughtUp();
    assert.deepEqual([...this.#stuck], [], "unchanged code raised an alarm");

    await this.#orderAfterEverySnapshot();
    const stop = this.#prng.pick(["stop", "power_loss"] as const);
    if (stop === "power_loss") await world.pass(1_500);
    this.#isEdited = true;
    await this.#restart(nodes, stop);
    await world.until(() => this.#stuck.size === nodes.length, { what: "every node is stuck" });
    await world.pass(3_000);

    this.#isEdited = false;
    for (const node of nodes) world.cluster.crash(node, "power_loss");
    this.#stuck.clear();
    await this.#untilCaughtUp();
    assert.deepEqual([...this.#stuck], [], "the previous code raised an alarm");
    for (const [order, ids] of this.#charges) assert.equal(ids.size, 1, `order ${order}`);
  }

  /** An edit applies only to the commands after a node's snapshot. */
  async #orderAfterEverySnapshot(): Promise<void> {
    const world = this.#world;
    const nodes = world.cluster.nodes.map(({ running }) => running!.raft);
    for (let tries = 0; tries < 2; tries += 1) {
      const index = nodes[0]!.status().appliedIndex + 1;
      await world.propose(this.#nextOrder());
      await this.#untilCaughtUp();
      if (nodes.every((node) => node.status().snapshotIndex < index)) return;
      // The nodes could otherwise take turns, so that one of them takes a snapshot at each order.
      await world.settle(Promise.all(nodes.map((node) => node.triggerSnapshot())));
    }
    assert.fail("a snapshot covers the last order");
  }

  #nextOrder(): Uint8Array {
    return shop(false).encode.order(this.#orderCount += 1);
  }

  async #load(count: number): Promise<void> {
    for (let at = 0; at < count; at += 1) {
      this.#world.cluster.leader?.running?.raft.propose(this.#nextOrder()).catch(() => {});
      await this.#world.pass(this.#prng.range(0, 400));
    }
  }

  async #injectFault(): Promise<void> {
    const [prng, world] = [this.#prng, this.#world];
    const nodes = prng.chance(0.5) ? world.cluster.nodes : [prng.pick(world.cluster.nodes)];
    const fault = prng.pick(FAULTS);
    for (const { machine: { disk } } of nodes) {
      if (fault === "full_disk") disk.faults.capacityBytes = disk.usedBytes;
      disk.faults.onCall = ({ kind, path }) => {
        if (!path.endsWith("write_hash")) return "ok";
        if (fault === "torn_record" && kind === "sync") return "crash-before";
        return fault === "old_record" && kind === "write" ? new Error("Cannot write") : "ok";
      };
    }
    await this.#load(prng.range(1, 12));
    await this.#restart(nodes, fault === "stop" || fault === "kill" ? fault : "power_loss");
    for (const { machine: { disk } } of nodes) {
      Object.assign(disk.faults, { capacityBytes: Infinity, onCall: null });
    }
    // The next fault may come before the nodes have checked their records.
    await world.pass(prng.range(0, 3_000));
  }

  async #restart(nodes: readonly SimulatedNode[], how: "stop" | "kill" | "power_loss") {
    const { cluster } = this.#world;
    if (how === "stop") {
      const stops = nodes.map(({ running }) => running?.stop({ handOver: false }));
      await this.#world.outcomeOf(Promise.all(stops));
    }
    for (const node of nodes) cluster.crash(node, how === "kill" ? how : "power_loss");
    cluster.startAll();
  }

  /** Waits until every node has applied the whole log, and all orders are paid. */
  async #untilCaughtUp(): Promise<void> {
    const world = this.#world;
    world.cluster.startAll();
    for (let tries = 0;; tries += 1) {
      assert.ok(tries < 60 && this.#stuck.size === 0, `not settled; stuck: ${[...this.#stuck]}`);
      await world.pass(200);
      const statuses = world.cluster.nodes.map(({ running }) => running?.status());
      const leader = world.cluster.leader?.running;
      if (!leader) continue;
      const { commitIndex } = leader.status();
      if (!statuses.every((one) => one?.appliedIndex === commitIndex && one.format > 1)) continue;
      if (await world.outcomeOf(shop(false).client(leader.raft).unpaid()) === 0) return;
    }
  }
}

/** Rejects if a guarantee is violated. */
export function runReplay(seed: number): Promise<void> {
  return new ReplayRun(seed).run();
}
