/**
 * `raft status`, `raft health` and `raft leader`: show the current state of the cluster.
 *
 * @module
 */
import {
  witnessFields,
  witnessFromMembership,
  witnessProblems,
} from "../../client/administration/witness_view.ts";
import { canCommit } from "../../client/health/finding.ts";
import { isEmptyNode } from "../../client/pending/probe_failure.ts";
import { assessCluster } from "../../client/health/verdict.ts";
import { availabilityText, fixLines, verdictFields } from "../../client/health/verdict_text.ts";
import type { StatusOfAllOptions } from "../../client/raft_client.ts";
import { settings, toggle } from "../flags/settings.ts";
import { formatDuration } from "../../base/text/units.ts";
import type { FindingCode, HealthVerdict } from "../../wire/messages/health_verdict.ts";
import type { BackupStatus } from "../../wire/messages/node_status.ts";
import { NOTE_CODES } from "../../base/note_codes.ts";
import { notesOf } from "../../wire/messages/status_notes.ts";
import { checkClientDates } from "../certificate_dates.ts";
import { checkHealth, confirmVerdict, HEALTH_EXITS } from "../cluster/cluster_health.ts";
import { reserveReadTime } from "../../client/health/check_health.ts";
import {
  ALARM_CODES,
  buildClusterView,
  type ClusterView,
  isStuck,
  type MemberView,
  pendingChanges,
  roleLabel,
  voteLabel,
} from "../cluster/cluster_view.ts";
import {
  type MachineView,
  type MemberMachine,
  requiredVersionNotes,
  upgradeWaitNotes,
} from "../cluster/machine_view.ts";
import { probeTimeouts, repeatTimeouts } from "../cluster/probe_timeouts.ts";
import { type CommandContext, declareCommand } from "../command.ts";
import type { JsonObject } from "../format/json.ts";
import { repeatSettings, showRepeatedly } from "../output/repeated_view.ts";
import { alignColumns } from "../format/draw_table.ts";
import type { Style } from "../format/style.ts";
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

function machineVersionCells(machine: MemberMachine | undefined): string[] {
  if (machine === undefined) return ["-", "-"];
  const { oldest, newest, needed } = machine;
  return [oldest === newest ? `${oldest}` : `${oldest}-${newest}`, `${needed}`];
}

function memberTable(view: ClusterView): { columns: string[]; rows: string[][] } {
  const { machine, members } = view;
  const hasPriorities = members.some(({ leaderPriority }) =>
    (leaderPriority ?? "normal") !== "normal"
  );
  return {
    columns: [
      ...COLUMNS,
      ...hasPriorities ? ["priority"] : [],
      ...machine === null ? [] : ["machine", "needs"],
    ],
    rows: members.map((member) => [
      ...memberRow(member, view),
      ...hasPriorities ? [member.leaderPriority ?? "-"] : [],
      ...machine === null
        ? []
        : member.id === view.witness?.id
        ? ["-", "-"]
        : machineVersionCells(machine.members.get(member.id)),
    ]),
  };
}

function memberRow(member: MemberView, view: ClusterView): string[] {
  const { id, address, role, reachable, matchIndex, lag, snapshotIndex, version } = member;
  const isEmpty = isEmptyNode(view.state.members.find((one) => one.id === id)?.failure);
  return [
    String(id),
    address,
    isStuck(view, id) ? `${role} (STUCK)` : roleLabel(view, member),
    voteLabel(member),
    reachable ? "yes" : member.presence === "connected" ? "indirect" : isEmpty ? "no data" : "NO",
    String(matchIndex ?? "-"),
    String(lag ?? "-"),
    String(snapshotIndex ?? "-"),
    version || "-",
  ];
}

/** The fields that are guaranteed to scripts come first. */
function memberToJson(member: MemberView, { machine, witness }: ClusterView) {
  const { id, address, role, voter, reachable, matchIndex, lag, version } = member;
  const { promotion, snapshotIndex, applyLag, presence, leaderPriority } = member;
  const contract = { id, address, role, voter, reachable, matchIndex, lag, version };
  const own = machine?.members.get(id);
  const versions = machine && { machine: own === undefined ? null : { ...own } };
  return {
    ...contract,
    promotion,
    snapshotIndex,
    applyLag,
    presence,
    leaderPriority,
    ...versions,
    ...(id === witness?.id && { witness: true }),
    ...(member.isSpare && { spare: true }),
  };
}

/** Uses the node that reports the most recent backup. */
function latestBackupStatus({ state }: ClusterView): BackupStatus | undefined {
  const known = state.statuses.flatMap(({ backup }) => backup ?? []);
  return known.toSorted((a, b) => (a.ageMs ?? Infinity) - (b.ageMs ?? Infinity) || 0)[0];
}

