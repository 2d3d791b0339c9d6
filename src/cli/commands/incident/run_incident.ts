/**
 * `raft simulate --incident`: replays a saved incident and reports where the replay differs from
 * the recording.
 *
 * @module
 */
import { counted, formatNodeIds } from "../../../base/text/counted.ts";
import { type IncidentHeader, openIncident } from "../../../tools/incident/incident_file.ts";
import { type ReplayFinding, replayIncident } from "../../../tools/incident/replay_incident.ts";
import type { CommandContext, CommandResult } from "../../command.ts";
import { ExitCode } from "../../errors/exit_codes.ts";
import { readIncidentFile } from "./read_incident_file.ts";

/** Limits for the text output. Inputs are counted per finding, and characters per line. */
const FINDINGS_SHOWN = 10;
const INPUTS_SHOWN = 3;
const CHARACTERS_SHOWN = 300;

const HEADLINES: Readonly<Record<ReplayFinding["kind"], string>> = {
  differs: "the replay differs from the recording",
  breaks: "the Raft core fails in the replay",
  mended: "the recorded failure does not occur in the replay",
};

/** Replays an incident file, and reports how the replay differs from the recording. */
export async function runIncident(context: CommandContext, file: string): Promise<CommandResult> {
  const bytes = await readIncidentFile(context, file);
  const { header } = await openIncident(bytes);
  const { inputsCount, checkpointsCount, findings, counts } = await replayIncident(bytes);
  const { differs, breaks, mended } = counts;
  const nodes = [...new Set(header.tracks)].sort((a, b) => a - b);
  const isOk = differs + breaks === 0;
  const shown = findings.slice(0, FINDINGS_SHOWN);
  const moreCount = differs + breaks + mended - shown.length;
  const verdict = [
    ...(differs > 0 ? [counted(differs, "difference")] : []),
    ...(breaks > 0 ? [counted(breaks, "failure")] : []),
    ...(mended > 0 ? [counted(mended, "fixed failure")] : []),
  ].join(", ") || "the replay matches the recording";
  const lines = [
    ...shown.flatMap((finding) => findingLines(finding, header)),
    ...(moreCount > 0 ? [`and ${moreCount} more; --json lists ${findings.length}`] : []),
    `${verdict}: ${counted(inputsCount, "input")} of ${formatNodeIds(nodes)} in ` +
    `${secondsText(header.durationMs)}, ${counted(checkpointsCount, "checkpoint")} compared`,
  ];
  return {
    document: {
      ok: isOk,
      file,
      nodes,
      durationMs: header.durationMs,
      inputs: inputsCount,
      checkpoints: checkpointsCount,
      counts: { ...counts },
      findings: findings.map(({ kind, nodeId, atMs, inputs, recorded, today }) => (
        { kind, nodeId, atMs, time: isoTimeAt(header, atMs), inputs: [...inputs], recorded, today }
      )),
    },
    text: lines.join("\n"),
    exit: isOk ? ExitCode.ok : ExitCode.failed,
  };
}

function findingLines(finding: ReplayFinding, header: IncidentHeader): string[] {
  const { kind, nodeId, atMs, inputs, recorded, today } = finding;
  const earlier = inputs.length - INPUTS_SHOWN;
  return [
    `node ${nodeId} at ${secondsText(atMs)} (${isoTimeAt(header, atMs)}): ${HEADLINES[kind]}`,
    ...(earlier > 0 ? [labeledLine("input", `${counted(earlier, "input")} omitted, then`)] : []),
    ...inputs.slice(-INPUTS_SHOWN).map((input) => labeledLine("input", input)),
    ...(recorded === "" ? [] : [labeledLine("recorded", recorded)]),
    labeledLine("replayed", today),
    "",
  ];
}

/** Replaces control characters, because the text comes from an untrusted file. */
function labeledLine(label: string, text: string): string {
  const short = text.length > CHARACTERS_SHOWN ? `${text.slice(0, CHARACTERS_SHOWN)}…` : text;
  return `  ${label.padEnd(10)}${short.replace(/\p{Cc}/gu, "?")}`;
}

function secondsText(ms: number): string {
  return `${(ms / 1000).toFixed(3)}s`;
}

function isoTimeAt({ startsAtMs }: IncidentHeader, atMs: number): string {
  return new Date(startsAtMs + atMs).toJSON() ?? "invalid time";
}
