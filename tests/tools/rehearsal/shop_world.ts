/** A cluster that runs the shop, and rehearsals with what it has done. */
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

  /** One node. */
  static async opened(way: MemberStart = {}, machine: StateMachine = shop()): Promise<ShopWorld> {
    const world = new ShopWorld("shop");
    world.start(1, { formation: { kind: "bootstrap" }, stateMachine: machine, ...way });
    await world.settled([1]);
    return world;
  }

  /** That of node 1. */
  get runtime(): Runtime {
    return this.node(1).machine.runtime!;
  }

  /** Has so many commands of customers applied. */
  async trade(count: number, padding = ""): Promise<void> {
    const { client } = this.node(1).raft!;
    const send = () => client.propose(encode(commandAt(this.#sentCount++) + padding));
    await this.result(Promise.all(Array.from({ length: count }, send)));
  }

  /** The index of a new snapshot. */
  async snapshot(): Promise<number> {
    const { meta } = await this.result(this.node(1).raft!.triggerSnapshot());
    await this.pass(100);
    return meta.lastIncludedIndex;
  }

  /** Rehearses beside node 1, with its directory and the released shop unless told otherwise. */
  rehearse(options: Partial<RehearsalOptions> = {}): Promise<RehearsalReport> {
    const source = options.cluster ?? options.backupPath ? {} : { dataPath: "/data" };
    const { runtime } = this;
    const code = { createMachine: () => shop(), createOldMachine: () => shop() };
    return this.result(rehearse({ ...code, ...source, clock, runtime, ...options }));
  }
}

export const CLUSTER = { endpoints: [addressOf(1)] };