function backupText({ ageMs, everyMs }: BackupStatus): string {
  const age = ageMs === null ? "-" : `${formatDuration(ageMs - ageMs % 1000)} ago`;
  return `last backup: ${age} (every ${formatDuration(everyMs)})`;
}

/** Returns the advice from nodes that were started with the address of another cluster. */
function otherClusterAdvice({ state }: ClusterView): string[] {
  return state.statuses.flatMap((status) =>
    notesOf(status).filter(({ code }) => code === "other_cluster_fix")
      .map(({ message }) => `node ${status.nodeId}: ${message}`)
  );
}

/** The health findings that are also listed in the JSON field `notes`. */
const NOTED: readonly FindingCode[] = [
  "client_denied",
  "unreachable_from_client",
  "link_down",
  "state_machine_mismatch",
  "uninitialized_node",
  ...NOTE_CODES.filter((code) => code !== "one_copy" && code !== "witness_filling"),
];

function statusLines(view: ClusterView, verdict: HealthVerdict, style: Style): string[] {
  const { cluster, clusterId, leader, term, commitIndex, machine } = view;
  // Skip findings that are shown elsewhere in the output.
  const findings = verdict.findings.filter(({ code }) =>
    code !== "no_leader" && !(code === "membership_change" && view.joint) &&
    !ALARM_CODES.includes(code)
  );
  const alarms = verdict.findings.filter(({ code }) => ALARM_CODES.includes(code));
  const notes = new Set([
    ...findings.map(({ message }) => message),
    ...otherClusterAdvice(view),
    ...view.warnings,
    ...pendingChanges({ ...view, drained: [] }),
    ...machine === null ? [] : [
      ...upgradeWaitNotes(machine, canCommit(verdict.findings)),
      ...requiredVersionNotes(machine),
    ],
  ]);
  const leads = leader === null
    ? style.red("no leader")
    : `leader ${style.green(`${leader.id}`)} at ${leader.address}`;
  const data = view.formatWaits.length === 0 ? "" : `, format ${view.format}`;
  const active = machine === null ? "" : `, state machine version ${machine.version}`;
  const { columns, rows } = memberTable(view);
  const backup = latestBackupStatus(view);
  return [
    `cluster ${style.bold(cluster || "(no name)")} ${style.dim(clusterId)}`,
    `${leads}, term ${term}, commit index ${commitIndex}${data}${active}`,
    "",
    alignColumns([columns.map((name) => name.toUpperCase()), ...rows]),
    "",
    `${colorHealthStatus(verdict.status, style)}; ${availabilityText(verdict)}`,
    ...backup === undefined ? [] : [backupText(backup)],
    ...alarms.map(({ message }) => style.red(`ALARM: ${message}`)),
    ...[...notes].map((note) => style.yellow(`note: ${note}`)),
    ...fixLines(verdict).map((step) => `fix: ${step}`),
  ];
}

export const status = declareCommand({
  name: "status",
  summary: "Show the members, the leader and replication progress",
  description: "REACHABLE is NO if the member does not respond or the leader has no connection " +
    "to it, indirect if only other members reach it, and no data if its data directory is empty. " +
    "MATCH is the member's last known log index, and LAG is the number of entries that it is " +
    "behind. Unknown values are shown as -. The result of raft health follows the table.\n\n" +
    "If the state machine declares versions, MACHINE shows the versions that a node supports, " +
    "and NEEDS shows the oldest version that its log or snapshot still requires.",
  examples: {
    "raft status": "the cluster at a glance",
    "raft status --watch": "refresh every second, until Ctrl-C",
    "raft status --field leader.id": "print only the leader's id",
  },
  options: settings({
    watch: toggle({ short: "w", summary: "Refresh repeatedly; implied by --interval and --count" }),
    ...repeatSettings,
  }),
  run(context, { options: { watch, intervalMs, count } }) {
    const isRepeated = watch || intervalMs !== undefined || count !== undefined;
    if (!isRepeated) return fetchStatus(context, reserveReadTime(probeTimeouts(context)));
    return showRepeatedly(context, {
      intervalMs,
      count,
      poll: async () => {
        const { document, text, ...rest } = await fetchStatus(context, repeatTimeouts(context));
        const time = new Date().toISOString();
        return { document: { time, ...document }, text: [time, ...text], ...rest };
      },
    });
  },
});

