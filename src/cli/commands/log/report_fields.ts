/**
 * Formats the inspection report of a data directory as JSON and as text, for `raft log info` and
 * `raft log verify`.
 *
 * @module
 */
import { formatDuration, formatSize } from "../../../base/text/units.ts";
import { counted } from "../../../base/text/counted.ts";
import {
  type FoundSnapshot,
  latestConfiguration,
} from "../../../server/inspection/directory_contents.ts";
import type { LogTail } from "../../../server/inspection/log_walk.ts";
import type { DirectoryReport } from "../../../server/inspection/verify_directory.ts";
import type { JsonObject } from "../../format/json.ts";
import { alignColumns } from "../../format/draw_table.ts";
import { problemFields, problemLabel, problemText } from "./data_directory.ts";
import { configurationFields, configurationText, machineVersionRows } from "./command_decoding.ts";

function logBytes(
  { log }: DirectoryReport,
): { readonly bytes: number; readonly usedBytes: number } {
  const { segments } = log;
  return {
    bytes: segments.reduce((sum, { fileBytes }) => sum + fileBytes, 0),
    usedBytes: segments.reduce((sum, { usedBytes }) => sum + usedBytes, 0),
  };
}

/** Returns the JSON output of `raft log verify`. Scripts depend on these field names. */
export function verificationFields(report: DirectoryReport): JsonObject {
  const { log, problems, tornTail, holder, snapshots } = report;
  return {
    ok: problems.length === 0,
    firstIndex: log.firstIndex,
    lastIndex: log.lastIndex,
    segments: log.segments.length,
    tornTail,
    problems: problems.map(problemFields),
    entries: log.entries,
    ...logBytes(report),
    lastSoundIndex: log.lastSoundIndex,
    tail: tailFields(log.tail),
    snapshots: snapshots.length,
    inUse: holder !== null,
  };
}

function tailFields({ state, segment, offset, bytes }: LogTail): JsonObject {
  return { state, segment, offset, bytes };
}

function snapshotFields({ fileName, name, fileBytes, snapshot }: FoundSnapshot): JsonObject {
  return {
    file: fileName,
    state: name.state === "snapshot" ? "complete" : name.state,
    index: name.lastIncludedIndex,
    term: snapshot?.meta.lastIncludedTerm,
    timestampMs: snapshot?.meta.logTimeMs,
    bytes: fileBytes,
    ...(snapshot?.meta.isBase && { base: true }),
  };
}

export function infoFields(report: DirectoryReport): JsonObject {
  const { identity, hardState, log, holder, snapshots } = report;
  const configuration = latestConfiguration(log, snapshots);
  return {
    id: identity?.nodeId ?? null,
    cluster: identity?.clusterName ?? null,
    clusterId: identity?.clusterId ?? null,
    instanceId: identity?.instanceId ?? null,
    born: identity?.born ?? null,
    removed: identity?.removed ?? null,
    ...(identity?.isWitness && { witness: true }),
    inUse: holder !== null,
    pid: holder?.pid ?? null,
    currentTerm: hardState?.currentTerm ?? null,
    votedFor: hardState === null || hardState.votedFor === 0 ? null : hardState.votedFor,
    firstIndex: log.firstIndex,
    lastIndex: log.lastIndex,
    firstTerm: log.termRuns[0]?.term ?? 0,
    lastTerm: log.lastTerm,
    timestampMs: log.lastTimestampMs,
    entries: log.entries,
    ...logBytes(report),
    segments: log.segments.map((segment) => ({ ...segment })),
    obsolete: log.obsolete,
    configuration: configuration === null
      ? null
      : { index: configuration.index, ...configurationFields(configuration.configuration) },
    snapshots: snapshots.map(snapshotFields),
    tail: tailFields(log.tail),
    ok: report.problems.length === 0,
    problems: report.problems.map(problemFields),
  };
}

export function infoRows(report: DirectoryReport): (readonly [string, string])[] {
  const { hardState, log, holder, snapshots } = report;
  const configuration = latestConfiguration(log, snapshots);
  const vote = hardState === null || hardState.votedFor === 0
    ? "no vote cast"
    : `voted for node ${hardState.votedFor}`;
  const pid = holder?.pid ?? null;
  const user = holder === null ? "no process" : pid === null ? "another process" : `process ${pid}`;
  return [
    ["node", nodeText(report)],
    ["in use", `by ${user}`],
    ["term", hardState === null ? "unknown" : `${hardState.currentTerm}, ${vote}`],
    ["log", logText(report)],
    ["segments", segmentsText(report)],
    ["tail", tailText(report)],
    ...snapshots.map((snapshot) => ["snapshot", snapshotText(snapshot)] as const),
    ...(snapshots.length === 0 ? [["snapshot", "none"] as const] : []),
    [
      "members",
      configuration === null
        ? "unknown: no configuration in log or snapshots"
        : `${configurationText(configuration.configuration)} (as of index ${configuration.index})`,
    ],
    ...(configuration === null ? [] : machineVersionRows(configuration.configuration)),
  ];
}

