/** A cluster that runs the shop state machine and can rehearse its log. */
import type { StateMachine } from "../../../mod.ts";
import type { Runtime } from "../../../src/base/runtime/runtime.ts";
import {
  type RehearsalOptions,
  type RehearsalReport,
  rehearse,
} from "../../../src/tools/testing/mod.ts";
import { addressOf, type MemberStart } from "../../server/node/cluster/membership_world.ts";
import { ReleaseWorld } from "../../server/node/release_world.ts";
import { clock, commandAt, encode, shop } from "./shop.ts";

export class ShopWorld extends ReleaseWorld {
  #sentCount = 0;

  /** Starts a single-node cluster. */
  static async opened(
    options: MemberStart = {},
    machine: StateMachine = shop(),
  ): Promise<ShopWorld> {
    const world = new ShopWorld("shop");
    world.start(1, { formation: { kind: "bootstrap" }, stateMachine: machine, ...options });
    await world.settled([1]);
    return world;
  }

  get runtime(): Runtime {
    return this.node(1).machine.runtime!;
  }

  /** Applies the next `count` commands of the workload. */
  async trade(count: number, padding = ""): Promise<void> {
    const { client } = this.node(1).raft!;
    const send = () => client.propose(encode(commandAt(this.#sentCount++) + padding));
    await this.settle(Promise.all(Array.from({ length: count }, send)));
  }

  /** Takes a snapshot and returns its index. */
  async snapshot(): Promise<number> {
    const { meta } = await this.settle(this.node(1).raft!.triggerSnapshot());
    await this.pass(100);
    return meta.lastIncludedIndex;
  }

  /** Rehearses on node 1's machine, by default with its data directory and the unmodified shop. */
  rehearse(options: Partial<RehearsalOptions> = {}): Promise<RehearsalReport> {
    const source = options.cluster ?? options.backupPath ? {} : { dataPath: "/data" };
    const { runtime } = this;
    const code = { createMachine: () => shop(), createOldMachine: () => shop() };
    return this.settle(rehearse({ ...code, ...source, clock, runtime, ...options }));
  }
}

export const CLUSTER = { endpoints: [addressOf(1)] };
