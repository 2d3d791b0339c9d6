/**
 * Builds an incident file from the flight recorders of several nodes. The records are put in causal
 * order, converted to one clock and anonymized.
 *
 * @module
 */
import type { BoxRecord } from "../../server/black_box/box_record.ts";
import type { StoredRecord, StoredTurn } from "../../server/black_box/packing.ts";
import { findSections } from "../../server/black_box/pages.ts";
import { ROW_FIELDS } from "../../server/black_box/rows.ts";
import { allMembers } from "../../core/consensus/quorum.ts";
import { BadDataError, InvalidRequestError } from "../../base/errors.ts";
import type { Address, NodeId } from "../../base/types.ts";
import { orderTurns } from "./causal_order.ts";
import {
  INCIDENT_VERSION,
  type IncidentHeader,
  type IncidentLine,
  packIncident,
  type RunEnd,
} from "./incident_file.ts";
import { Pseudonyms } from "./pseudonyms.ts";
import { buildTracks, decodeStored, parseSections, type RecordedRun } from "./runs.ts";

export interface RecorderData {
  /** The origin of the data, for error messages. */
  readonly source: string;
  /** The contents of the flight recorder file, or the concatenated chunks that the node sent. */
  readonly pages: Uint8Array;
}

export interface BuiltIncident {
  readonly header: IncidentHeader;
  readonly bytes: Uint8Array;
  /** The node id for each input, in the same order. Null for a flight recorder without data. */
  readonly nodeIds: readonly (NodeId | null)[];
}

/**
 * Merges the flight recorders of several nodes into an incident file. If `hasNames` is true, the
 * header includes the address of each node.
 *
 * @throws {BadDataError} If all flight recorders are empty, or if one has a newer format version.
 * @throws {InvalidRequestError} If the flight recorders belong to different clusters.
 */
export async function makeIncident(
  boxes: readonly RecorderData[],
  { hasNames = false }: { readonly hasNames?: boolean } = {},
): Promise<BuiltIncident> {
  const sections = boxes.map(({ pages }) => parseSections(pages));
  checkRecordings(boxes, sections);
  const tracks = buildTracks(sections.flat());
  const lastWallsMs = tracks.map((runs) => runs.at(-1)!)
    .map(({ timesMs, wallAheadMs }) => timesMs.at(-1)! + wallAheadMs.last);
  const order = orderTurns(tracks);
  const firstMs = order[0]!.timesMs[0]!;
  const starts = tracks.map((runs, track) =>
    lastWallsMs[track]! - (runs.at(-1)!.timesMs.at(-1)! - firstMs)
  ).sort((a, b) => a - b);
  const header: IncidentHeader = {
    incident: INCIDENT_VERSION,
    startsAtMs: Math.round(starts[starts.length >> 1]!),
    durationMs: roundToHundredths(order.at(-1)!.timesMs.at(-1)! - firstMs),
    turnsCount: order.length,
    tracks: tracks.map(([run]) => run!.beginning.nodeId),
    ...(hasNames && { names: latestNodeAddresses(tracks.flat()) }),
    rows: ROW_FIELDS,
  };
  const bytes = await packIncident(header, incidentLines(tracks, order));
  return { header, bytes, nodeIds: sections.map((own) => own.at(-1)?.beginRecord.nodeId ?? null) };
}

function checkRecordings(
  boxes: readonly RecorderData[],
  sections: readonly ReturnType<typeof parseSections>[],
): void {
  const newer = boxes.find(({ pages }) => findSections(pages).hasNewerPages);
  if (newer !== undefined) {
    const message = `Cannot read the flight recorder of ${newer.source}: a newer release wrote it`;
    throw new BadDataError(message, ["save the incident with the release that the nodes run"]);
  }
  const first = sections.findIndex((own) => own.length > 0);
  if (first < 0) {
    const sources = boxes.map(({ source }) => source).join(", ");
    throw new BadDataError(`Cannot save an incident: no flight recorder data in ${sources}`, [
      "a node starts recording after it joins a cluster, unless its flight recorder is disabled " +
      "(size 0)",
    ]);
  }
  // One flight recorder can contain several cluster ids, because a recovery changes the id.
  const known = new Set(sections[first]!.map(({ beginRecord }) => beginRecord.clusterId));
  const other = sections.findIndex((own) =>
    own.length > 0 && !own.some(({ beginRecord }) => known.has(beginRecord.clusterId))
  );
  if (other < 0) return;
  throw new InvalidRequestError(
    `Cannot combine two clusters in one incident: ${boxes[other]!.source} belongs to a different ` +
      `cluster than ${boxes[first]!.source}`,
    { fix: ["save a separate incident for each cluster"] },
  );
}

/** Returns the latest known address of each node. */
function latestNodeAddresses(runs: readonly RecordedRun[]): Record<NodeId, Address> {
  const changes = runs.flatMap((run) => {
    const own = [];
    for (const { records } of run.turns()) {
      for (const one of records as BoxRecord[]) if (one.type === "members") own.push(one);
    }
    return own;
  }).sort((a, b) => a.index - b.index);
  const members = changes.flatMap(({ configuration }) => allMembers(configuration));
  return Object.fromEntries(members.map(({ id, address }) => [id, address]));
}

/** Tracks how much of a run has been written to the file. */
interface RunProgress {
  readonly track: number;
  readonly turns: Generator<StoredTurn>;
  turnsCount: number;
  sendsCount: number;
  arrivalsCount: number;
}

function* incidentLines(
  tracks: readonly (readonly RecordedRun[])[],
  order: readonly RecordedRun[],
): Generator<IncidentLine> {
  const pseudonyms = new Pseudonyms();
  const hide = (one: StoredRecord): StoredRecord =>
    Array.isArray(one) ? one : pseudonyms.anonymize(decodeStored(one));
  const counts = { turnsCount: 0, sendsCount: 0, arrivalsCount: 0 };
  const progress = new Map<RecordedRun, RunProgress>(
    tracks.flatMap((runs, track) =>
      runs.map((run) => [run, { track, turns: run.turns(), ...counts }] as const)
    ),
  );
  const firstMs = order[0]!.timesMs[0]!;
  let sendsCount = 0;
  for (const run of order) {
    const written = progress.get(run)!;
    const turn = written.turnsCount++;
    const causes: number[] = [];
    // The inputs of a turn precede its outputs, so arrivals come first.
    while (run.arrivals[written.arrivalsCount]?.turnIndex === turn) {
      const { matchingSend } = run.arrivals[written.arrivalsCount++]!;
      causes.push(matchingSend === null ? 0 : sendsCount + 1 - matchingSend.sendNumber);
    }
    while (run.sends[written.sendsCount]?.turnIndex === turn) {
      run.sends[written.sendsCount++]!.sendNumber = sendsCount += 1;
    }
    const stored: (StoredRecord | RunEnd)[] = (written.turns.next().value as StoredTurn).records
      .map(
        hide,
      );
    if (written.turnsCount === run.timesMs.length) stored.push({ type: "end" });
    const atMs = roundToHundredths(run.timesMs[turn]! - firstMs);
    yield causes.length > 0 ? [written.track, atMs, stored, causes] : [written.track, atMs, stored];
  }
}

function roundToHundredths(ms: number): number {
  return Math.round(ms * 100) / 100;
}
