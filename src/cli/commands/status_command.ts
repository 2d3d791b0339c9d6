/**
 * The commands that show the state of the cluster, from one picture of it: `status`, `health` and
 * `leader`.
 *
 * @module
 */
import type { StatusOfAllOptions } from "../../client/raft_client.ts";
import { settings, toggle } from "../../config/settings.ts";
import { doubtClock } from "../certificate_dates.ts";
import { checkHealth, type Health, HEALTH_EXITS } from "../cluster/cluster_health.ts";
import {
  changesUnderWay,
  type ClusterView,
  type MemberView,
  viewCluster,
  voteOf,
} from "../cluster/cluster_view.ts";
import { repeatTimes, surveyTimes } from "../cluster/survey_times.ts";
import { type CommandContext, declareCommand } from "../command.ts";
import { repeatSettings, showRepeatedly } from "../output/repeated_view.ts";
import { alignColumns, type Style } from "../output/style.ts";
import { tlsFilesOf } from "../tls_flags.ts";

const COLUMNS = [
  "id",
  "address",
  "role",
  "voter",
  "reachable",
  "match",
  "lag",
  "snapshot",
  "version",
];

function rowOf(member: MemberView): string[] {
  const { id, address, role, reachable, matchIndex, lag, snapshotIndex, version } = member;
  return [
    String(id),
    address,
    role,
    voteOf(member),
    reachable ? "yes" : "NO",
    String(matchIndex ?? "-"),
    String(lag ?? "-"),
    String(snapshotIndex ?? "-"),
    version || "-",
  ];
}

/** A member with the fields of the contract first. */
function documentOf(member: MemberView) {
  const { id, address, role, voter, reachable, matchIndex, lag, version } = member;
  const { promotion, snapshotIndex } = member;
  const contract = { id, address, role, voter, reachable, matchIndex, lag, version };
  return { ...contract, promotion, snapshotIndex };
}

/** The page for people: the cluster in one line, then a line a member. */
function pageOf(view: ClusterView, style: Style): string[] {
  const { cluster, clusterId, leader, term, commitIndex, members } = view;
  const notes = [...view.notes, ...changesUnderWay(view)];
  const leads = leader === null
    ? style.red("no leader")
    : `leader ${style.green(`${leader.id}`)} at ${leader.address}`;
  const data = view.formatWaits.length === 0 ? "" : `, format ${view.format}`;
  const table = alignColumns([COLUMNS.map((name) => name.toUpperCase()), ...members.map(rowOf)]);
  const alarms = view.alarms.map(({ message }) => style.red(`ALARM: ${message}`));
  return [
    `cluster ${style.bold(cluster || "(no name)")} ${style.dim(clusterId)}`,
    `${leads}, term ${term}, commit index ${commitIndex}${data}`,
    "",
    table,
    ...alarms,
    ...notes.map((note) => style.yellow(`note: ${note}`)),
  ];
}

/** `raft status` */
export const status = declareCommand({
  name: "status",
  summary: "Show the members, who leads, and how far each log is",
  description:
    "Asks every member; one that does not answer, or that the leader has no connection to, is " +
    "shown as not reachable. What is said about other members comes from the leader of the " +
    "highest term.",
  examples: {
    "raft status": "the cluster at a glance",
    "raft status --watch": "again each second, until Ctrl-C",
    "raft status --field leader.id": "one field, for scripts",
  },
  options: settings({
    watch: toggle({ short: "w", summary: "Look again and again; the next two imply it" }),
    ...repeatSettings,
  }),
  run(context, { options: { watch, intervalMs, count } }) {
    const isRepeated = watch || intervalMs !== undefined || count !== undefined;
    if (!isRepeated) return lookAtStatus(context, surveyTimes(context));
    return showRepeatedly(context, {
      intervalMs,
      count,
      look: async () => {
        const { document, text, ...rest } = await lookAtStatus(context, repeatTimes(context));
        const time = new Date().toISOString();
        return { document: { time, ...document }, text: [time, ...text], ...rest };
      },
    });
  },
});

/** The cluster as it is now. */
async function lookAtStatus(context: CommandContext, times: StatusOfAllOptions) {
  const cluster = await context.cluster();
  const view = viewCluster(await cluster.statusOfAll(times));
  const { voters: _voters, leaderContactAgeMs: _age, ...document } = view;
  return {
    document: {
      ...document,
      members: view.members.map(documentOf),
      alarms: view.alarms.map(({ node, index, message }) => ({ node, index, message })),
      formatWaits: view.formatWaits.map((wait) => ({ ...wait })),
    },
    text: pageOf(view, context.style),
    table: { columns: COLUMNS, rows: view.members.map(rowOf) },
  };
}

function colored(status: Health["status"], style: Style): string {
  if (status === "healthy") return style.green(status);
  return status === "degraded" ? style.yellow(status) : style.red(status);
}

/** What the clock of this machine may have to do with it that nobody answers. */
async function clockDoubts({ globals, runtime }: CommandContext): Promise<readonly string[]> {
  const files = tlsFilesOf(globals);
  if (files === undefined) return [];
  const doubt = await doubtClock(await runtime(), files);
  return doubt === null ? [] : [doubt.reason, ...doubt.fix];
}

/** `raft health` */
export const health = declareCommand({
  name: "health",
  summary: "Is the cluster healthy? The exit code says so too",
  description: "healthy (exit 0): a majority confirms the leader, and every member answers and " +
    "follows it.\ndegraded (exit 4): it works, but a member is missing, far behind, or not " +
    "reached by the leader or from here.\nno_quorum (exit 6): no leader, or no majority: writes " +
    "are refused.\nunknown (exit 5): nobody answers.",
  examples: {
    "raft health && echo fine": "for scripts",
    "raft health -o json": "with the reasons",
  },
  async run(context) {
    const { status, reasons: found } = await checkHealth(context);
    const reasons = status === "unknown" ? [...found, ...await clockDoubts(context)] : found;
    return {
      document: { status, reasons },
      text: [colored(status, context.style), ...reasons.map((reason) => `  - ${reason}`)],
      exit: HEALTH_EXITS[status],
    };
  },
});

/** `raft leader` */
export const leader = declareCommand({
  name: "leader",
  summary: "Show who leads",
  description: "Asks until a node says that it leads, or the deadline passes (exit code 6).",
  examples: {
    "raft leader": "id and address",
    "raft leader --field id": "the id alone",
  },
  async run(context) {
    const cluster = await context.cluster();
    const { leaderId: id, term, members, successor } = await cluster.members({
      timeoutMs: context.remainingMs(),
    });
    const address = members.find((member) => member.id === id)?.address ?? "";
    return {
      document: { id, address, term, transferTarget: successor },
      text: `${id} ${address} (term ${term})`,
      notes: successor === null ? [] : [`leadership is being handed to node ${successor}`],
    };
  },
});
