/**
 * `raft incident save`: collects the flight recorder data of all nodes into one file.
 *
 * @module
 */
import { findSections } from "../../../server/black_box/pages.ts";
import { repeated, settings, text, toggle } from "../../flags/settings.ts";
import { formatDuration, formatSize } from "../../../base/text/units.ts";
import { formatNodeIds } from "../../../base/text/counted.ts";
import { InvalidRequestError } from "../../../base/errors.ts";
import { type BuiltIncident, makeIncident } from "../../../tools/incident/make_incident.ts";
import { shellWord, toBytes } from "../../bytes_text.ts";
import { buildClusterView } from "../../cluster/cluster_view.ts";
import { probeTimeouts } from "../../cluster/probe_timeouts.ts";
import { type CommandContext, type CommandResult, declareCommand } from "../../command.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { openTarget } from "../../output/save_target.ts";
import { interruptible } from "../../terminal.ts";
import { type FetchedRecording, fetchRecording, readRecording } from "./black_boxes.ts";

/** `boxes[i]` corresponds to `nodeIds[i]`. */
interface CollectedIncident extends BuiltIncident {
  readonly recordings: readonly FetchedRecording[];
}

async function collectIncident(
  context: CommandContext,
  { paths, hasNames }: { readonly paths: readonly string[]; readonly hasNames: boolean },
): Promise<CollectedIncident> {
  const stored = await Promise.all(paths.map((path) => readRecording(context, path)));
  const members = await (await context.cluster()).statusOfAll(probeTimeouts(context));
  // Throws if no node responded.
  if (stored.length === 0) buildClusterView(members);
  const fetched = await Promise.all(members.map((member) => fetchRecording(context, member)));
  const make = async (recordings: readonly FetchedRecording[]): Promise<CollectedIncident> => {
    if (recordings.some(hasData)) {
      return { ...await makeIncident(recordings, { hasNames }), recordings };
    }
    throw new CommandFailure("no flight recorder has any data: nothing was saved", {
      exit: ExitCode.notFound,
      why: recordings.map(missingRecordingText),
    });
  };
  return await make([...stored, ...fetched]).catch((error) => {
    // The files may come from another cluster than the one at the default endpoint. In that case,
    // use only the files.
    const endpoints = context.resolvedGlobals.find(({ field }) => field.flag === "endpoints");
    const isImplicit = stored.length > 0 && endpoints?.source === "default";
    if (!(error instanceof InvalidRequestError) || !isImplicit) throw error;
    return make(stored);
  });
}

function hasData({ pages }: FetchedRecording): boolean {
  const { sections, hasNewerPages } = findSections(pages);
  return sections.length > 0 || hasNewerPages;
}

function missingRecordingText({ nodeId, source, reason }: FetchedRecording): string {
  return `${nodeId === null ? "" : `node ${nodeId} at `}${source}: ${reason}`;
}

/** Formats a duration, rounded to whole seconds, minutes or hours. */
function roundedDurationText(ms: number): string {
  const unitMs = [3_600_000, 60_000].find((unit) => ms >= 3 * unit) ?? 1_000;
  return formatDuration(Math.max(1, Math.round(ms / unitMs)) * unitMs);
}

function savedIncidentResult(
  { header, bytes, nodeIds, recordings }: CollectedIncident,
  file: string,
): CommandResult {
  const { startsAtMs, durationMs, turnsCount: turns } = header;
  const sources = recordings.flatMap(({ source }, index) => {
    const nodeId = nodeIds[index] ?? null;
    return nodeId === null ? [] : [{ nodeId, source }];
  }).sort((a, b) => a.nodeId - b.nodeId);
  const nodes = [...new Set(header.tracks)].sort((a, b) => a - b);
  const missing = recordings.filter(({ nodeId }, index) =>
    nodeIds[index] === null && !sources.some((one) => one.nodeId === nodeId)
  );
  const hasNames = header.names !== undefined;
  const [from, to] = [0, durationMs].map((ms) => new Date(startsAtMs + ms).toISOString());
  const word = file === "-" ? "FILE" : shellWord(toBytes(file));
  return {
    document: {
      file,
      bytes: bytes.length,
      from,
      to,
      durationMs,
      turns,
      hasNames,
      nodes,
      sources,
      missing: missing.map(({ nodeId, source, reason }) => ({ nodeId, source, reason })),
    },
    text: [
      `saved ${roundedDurationText(durationMs)} up to ${to!.replace(/\.\d+/, "")} from ` +
      `${formatNodeIds(nodes)}: ` +
      `${formatSize(Math.ceil(bytes.length / 1024) * 1024)}${file === "-" ? "" : ` in ${file}`}`,
      ...sources.map(({ nodeId, source }) => `  node ${nodeId} from ${source}`),
      ...missing.map((box) => `  nothing from ${missingRecordingText(box)}`),
      ...(missing.some(({ isDown }) => isDown)
        ? [
          "to include an unreachable node, save again with --data and that node's data " +
          "directory, or a copy of its black_box file",
        ]
        : []),
      hasNames
        ? "the file contains node addresses, but no keys, values, paths or other names"
        : "the file contains no keys, values, addresses, paths or names",
      `next: raft incident show ${word}`,
    ],
    quietWarnings: missing.map((box) => `saved nothing from ${missingRecordingText(box)}`),
  };
}

export const incidentSave = declareCommand({
  name: "incident save",
  isConfirmationOnly: true,
  summary: "Save the nodes' flight recorder data, without keys or values",
  description: "Collects the recordings of all members into one file of gzip-compressed JSON " +
    "lines. The command works without a leader, and exits with code 0 even if some nodes are " +
    "missing. Use --data for a node that is down.\n\n" +
    "The file contains no keys, values, paths or names. If FILE is a directory, the command " +
    "creates a file with a timestamped name in it.",
  examples: {
    "raft incident save night.incident": "save the recordings of all reachable nodes",
    "raft incident save night.incident --data raft-data/2":
      "also read the recording of a crashed node from its data directory",
    "raft simulate --incident night.incident": "replay the saved file in the simulator",
  },
  canRunInShell: false,
  arguments: settings({
    file: text({ placeholder: "FILE", summary: "The file to write; - is standard output" }),
  }),
  options: settings({
    data: repeated({
      placeholder: "DIR",
      summary: "Also read this data directory, or a copy of its black_box file; can be repeated",
    }),
    names: toggle({ summary: "Include the address of each node in the file" }),
    overwrite: toggle({ summary: "Replace the file if it exists" }),
  }),
  async run(context, { arguments: { file: named }, options: { data = [], names, overwrite } }) {
    const { file, target } = await openTarget(context, { dataKind: "incident", named, overwrite });
    let interrupt!: (error: Error) => void;
    const interrupted = new Promise<never>((_, reject) => interrupt = reject);
    const save = async (): Promise<CollectedIncident> => {
      try {
        const collecting = collectIncident(context, { paths: data, hasNames: names });
        const collected = await Promise.race([collecting, interrupted]);
        await Promise.race([target.write(collected.bytes), interrupted]);
        await target.finish();
        return collected;
      } finally {
        await target.discard();
      }
    };
    const collected = await interruptible(context, save, () => interrupt(new Error("Interrupted")));
    const result = savedIncidentResult(collected, file);
    if (file !== "-") return result;
    for (const line of result.text as readonly string[]) context.info(line);
    return { ...result, isPrinted: true };
  },
});