async function fetchStatus(context: CommandContext, timeouts: StatusOfAllOptions) {
  const cluster = await context.cluster();
  const probes = await cluster.statusOfAll(timeouts);
  const view = buildClusterView(probes);
  const { state, stuck, machine, witness } = view;
  // A voter that is connected but did not respond may be paused, so confirm the quorum with a read.
  const verdict = state.members.some(({ voter, presence }) => voter && presence === "connected")
    ? await confirmVerdict(context, { view, probes, timeouts })
    : assessCluster(state);
  const backup = latestBackupStatus(view);
  const replacements = state.leader?.replacements;
  return {
    document: {
      cluster: view.cluster,
      clusterId: view.clusterId,
      leader: view.leader,
      term: view.term,
      commitIndex: view.commitIndex,
      members: view.members.map((member) => memberToJson(member, view)),
      configurationIndex: view.configurationIndex,
      joint: view.joint,
      transferTarget: view.transferTarget,
      notes: [
        ...verdict.findings.flatMap(({ code, message }) => NOTED.includes(code) ? message : []),
        ...otherClusterAdvice(view),
        ...view.warnings,
      ],
      alarms: view.alarms.map(({ node, index, message }) => ({
        node,
        index,
        message,
        ...(stuck.some((one) => one.index === index && one.nodes.includes(node!)) &&
          { stuck: true }),
      })),
      format: view.format,
      formatWaits: view.formatWaits.map((wait) => ({ ...wait })),
      drained: view.drained,
      ...(stuck.length > 0 && { stuck: stuck.map((entry) => ({ ...entry })) }),
      ...(machine && { machine: machineFields(machine) }),
      ...(witness && { witness: witnessFields(witness) }),
      ...(backup && { backup: { ...backup } }),
      ...(replacements && { replacements: replacements.map((pending) => ({ ...pending })) }),
      health: verdict,
    },
    text: statusLines(view, verdict, context.style),
    table: memberTable(view),
  };
}

function machineFields({ members: _, waits, ...versions }: MachineView): JsonObject {
  return { ...versions, waits: waits.map((wait) => ({ ...wait })) };
}

function colorHealthStatus(status: HealthVerdict["status"], style: Style): string {
  if (status === "healthy") return style.green(status);
  return status === "degraded" ? style.yellow(status) : style.red(status);
}

/**
 * If the client certificate is invalid now, a wrong local clock may explain why no node responds.
 */
async function clockHints({ globals, runtime }: CommandContext): Promise<readonly string[]> {
  const files = tlsFilesOf(globals);
  if (files === undefined) return [];
  const hint = await checkClientDates(await runtime(), files);
  return hint === null ? [] : [hint.reason, ...hint.fix];
}

export const health = declareCommand({
  name: "health",
  summary: "Check cluster health; the exit code shows the result",
  description: "Shows whether the cluster accepts writes, how many more failures it survives, " +
    "and what to do.\n\n" +
    "The exit code is 0 for healthy, and 4 for degraded: the cluster has a quorum, but needs " +
    "attention. It is 6 for no_quorum, and 5 for unknown: no node responds.",
  examples: {
    "raft health && echo fine": "print fine only if the cluster is healthy",
    "raft health -o json": "print JSON, with a code for each problem",
    "raft health --field failuresTolerated": "how many more nodes can fail",
  },
  async run(context) {
    const { verdict, failures } = await checkHealth(context);
    const { status } = verdict;
    const fields = verdictFields(verdict);
    const hints = status === "unknown" ? await clockHints(context) : [];
    const reasons = [...fields.reasons, ...failures, ...hints];
    const fix = fixLines(verdict);
    const isHealthy = status === "healthy";
    return {
      document: { ...fields, reasons, ...(fix.length > 0 && { fix }) },
      text: [
        colorHealthStatus(status, context.style),
        ...reasons.map((reason) => `  - ${reason}`),
        ...isHealthy || status === "unknown" ? [] : [availabilityText(verdict)],
        ...fix.map((step) => `fix: ${step}`),
      ],
      // Print the fault tolerance on stderr, because scripts expect stdout to be exactly `healthy`.
      notes: isHealthy && !context.isJson ? [availabilityText(verdict)] : [],
      exit: HEALTH_EXITS[status],
    };
  },
});

export const leader = declareCommand({
  name: "leader",
  summary: "Show the current leader",
  description: "Retries until a node reports that it is the leader. Exits with code 6 if none " +
    "does before the timeout.",
  examples: {
    "raft leader": "id and address",
    "raft leader --field id": "only the id",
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
        ...witnessProblems(witnessFromMembership(membership)),
        ...successor === null ? [] : [`leadership is being transferred to node ${successor}`],
      ],
    };
  },
});
