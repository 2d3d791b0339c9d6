/**
 * A simulated cluster that records, is written to, and has its story told.
 *
 * @module
 */
import { openIncident } from "../../../../src/tools/incident/incident_file.ts";
import { makeIncident } from "../../../../src/tools/incident/make_incident.ts";
import type { IncidentReport } from "../../../../src/tools/incident/story/story.ts";
import { buildReport } from "../../../../src/tools/incident/story/tell_story.ts";
import { BLACK_BOX_BYTES_DEFAULT } from "../../../../src/base/limits.ts";
import type { SimulatedNode } from "../../../../src/tools/simulator/cluster/simulated_cluster.ts";
import { BLACK_BOX_FILE } from "../../../../src/core/storage/directory/data_directory.ts";
import { encodeKvCommand } from "../../../../src/core/wire/messages/kv_codec.ts";
import { ClusterWorld } from "../../../server/node/cluster_world.ts";

function put(key: string, bytes: number): Uint8Array {
  return encodeKvCommand({
    type: "put",
    key: new TextEncoder().encode(key),
    value: new Uint8Array(bytes),
    condition: { type: "none" },
    returnPrevious: false,
  });
}

/** The story of a file. */
export async function storyOf(file: Uint8Array): Promise<IncidentReport> {
  return await buildReport(await openIncident(file));
}

/** The members of the cluster. The last node is the witness, if there is one. */
export interface Size {
  readonly nodeCount?: number;
  readonly witness?: boolean;
}

export class StoryWorld extends ClusterWorld {
  /** Who led at first, and another node. */
  first!: SimulatedNode;
  other!: SimulatedNode;

  /** One that has led and written for a second. */
  static async open({ nodeCount = 3, witness = false }: Size = {}): Promise<StoryWorld> {
    const options = {
      nodeCount,
      witness,
      segmentBytes: 65_536,
      blackBoxBytes: BLACK_BOX_BYTES_DEFAULT,
    };
    const world = new StoryWorld(1, options);
    await world.propose(put("first", 1));
    world.first = world.cluster.leader!;
    world.other = world.cluster.nodes.find((node) => node !== world.first)!;
    await world.write(witness ? 3_000 : 1_000);
    return world;
  }

  /** Lets time pass, and gives whoever leads a write every 250 ms, come of it what may. */
  async write(durationMs: number, bytes = 1): Promise<void> {
    for (let leftMs = durationMs; leftMs > 0; leftMs -= 250) {
      this.cluster.leader?.running?.raft.propose(put("key", bytes)).catch(() => {});
      await this.pass(250);
    }
  }

  /** The file of what the nodes have on their disks, but for those that are left out. */
  async save(without: readonly SimulatedNode[] = []): Promise<Uint8Array> {
    const nodes = this.cluster.nodes.filter((node) => !without.includes(node));
    const boxes = nodes.map(({ id, dataPath, machine: { disk } }) => (
      { source: `node ${id}`, pages: disk.content(`${dataPath}/${BLACK_BOX_FILE}`)! }
    ));
    return (await makeIncident(boxes)).bytes;
  }
}

/** The file of a cluster whose leader, node 1, was killed for good. */
export async function killedLeaderFile(): Promise<Uint8Array> {
  const world = await StoryWorld.open();
  world.cluster.crash(world.first, "kill");
  await world.write(2_000);
  return await world.save();
}
