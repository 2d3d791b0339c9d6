/**
 * A simulated cluster with flight recorders, for tests of incident reports.
 *
 * @module
 */
import { openIncident } from "../../../../src/tools/incident/incident_file.ts";
import { makeIncident } from "../../../../src/tools/incident/make_incident.ts";
import type { IncidentReport } from "../../../../src/tools/incident/report/report.ts";
import { buildReport } from "../../../../src/tools/incident/report/build_report.ts";
import { BLACK_BOX_BYTES_DEFAULT } from "../../../../src/base/limits.ts";
import type { SimulatedNode } from "../../../../src/tools/simulator/cluster/simulated_cluster.ts";
import { BLACK_BOX_FILE } from "../../../../src/core/storage/directory/data_directory.ts";
import { encodeKvCommand } from "../../../../src/wire/key_value/kv_codec.ts";
import { ClusterWorld } from "../../../kit/cluster_world.ts";

const SEEDS_MAX = 100;

function put(key: string, bytes: number): Uint8Array {
  return encodeKvCommand({
    type: "put",
    key: new TextEncoder().encode(key),
    value: new Uint8Array(bytes),
    condition: { type: "none" },
    returnPrevious: false,
  });
}

export async function reportOf(file: Uint8Array): Promise<IncidentReport> {
  return await buildReport(await openIncident(file));
}

/** The members of the cluster. The last node is the witness, if there is one. */
export interface Size {
  readonly nodeCount?: number;
  readonly witness?: boolean;
  /** This node gets a high leader priority. */
  readonly preferredId?: number | undefined;
}

export class ReportWorld extends ClusterWorld {
  /** The first leader, and one other node. */
  first!: SimulatedNode;
  other!: SimulatedNode;

  /** Starts a cluster that has elected node 1 and served writes for at least a second. */
  static async open(
    { nodeCount = 3, witness = false, preferredId }: Size = {},
  ): Promise<ReportWorld> {
    const options = {
      nodeCount,
      witness,
      priorityOptionsOf: (id: number) =>
        id === preferredId ? { leaderPriority: "high" as const } : {},
      segmentBytes: 65_536,
      blackBoxBytes: BLACK_BOX_BYTES_DEFAULT,
    };
    // Any change to a node's startup can change the winner of a seed's first election.
    for (let seed = 1; seed <= SEEDS_MAX; seed += 1) {
      const world = new ReportWorld(seed, options);
      await world.propose(put("first", 1));
      world.first = world.cluster.leader!;
      if (world.first.id !== 1) continue;
      world.other = world.cluster.nodes.find((node) => node !== world.first)!;
      await world.write(witness ? 3_000 : 1_000);
      return world;
    }
    throw new Error(`Node 1 lost the first election in each of ${SEEDS_MAX} seeds`);
  }

  /**
   * Advances time, and sends the current leader a write every 250 ms. Failed writes are ignored.
   */
  async write(durationMs: number, bytes = 1): Promise<void> {
    for (let leftMs = durationMs; leftMs > 0; leftMs -= 250) {
      this.cluster.leader?.running?.raft.propose(put("key", bytes)).catch(() => {});
      await this.pass(250);
    }
  }

  /** Builds an incident file from the recordings of all nodes except those in `without`. */
  async save(without: readonly SimulatedNode[] = []): Promise<Uint8Array> {
    const nodes = this.cluster.nodes.filter((node) => !without.includes(node));
    const boxes = nodes.map(({ id, dataPath, machine: { disk } }) => (
      { source: `node ${id}`, pages: disk.content(`${dataPath}/${BLACK_BOX_FILE}`)! }
    ));
    return (await makeIncident(boxes)).bytes;
  }
}

/** An incident file in which the leader, node 1, is killed and never restarted. */
export async function killedLeaderFile(): Promise<Uint8Array> {
  const world = await ReportWorld.open();
  world.cluster.crash(world.first, "kill");
  await world.write(2_000);
  return await world.save();
}
