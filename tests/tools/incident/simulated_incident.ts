/**
 * Records an incident in a simulated cluster, together with the simulator's own report.
 *
 * @module
 */
import { type IncidentTurn, openIncident } from "../../../src/tools/incident/incident_file.ts";
import type { RecorderData } from "../../../src/tools/incident/make_incident.ts";
import { BLACK_BOX_BYTES_DEFAULT, SPACE_RETRY_MS_MAX } from "../../../src/base/limits.ts";
import type { SubjectContext } from "../../../src/tools/simulator/clients/workload.ts";
import { simulate } from "../../../src/tools/simulator/simulation.ts";
import type {
  SimulationOptions,
  SimulationReport,
} from "../../../src/tools/simulator/simulation_report.ts";
import { BLACK_BOX_FILE } from "../../../src/core/storage/directory/data_directory.ts";
import { drain } from "../../kit/microtask_drain.ts";

export interface RecordedSeed {
  readonly report: SimulationReport;
  readonly cluster: SubjectContext["cluster"];
  readonly boxes: readonly RecorderData[];
}

/** Runs a seed, and collects the recordings from all current and former data directories. */
export async function recordSeed(
  options: SimulationOptions,
  bytes: number = BLACK_BOX_BYTES_DEFAULT,
): Promise<RecordedSeed> {
  let context: SubjectContext | undefined;
  const report = await simulate(options, {
    blackBoxes: { bytes, take: (given) => context = given },
    drain,
  });
  const { world: { scheduler }, cluster } = context!;
  // The recorder's file does not grow until its node has noticed that the disk has space again.
  const hasSpace = (): boolean =>
    cluster.nodes.every(({ running }) => !running?.status().noteCodes?.includes("disk_full"));
  await scheduler.run({ untilMs: scheduler.nowMs + SPACE_RETRY_MS_MAX, until: hasSpace });
  // The recorder saves the last turns only when further turns follow.
  await scheduler.run({ untilMs: scheduler.nowMs + 1_000 });
  const boxes = cluster.nodes.flatMap(({ id, machine: { disk } }) =>
    disk.list(".").flatMap((name): RecorderData[] => {
      const pages = disk.content(`${name}/${BLACK_BOX_FILE}`);
      return pages === null ? [] : [{ source: `node ${id}`, pages }];
    })
  );
  return { report, cluster, boxes };
}

export async function turnsOf(file: Uint8Array): Promise<IncidentTurn[]> {
  const all: IncidentTurn[] = [];
  for await (const turns of (await openIncident(file)).turns) {
    for (const turn of turns) all.push(turn);
  }
  return all;
}
