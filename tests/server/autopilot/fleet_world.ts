/** A simulated fleet without random faults, and helpers for operator actions. */
import assert from "node:assert/strict";
import { it } from "node:test";
import type { DiscoverySettings } from "../../../src/server/autopilot/autopilot_options.ts";
import { KeyValueClient } from "../../../src/client/key_value/key_value_client.ts";
import type { Raft } from "../../../src/server/library/raft.ts";
import {
  FLEET_DATA_PATH,
  type FleetCommand,
  type FleetMachine,
} from "../../../src/tools/simulator/fleet/fleet_machine.ts";
import { SimulatedFleet } from "../../../src/tools/simulator/fleet/simulated_fleet.ts";
import type { SimulatedRuntime } from "../../../src/tools/simulator/world/simulated_runtime.ts";
import { openDataDirectory } from "../../../src/core/storage/directory/data_directory.ts";
import type { MemberAction, NodeId } from "../../../src/base/types.ts";
import { drain } from "../../kit/microtask_drain.ts";
import { SEED, sliceOf } from "../../kit/slice.ts";

export const REPLACE_AFTER_MS = 2_000;

/** Long enough for autopilot to finish handling an unreachable member. */
export const LONG_MS = 3 * REPLACE_AFTER_MS;

/** The equivalent of `--find NAME --voters 3 --self-repair`, with overrides. */
export function commandWith(findOptions: Partial<DiscoverySettings> = {}): FleetCommand {
  const all = { expect: 3, voters: 3, replaceAfterMs: REPLACE_AFTER_MS, ...findOptions };
  return {
    findOptions: { joinsAs: "addSpare", ...all },
    canSelfRepair: true,
    node: {
      heartbeatMs: 200,
      electionTimeoutMs: 600,
      witness: findOptions.joinsAs === "addWitness",
    },
  };
}

/** Registers fleet tests. Each takes a few hundred milliseconds, so a slice runs a sample. */
export function scenarios(all: Readonly<Record<string, () => Promise<void>>>): void {
  for (const [name, test] of sliceOf(Object.entries(all), { oneIn: 11 })) it(name, test);
}

export class FleetWorld extends SimulatedFleet {
  constructor(command: FleetCommand = commandWith()) {
    super({ seed: SEED, drain, command, dnsDelayMsMax: 100 });
  }

  /** Starts `count` machines, waits for a healthy cluster and writes to it. */
  static async create(
    count: number,
    findOptions: Partial<DiscoverySettings> = {},
  ): Promise<FleetWorld> {
    const world = new FleetWorld(commandWith(findOptions));
    for (let at = 0; at < count; at += 1) world.add().start();
    await world.healthy(findOptions.expect ?? 3);
    await world.write();
    return world;
  }

  /** Three machines with `--id`, `--peers` and `--self-repair`. */
  static async withPeers(): Promise<FleetWorld> {
    const world = new FleetWorld();
    const peers = [1, 2, 3].map((id) => ({ id, address: world.add().address }));
    for (const [at, machine] of world.machines.entries()) {
      const named = { nodeId: at + 1, formation: { kind: "peers", peers } } as const;
      machine.command = {
        findOptions: null,
        canSelfRepair: true,
        node: { ...commandWith().node, ...named },
      };
      // Create the identity first, because the checkers only observe nodes that have one.
      await world.runOn(machine, async (runtime) => {
        const options = { path: FLEET_DATA_PATH, nodeId: at + 1, segmentBytes: 64 * 1024 };
        await (await openDataDirectory(runtime, { ...options, clusterName: "fleet" })).close();
      });
    }
    for (const machine of world.machines) machine.start();
    await world.healthy();
    await world.write();
    return world;
  }

  get leader(): FleetMachine {
    return this.machines.find(({ node }) => node?.isLeader) ?? assert.fail("nobody leads");
  }

  get followers(): [FleetMachine, FleetMachine, ...FleetMachine[]] {
    const voting = this.configuration!.voters.flatMap((voter) => this.machineOf(voter) ?? []);
    return voting.filter((machine) => machine !== this.leader) as [FleetMachine, FleetMachine];
  }

  get voterIds(): NodeId[] {
    return this.configuration!.voters.map(({ id }) => id);
  }

  get learnerIds(): NodeId[] {
    return this.configuration!.learners.map(({ id }) => id);
  }

  healthy(voterCount: number = 3): Promise<void> {
    return this.waitUntil(() => this.isHealthy(voterCount), "the cluster is healthy");
  }

  /** Starts one more machine, and waits until it is a member. */
  async join(command?: FleetCommand): Promise<FleetMachine> {
    const machine = this.add(command && { command });
    machine.start();
    await this.waitUntil(() => this.isMember(machine) && machine.hasLeader, "it joins");
    return machine;
  }

  /** Runs the simulation until the promise settles. */
  async settle<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false;
    promise.then(() => isSettled = true, () => isSettled = true);
    await this.waitUntil(() => isSettled, "an outcome");
    return await promise;
  }

  /** Runs a program on a machine that is down. */
  async runOn<T>(
    { machine, host }: FleetMachine,
    program: (runtime: SimulatedRuntime) => Promise<T>,
  ): Promise<T> {
    const result = await this.settle(program(machine.boot(host)));
    machine.crash("kill");
    return result;
  }

  /** Writes enough that the first half of the log holds acknowledged entries. */
  async write(): Promise<void> {
    const store = storeOf(this.leader.node!);
    for (let count = 0; count < 8; count += 1) await this.settle(store.put("key", "kept"));
  }

  /** True if the data from `write` can still be read. */
  async hasData(): Promise<boolean> {
    const entry = await this.settle(storeOf(this.leader.node!).get("key"));
    return entry !== null && new TextDecoder().decode(entry.value) === "kept";
  }

  async change(action: MemberAction | "drain", machine: FleetMachine): Promise<void> {
    const change = { action: action === "drain" ? "demote" : action, id: idOf(machine) } as const;
    const options = { isDrain: action === "drain" };
    await this.settle(this.leader.node!.changeMembership([change], options));
  }

  /** Kills a machine, corrupts one byte on its disk and restarts it. */
  flipBit(machine: FleetMachine, what: "log" | "identity" = "log"): void {
    machine.crash("kill");
    this.corruptFile(machine, what);
    machine.start();
  }

  /** The node's events, as `raft events` lists them, as JSON text. */
  async eventsOf({ node }: FleetMachine): Promise<string> {
    return JSON.stringify(await this.settle(node!.eventsSince(0)));
  }

  /** Waits until the machine's autopilot exits. Returns "stopped" or the error message. */
  async end(machine: FleetMachine): Promise<string> {
    await this.waitUntil(() => machine.exitReason !== null, "it ends");
    return machine.exitReason === "stopped" ? "stopped" : machine.exitReason!.message;
  }
}

function storeOf(node: Raft): KeyValueClient {
  return new KeyValueClient(node.client);
}

export function idOf({ identity }: FleetMachine): NodeId {
  return identity!.nodeId;
}

/** The machine's `replaced-…` directories that contain an identity file. */
export function oldDirsOf({ machine: { disk } }: FleetMachine): string[] {
  return disk.list(FLEET_DATA_PATH).filter((name) =>
    name.startsWith("replaced-") && disk.content(`${FLEET_DATA_PATH}/${name}/identity`) !== null
  );
}

/** The `reason` fields of the machine's log messages that start with `what`. */
export function reasonsOf({ logLines }: FleetMachine, what: string): string {
  return logLines.filter(({ message }) => message.startsWith(what))
    .map(({ fields }) => fields["reason"]).join("\n");
}
