/**
 * A simulated fleet without faults of its own, and what an operator does to one.
 *
 * @module
 */
import assert from "node:assert/strict";
import { it } from "node:test";
import type { FindOptions } from "../../../src/server/autopilot/autopilot_options.ts";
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

/** Whatever is done about a silent member is done by then. */
export const LONG_MS = 3 * REPLACE_AFTER_MS;

/** `--find NAME --voters 3 --self-repair`, but for what is given. */
export function commandWith(finding: Partial<FindOptions> = {}): FleetCommand {
  const all = { expect: 3, voters: 3, replaceAfterMs: REPLACE_AFTER_MS, ...finding };
  return {
    finding: { joinsAs: "addSpare", ...all },
    repairs: true,
    node: { heartbeatMs: 200, electionTimeoutMs: 600, witness: finding.joinsAs === "addWitness" },
  };
}

/** Tests that each run a fleet for some tenths of a second: a slice has some of them. */
export function stories(all: Readonly<Record<string, () => Promise<void>>>): void {
  for (const [name, story] of sliceOf(Object.entries(all), { oneIn: 11 })) it(name, story);
}

export class FleetWorld extends SimulatedFleet {
  constructor(command: FleetCommand = commandWith()) {
    super({ seed: SEED, drain, command, dnsDelayMsMax: 100 });
  }

  /** So many machines that have founded a healthy cluster, and written to it. */
  static async found(count: number, finding: Partial<FindOptions> = {}): Promise<FleetWorld> {
    const world = new FleetWorld(commandWith(finding));
    for (let at = 0; at < count; at += 1) world.add().start();
    await world.healthy(finding.expect ?? 3);
    await world.write();
    return world;
  }

  /** Three machines with `--id`, `--peers` and `--self-repair`. */
  static async listed(): Promise<FleetWorld> {
    const world = new FleetWorld();
    const peers = [1, 2, 3].map((id) => ({ id, address: world.add().address }));
    for (const [at, machine] of world.machines.entries()) {
      const named = { nodeId: at + 1, formation: { kind: "peers", peers } } as const;
      machine.command = { finding: null, repairs: true, node: { ...commandWith().node, ...named } };
      // The checkers watch the node of a directory that has an identity.
      await world.work(machine, async (runtime) => {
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

  /** The machines of the voters that do not lead. */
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
    return this.until(() => this.isHealthy(voterCount), "the cluster is healthy");
  }

  /** Starts one more machine, and waits until it is a member. */
  async join(command?: FleetCommand): Promise<FleetMachine> {
    const machine = this.add(command && { command });
    machine.start();
    await this.until(() => this.isMember(machine) && machine.hasLeader, "it joins");
    return machine;
  }

  /** What a promise gives while the world runs. */
  async result<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false;
    promise.then(() => isSettled = true, () => isSettled = true);
    await this.until(() => isSettled, "an outcome");
    return await promise;
  }

  /** Runs a program on a machine that is down. */
  async work<T>(
    { machine, host }: FleetMachine,
    program: (runtime: SimulatedRuntime) => Promise<T>,
  ): Promise<T> {
    const result = await this.result(program(machine.boot(host)));
    machine.crash("kill");
    return result;
  }

  /** Fills the log so far that a byte in its first half is of what was acknowledged. */
  async write(): Promise<void> {
    const store = storeOf(this.leader.node!);
    for (let count = 0; count < 8; count += 1) await this.result(store.put("key", "kept"));
  }

  /** Whether what `write` wrote is there. */
  async isKept(): Promise<boolean> {
    const entry = await this.result(storeOf(this.leader.node!).get("key"));
    return entry !== null && new TextDecoder().decode(entry.value) === "kept";
  }

  /** Changes a member by hand. */
  async change(action: MemberAction | "drain", machine: FleetMachine): Promise<void> {
    const change = { action: action === "drain" ? "demote" : action, id: idOf(machine) } as const;
    const options = { isDrain: action === "drain" };
    await this.result(this.leader.node!.changeMembership([change], options));
  }

  /** Kills a machine, changes a byte of it, and starts it again. */
  rot(machine: FleetMachine, what: "log" | "identity" = "log"): void {
    machine.crash("kill");
    this.damage(machine, what);
    machine.start();
  }

  /** What `raft events` has of the node of a machine, as text. */
  async eventsOf({ node }: FleetMachine): Promise<string> {
    return JSON.stringify(await this.result(node!.eventsSince(0)));
  }

  /** Waits until the autopilot of a machine ends, and returns with which words. */
  async end(machine: FleetMachine): Promise<string> {
    await this.until(() => machine.outcome !== null, "it ends");
    return machine.outcome === "stopped" ? "stopped" : machine.outcome!.message;
  }
}

function storeOf(node: Raft): KeyValueClient {
  return new KeyValueClient(node.client);
}

export function idOf({ identity }: FleetMachine): NodeId {
  return identity!.nodeId;
}

/** The folders of old files on a machine that hold any. */
export function asidesOf({ machine: { disk } }: FleetMachine): string[] {
  return disk.list(FLEET_DATA_PATH).filter((name) =>
    name.startsWith("replaced-") && disk.content(`${FLEET_DATA_PATH}/${name}/identity`) !== null
  );
}

/** The reasons that a machine has logged with messages that begin so. */
export function reasonsOf({ said }: FleetMachine, what: string): string {
  return said.filter(({ message }) => message.startsWith(what))
    .map(({ fields }) => fields["reason"]).join("\n");
}