export function segmentTable({ log }: DirectoryReport): string {
  const rows = log.segments.map((segment) => [
    segment.name,
    segment.lastIndex < segment.firstIndex ? "-" : String(segment.firstIndex),
    segment.lastIndex < segment.firstIndex ? "-" : String(segment.lastIndex),
    segment.lastTerm === 0
      ? "-"
      : segment.firstTerm === segment.lastTerm
      ? String(segment.lastTerm)
      : `${segment.firstTerm}-${segment.lastTerm}`,
    formatSize(segment.usedBytes),
    formatSize(segment.fileBytes),
    segment.isSealed ? "sealed" : "open",
  ]);
  return alignColumns([["SEGMENT", "FIRST", "LAST", "TERM", "USED", "SIZE", "STATE"], ...rows]);
}

export function problemLines({ problems }: DirectoryReport): string[] {
  return problems.map((problem) => `${problemLabel(problem)}: ${problemText(problem)}`);
}

function nodeText({ identity }: DirectoryReport): string {
  if (identity === null) return "unknown: its identity cannot be read";
  const { nodeId, clusterName, clusterId, instanceId, born, removed } = identity;
  const cluster = clusterName === "" ? "no name" : `"${clusterName}"`;
  const state = removed ? "removed" : born ? "initialized" : "not initialized yet";
  const where = clusterId === "" ? "no cluster yet" : `cluster ${cluster} (${clusterId})`;
  return `${nodeId} of ${where}, instance ${instanceId}, ` +
    `${state}${identity.isWitness ? ", a witness" : ""}`;
}

/** Summarizes the log's indexes, terms and log time in one line. */
export function logText({ log }: DirectoryReport): string {
  if (log.entries === 0) return `no entries, the next index is ${log.lastIndex + 1}`;
  const { firstIndex, lastIndex, lastTerm, termRuns, entries, lastTimestampMs } = log;
  const firstTerm = termRuns[0]?.term ?? lastTerm;
  const terms = firstTerm === lastTerm ? `term ${lastTerm}` : `terms ${firstTerm} to ${lastTerm}`;
  const held = entries === 1
    ? `1 entry, index ${lastIndex}`
    : `${entries} entries, indexes ${firstIndex} to ${lastIndex}`;
  return `${held}, ${terms}, log time ${formatDuration(lastTimestampMs)}`;
}

function segmentsText(report: DirectoryReport): string {
  const { bytes, usedBytes } = logBytes(report);
  const { segments, obsolete } = report.log;
  const rest = obsolete.length === 0 ? "" : `, and ${obsolete.length} obsolete`;
  return `${segments.length}${rest}, ${formatSize(bytes)}, ${formatSize(usedBytes)} in use`;
}

/** Describes the end of the log, such as `clean`, `torn` or `damaged`. */
export function tailText({ log, tornTail }: DirectoryReport): string {
  const { state, segment, offset, bytes, fault } = log.tail;
  const where = `${counted(bytes, "byte")} starting at offset ${offset} of ${segment}`;
  if (state === "clean") return "clean";
  if (state === "torn" && !tornTail) return `being written: ${where}`;
  if (state === "torn") {
    return `torn: ${where}; this incomplete write was never acknowledged, and the node removes ` +
      "it when it starts";
  }
  if (state === "damaged") return `damaged: ${where}: ${fault}`;
  return `missing: ${fault}`;
}

function snapshotText({ fileName, name, fileBytes, snapshot, error }: FoundSnapshot): string {
  const term = snapshot === null ? "" : ` of term ${snapshot.meta.lastIncludedTerm}`;
  const state = error !== null
    ? ", damaged"
    : snapshot?.meta.isBase
    ? ", a witness snapshot without state"
    : name.state === "snapshot"
    ? ""
    : `, being ${name.state === "writing" ? "written" : "received"}`;
  const sizeText = formatSize(fileBytes);
  return `up to index ${name.lastIncludedIndex}${term}, ${sizeText}${state}: ${fileName}`;
}
