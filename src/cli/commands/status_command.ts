/**
 * The commands that show the state of the cluster, from one picture of it: `status`, `health` and
 * `leader`.
 *
 * @module
 */
import {
  witnessFields,
  witnessOf,
  witnessReasons,
} from "../../client/administration/witness_view.ts";
import type { StatusOfAllOptions } from "../../client/raft_client.ts";
import { settings, toggle } from "../../config/settings.ts";
import { doubtClock } from "../certificate_dates.ts";
import { checkHealth, type Health, HEALTH_EXITS } from "../cluster/cluster_health.ts";
import {
  changesUnderWay,
  type ClusterView,
  isStuck,
  type MemberView,
  quorumFix,
  roleOf,
  viewCluster,
  voteOf,
} from "../cluster/cluster_view.ts";
import {
  type MachineView,
  type MemberMachine,
  needNotes,
  waitNotes,
} from "../cluster/machine_view.ts";
import { repeatTimes, surveyTimes } from "../cluster/survey_times.ts";
import { type CommandContext, declareCommand } from "../command.ts";
import type { JsonObject } from "../output/json.ts";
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

/** What the state machine of a member can act as, and what its data need. */
function machineCells(machine: MemberMachine | undefined): string[] {
  if (machine === undefined) return ["?", "?"];
  const { oldest, newest, needed } = machine;
  return [oldest === newest ? `${oldest}` : `${oldest}-${newest}`, `${needed}`];
}

function tableOf(view: ClusterView): { columns: string[]; rows: string[][] } {
  const { machine, members } = view;
  return {
    columns: [...COLUMNS, ...machine === null ? [] : ["machine", "needs"]],
    rows: members.map((member) => [
      ...rowOf(member, view),
      ...machine === null
        ? []
        : member.id === view.witness?.id
        ? ["-", "-"]
        : machineCells(machine.members.get(member.id)),
    ]),
  };
}

function rowOf(member: MemberView, view: ClusterView): string[] {
  const { id, address, role, reachable, matchIndex, lag, snapshotIndex, version } = member;
  return [
    String(id),
    address,
    isStuck(view, id) ? `${role} (STUCK)` : roleOf(view, member),
    voteOf(member),
    reachable ? "yes" : "NO",
    String(matchIndex ?? "-"),
    String(lag ?? "-"),
    String(snapshotIndex ?? "-"),
    version || "-",
  ];
}

/** A member with the fields of the contract first. */
function documentOf(member: MemberView, { machine, witness }: ClusterView) {
  const { id, address, role, voter, reachable, matchIndex, lag, version } = member;
  const { promotion, snapshotIndex, applyLag } = member;
  const contract = { id, address, role, voter, reachable, matchIndex, lag, version };
  const own = machine?.members.get(id);
  const versions = machine && { machine: own === undefined ? null : { ...own } };
  return {
    ...contract,
    promotion,
    snapshotIndex,
    applyLag,
    ...versions,
    ...(id === witness?.id && { witness: true }),
    ...(member.isSpare && { spare: true }),
  };
}

/** Why two lines of the table have one address. */
function heirNotes({ members }: ClusterView): string[] {
  return members.flatMap(({ id, address, trouble }) =>
    members.some((one) => one.id !== id && one.address === address && one.reachable)
      ? trouble ?? []
      : []
  );
}

/** The page for people: the cluster in one line, then a line a member. */
function pageOf(view: ClusterView, style: Style): string[] {
  const { cluster, clusterId, leader, term, commitIndex, machine } = view;
  const risks = view.witness?.risks ?? [];
  const notes = [...risks, ...view.notes, ...view.warnings, ...changesUnderWay(view)];
  notes.push(...heirNotes(view), ...view.newcomers, ...quorumFix(view));
  if (machine !== null) notes.push(...waitNotes(machine), ...needNotes(machine));
  const leads = leader === null
    ? style.red("no leader")
    : `leader ${style.green(`${leader.id}`)} at ${leader.address}`;
  const data = view.formatWaits.length === 0 ? "" : `, format ${view.format}`;
  const inForce = machine === null ? "" : `, state machine version ${machine.version}`;
  const { columns, rows } = tableOf(view);
  const table = alignColumns([columns.map((name) => name.toUpperCase()), ...rows]);
  const alarms = view.alarmMessages.map((message) => style.red(`ALARM: ${message}`));
  return [
    `cluster ${style.bold(cluster || "(no name)")} ${style.dim(clusterId)}`,
    `${leads}, term ${term}, commit index ${commitIndex}${data}${inForce}`,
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
    "highest term.\n\nWhere the state machine says its versions, MACHINE is those that a node " +
    "has, and NEEDS the oldest one that its log or snapshot still needs.",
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
  const { voters: _voters, leaderContactAgeMs: _age, alarmMessages: _messages, ...rest } = view;
  const { stuck, warnings, machine, witness, newcomers, isLed: _isLed, ...document } = rest;
  return {
    document: {
      ...document,
      members: view.members.map((member) => documentOf(member, view)),
      notes: [...view.notes, ...warnings, ...newcomers],
      alarms: view.alarms.map(({ node, index, message }) => ({
        node,
        index,
        message,
        ...(stuck.some((one) => one.index === index && one.nodes.includes(node!)) &&
          { stuck: true }),
      })),
      formatWaits: view.formatWaits.map((wait) => ({ ...wait })),
      ...(stuck.length > 0 && { stuck: stuck.map((entry) => ({ ...entry })) }),
      ...(machine && { machine: machineFields(machine) }),
      ...(witness && { witness: witnessFields(witness) }),
    },
    text: pageOf(view, context.style),
    table: tableOf(view),
  };
}

function machineFields({ members: _, waits, ...versions }: MachineView): JsonObject {
  return { ...versions, waits: waits.map((wait) => ({ ...wait })) };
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
    "reached by the leader or from here; there are fewer voters than --voters; a witness stands " +
    "in, or there is one copy." +
    "\nno_quorum (exit 6): no leader, no majority, or " +
    "every voter is stuck: writes are refused.\nunknown (exit 5): nobody answers.",
  examples: {
    "raft health && echo fine": "for scripts",
    "raft health -o json": "with the reasons",
  },
  async run(context) {
    const { status, reasons: found, view } = await checkHealth(context);
    const fix = status === "no_quorum" ? quorumFix(view!) : [];
    const reasons = status === "unknown" ? [...found, ...await clockDoubts(context)] : found;
    return {
      document: { status, reasons, ...(fix.length > 0 && { fix }) },
      text: [
        colored(status, context.style),
        ...reasons.map((reason) => `  - ${reason}`),
        ...fix.map((step) => `fix: ${step}`),
      ],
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
    const membership = await cluster.members({ timeoutMs: context.remainingMs() });
    const { leaderId: id, term, members, successor } = membership;
    const address = members.find((member) => member.id === id)?.address ?? "";
    return {
      document: { id, address, term, transferTarget: successor },
      text: `${id} ${address} (term ${term})`,
      notes: [
        ...witnessReasons(witnessOf(membership)),
        ...successor === null ? [] : [`leadership is being handed to node ${successor}`],
      ],
    };
  },
});
