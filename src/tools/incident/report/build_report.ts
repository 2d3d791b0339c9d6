/**
 * Builds the report of an incident in one pass over its records, with bounded memory.
 *
 * The analysis does not replay the Raft core. It reports only what was recorded. If the records fit
 * two possible causes, the report names both.
 *
 * @module
 */
import type { NodeId } from "../../../base/types.ts";
import { corruptIncidentError, type Incident, type IncidentRecord } from "../incident_file.ts";
import { checkRecord, WALL_MS_MAX } from "./check_record.ts";
import { Elections } from "./elections.ts";
import { Journal } from "./journal.ts";
import { Liveness } from "./liveness.ts";
import { Hosts } from "./hosts.ts";
import { Outages } from "./outages.ts";
import { AnalysisContext, type Analyzer } from "./context.ts";
import type { IncidentReport, ReportNode, Span } from "./report.ts";
import { Recoveries } from "./recoveries.ts";
import { summarize } from "./summary.ts";
import { Links } from "./links.ts";

const NAME_CHARACTERS_MAX = 260;

/**
 * Analyzes an incident, and returns its timeline and outages. Throws a `BadDataError` if the file
 * is corrupt.
 */
export async function buildReport({ header, turns }: Incident): Promise<IncidentReport> {
  const { startsAtMs } = header;
  const context = new AnalysisContext(header);
  const links = new Links(context);
  const outages = new Outages(context, links);
  const recoveries = new Recoveries(context);
  // `finish` is called in this order, and the outage analyzer must be last.
  const analyzers: readonly Analyzer[] = [
    new Liveness(context),
    new Hosts(context),
    new Elections(context),
    new Journal(context),
    recoveries,
    links,
    outages,
  ];
  for await (const some of turns) {
    for (const { nodeId, atMs, records } of some) {
      if (!(startsAtMs >= 0 && startsAtMs + atMs < WALL_MS_MAX)) {
        throw corruptIncidentError("it contains an invalid timestamp");
      }
      const node = context.node(nodeId);
      context.nowMs = atMs;
      context.isInitialState = false;
      for (const record of records) {
        checkRecord(record, atMs);
        if (record.type === "begin") {
          const { heartbeatMs, electionTimeoutMs } = record;
          Object.assign(context, { isInitialState: true, heartbeatMs, electionTimeoutMs });
        } else if (isNotableRecord(record, context)) {
          for (const sampler of [links.messages, context.logStates, context.nodeStates]) {
            sampler.markImportant();
          }
        }
        for (const analyzer of analyzers) analyzer.visit(record, node);
        context.applyRecord(record, node);
      }
    }
  }
  const recorded = mergeSpans(
    [...context.nodes.values()].flatMap(({ recordedSpans }) => recordedSpans),
  );
  if (recorded.length === 0) throw corruptIncidentError("it contains no events");
  for (const analyzer of analyzers) analyzer.finish?.();
  const moments = context.sortedEvents();
  return {
    startsAtMs,
    durationMs: context.nowMs,
    recorded,
    ...summarize(moments, {
      context,
      recorded,
      recoveries: recoveries.detectedRecoveries,
      outages: outages.detectedOutages,
      wasWritable: outages.wasWritable,
    }),
    recoveries: recoveries.detectedRecoveries,
    outages: outages.detectedOutages,
    moments,
    nodes: buildReportNodes(context),
    members: context.members,
    cuts: links.cuts,
    messages: links.messages.retainedItems().sort((a, b) => a[0] - b[0]),
    messagesCount: links.messages.addedCount,
  };
}

/** Downsampling keeps the messages and states near these inputs in full detail. */
const MARKED_INPUTS: ReadonlySet<string> = new Set([
  ...["storageStalled", "storageRoom", "transferLeadership", "connectionLost", "leaderSilent"],
]);

function isNotableRecord(record: IncidentRecord, { isInitialState }: AnalysisContext): boolean {
  if (record.type === "input") return MARKED_INPUTS.has(record.input.type);
  if (record.type === "role" || record.type === "members") return !isInitialState;
  const { type } = record;
  return type === "end" || type === "clock" || type === "truncated" || type === "installed";
}

function mergeSpans(spans: readonly Span[]): Span[] {
  const union: [number, number][] = [];
  for (const [fromMs, untilMs] of spans.toSorted((a, b) => a[0] - b[0])) {
    const last = union.at(-1);
    if (last !== undefined && fromMs <= last[1]) last[1] = Math.max(last[1], untilMs);
    else union.push([fromMs, untilMs]);
  }
  return union;
}

function buildReportNodes(context: AnalysisContext): ReportNode[] {
  const [states, logs] = [context.nodeStates.retainedItems(), context.logStates.retainedItems()];
  const own = <Thing>(all: readonly (readonly [NodeId, Thing])[], id: NodeId): Thing[] =>
    all.filter(([of]) => of === id).map(([, item]) => item);
  return [...context.nodes.values()].sort((a, b) => a.id - b.id).map(
    ({ id, recordedSpans: runs }) => {
      const name = context.header.names?.[id];
      return {
        id,
        // Allow only printable ASCII, so that a name cannot send control sequences to a terminal.
        name: typeof name === "string"
          ? name.slice(0, NAME_CHARACTERS_MAX).replace(/[^ -~]/g, "?")
          : "",
        runs,
        states: own(states, id).sort((a, b) => a.atMs - b.atMs),
        logs: own(logs, id),
      };
    },
  );
}
