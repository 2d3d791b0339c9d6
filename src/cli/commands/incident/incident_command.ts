/**
 * Incidents, `raft incident …`: what the nodes have recorded, as one file.
 *
 * @module
 */
import { findStretches } from "../../../black_box/pages.ts";
import { repeated, settings, text, toggle } from "../../../config/settings.ts";
import { formatDuration, formatSize } from "../../../config/units.ts";
import { namedNodes } from "../../../counted.ts";
import { InvalidRequestError } from "../../../errors.ts";
import { type MadeIncident, makeIncident } from "../../../incident/make_incident.ts";
import { shellWord, toBytes } from "../../bytes_text.ts";
import { viewCluster } from "../../cluster/cluster_view.ts";
import { surveyTimes } from "../../cluster/survey_times.ts";
import { type CommandContext, type CommandResult, declareCommand } from "../../command.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { openTarget } from "../../output/save_target.ts";
import { interruptible } from "../../terminal.ts";
import { askForBox, readBox, type SoughtBox } from "./black_boxes.ts";

/** An incident, and the boxes that its `nodeIds` are of. */
interface Collected extends MadeIncident {
  readonly boxes: readonly SoughtBox[];
}

async function collect(
  context: CommandContext,
  { paths, hasNames }: { readonly paths: readonly string[]; readonly hasNames: boolean },
): Promise<Collected> {
  const stored = await Promise.all(paths.map((path) => readBox(context, path)));
  const members = await (await context.cluster()).statusOfAll(surveyTimes(context));
  // It says why nobody has answered.
  if (stored.length === 0) viewCluster(members);
  const asked = await Promise.all(members.map((member) => askForBox(context, member)));
  const make = async (boxes: readonly SoughtBox[]): Promise<Collected> => {
    if (boxes.some(holdsAnything)) {
      return { ...await makeIncident(boxes, { hasNames }), boxes };
    }
    throw new CommandFailure("no black box holds anything: nothing was saved", {
      exit: ExitCode.notFound,
      why: boxes.map(missingText),
    });
  };
  return await make([...stored, ...asked]).catch((error) => {
    // Somebody else's files are read on a machine that has a cluster of its own.
    const endpoints = context.resolved.find(({ field }) => field.flag === "endpoints");
    const isUnmeant = stored.length > 0 && endpoints?.source === "default";
    if (!(error instanceof InvalidRequestError) || !isUnmeant) throw error;
    return make(stored);
  });
}

function holdsAnything({ pages }: SoughtBox): boolean {
  const { stretches, hasNewerPages } = findStretches(pages);
  return stretches.length > 0 || hasNewerPages;
}

function missingText({ nodeId, source, reason }: SoughtBox): string {
  return `${nodeId === null ? "" : `node ${nodeId} at `}${source}: ${reason}`;
}

/** Roughly, in seconds, minutes or hours. */
function spanText(ms: number): string {
  const unitMs = [3_600_000, 60_000].find((unit) => ms >= 3 * unit) ?? 1_000;
  return formatDuration(Math.max(1, Math.round(ms / unitMs)) * unitMs);
}

function resultOf({ header, bytes, nodeIds, boxes }: Collected, file: string): CommandResult {
  const { startsAtMs, durationMs, turnsCount: turns } = header;
  const sources = boxes.flatMap(({ source }, place) => {
    const nodeId = nodeIds[place] ?? null;
    return nodeId === null ? [] : [{ nodeId, source }];
  }).sort((a, b) => a.nodeId - b.nodeId);
  const nodes = [...new Set(header.tracks)].sort((a, b) => a - b);
  const missing = boxes.filter(({ nodeId }, place) =>
    nodeIds[place] === null && !sources.some((one) => one.nodeId === nodeId)
  );
  const hasNames = header.names !== undefined;
  const [from, to] = [0, durationMs].map((ms) => new Date(startsAtMs + ms).toISOString());
  const word = file === "-" ? "FILE" : shellWord(toBytes(file));
  return {
    document: {
      ...{ file, bytes: bytes.length, from, to, durationMs, turns, hasNames, nodes, sources },
      missing: missing.map(({ nodeId, source, reason }) => ({ nodeId, source, reason })),
    },
    text: [
      `saved ${spanText(durationMs)} up to ${to!.replace(/\.\d+/, "")} of ${namedNodes(nodes)}: ` +
      `${formatSize(Math.ceil(bytes.length / 1024) * 1024)}${file === "-" ? "" : ` in ${file}`}`,
      ...sources.map(({ nodeId, source }) => `  node ${nodeId} from ${source}`),
      ...missing.map((box) => `  nothing from ${missingText(box)}`),
      ...(missing.some(({ isSilent }) => isSilent)
        ? [
          "to add a node that is down, save again with --data and its data directory, " +
          "or a copy of the file black_box in it",
        ]
        : []),
      hasNames
        ? "it holds the addresses of the nodes, and no keys, values, paths or other names"
        : "it holds no keys, values, addresses, paths or names",
      `next: raft incident show ${word}`,
    ],
  };
}

/** `raft incident save FILE|-` */
export const incidentSave = declareCommand({
  name: "incident save",
  confirms: true,
  summary: "Save what the nodes have recorded of late, without keys and values",
  description: "Each node keeps its last minutes in a black box, and times of trouble for " +
    "longer. This asks all members for theirs, also where nobody leads, and makes one file of " +
    "them. Of a node that is down, --data reads what it has left; that needs no node to run, " +
    "and changes nothing.\n\nThe file holds ids of nodes, terms, indexes, times, and counts and " +
    "sizes of writes. It holds no keys, values, paths or names, and addresses only with --names. " +
    "It is lines of JSON, packed by gzip.\n\nExit 0 also where some nodes are missing. An " +
    "existing file is not replaced without --overwrite. A FILE of - means standard output; in a " +
    "directory the file is named for the time.",
  examples: {
    "raft incident save night.incident": "of all nodes that answer",
    "raft incident save night.incident --data raft-data/2": "and of one that has crashed",
    "raft simulate --incident night.incident": "run it again on the core of this raft",
  },
  isForShell: false,
  arguments: settings({
    file: text({ placeholder: "FILE", summary: "The file to write; - is standard output" }),
  }),
  options: settings({
    data: repeated({
      placeholder: "DIR",
      summary: "Also read this data directory, or this copy of its file black_box; may be repeated",
    }),
    names: toggle({ summary: "Have the file say the address of each node" }),
    overwrite: toggle({ summary: "Replace the file if it exists" }),
  }),
  async run(context, { arguments: { file: named }, options: { data = [], names, overwrite } }) {
    const { file, target } = await openTarget(context, { what: "incident", named, overwrite });
    let interrupt!: (error: Error) => void;
    const interrupted = new Promise<never>((_, reject) => interrupt = reject);
    const save = async (): Promise<Collected> => {
      try {
        const collecting = collect(context, { paths: data, hasNames: names });
        const collected = await Promise.race([collecting, interrupted]);
        await Promise.race([target.write(collected.bytes), interrupted]);
        await target.finish();
        return collected;
      } finally {
        await target.discard();
      }
    };
    const collected = await interruptible(context, save, () => interrupt(new Error("Interrupted")));
    const result = resultOf(collected, file);
    if (file !== "-") return result;
    for (const line of result.text as readonly string[]) context.talk(line);
    return { document: result.document, isPrinted: true };
  },
});
