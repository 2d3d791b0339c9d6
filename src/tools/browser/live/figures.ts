/**
 * Computes the key figures of the overview. Their colours follow the server's health findings, so
 * the page has no thresholds of its own.
 *
 * @module
 */
import { counted, plural } from "../../../base/text/counted.ts";
import type { FindingCode, HealthFinding } from "../../../wire/messages/health_verdict.ts";
import type { LiveMember, LiveView } from "../../../wire/pages/live_view.ts";
import { formatDuration, formatSize } from "./quantities.ts";
import { failureLabel, leaderOf } from "./situation.ts";

export interface KeyFigure {
  readonly title: string;
  readonly value: string;
  readonly detail: string;
  /** Null unless the figure needs attention. */
  readonly tone: "warning" | "alarm" | null;
  /** The used fraction of a limit. */
  readonly share?: number;
}

const UNKNOWN = { value: "Unknown", detail: "No node reports it" };

/** Returns the key figures: fault tolerance, store size, free disk space and the last backup. */
export function figuresOf(view: LiveView): KeyFigure[] {
  return [
    faultToleranceFigure(view),
    storeSizeFigure(view),
    freeDiskFigure(view),
    lastBackupFigure(view),
  ];
}

function findHealthFinding(
  { health }: LiveView,
  codes: readonly FindingCode[],
): HealthFinding | undefined {
  return health.findings.find(({ code }) => codes.includes(code));
}

function severityTone(finding: HealthFinding | undefined): KeyFigure["tone"] {
  return finding === undefined ? null : finding.severity === "critical" ? "alarm" : "warning";
}

function faultToleranceFigure(view: LiveView): KeyFigure {
  const { failuresTolerated, status } = view.health;
  const voters = view.members.filter(({ isVoter }) => isVoter);
  const working = voters.filter((voter) => failureLabel(voter, view) === null);
  const isAtRisk = failuresTolerated === 0 && voters.length > 1;
  return {
    title: "Failures tolerated",
    value: String(failuresTolerated ?? UNKNOWN.value),
    detail: voters.length === 0
      ? UNKNOWN.detail
      : `${working.length} of ${counted(voters.length, "voter")} working`,
    tone: status === "no_quorum" ? "alarm" : isAtRisk ? "warning" : null,
  };
}

/**
 * False if the member's state machine may lack old entries. After a restart, it holds only the last
 * snapshot until a leader has committed an entry of its own term.
 */
function hasCurrentState({ status, activity }: LiveMember): boolean {
  if (status === null || status.appliedIndex === 0) return false;
  if (status.appliedIndex >= status.lastIndex) return true;
  const ownTerm = activity?.termRuns.find(({ term }) => term === status.term);
  return status.leaderId !== 0 && ownTerm !== undefined &&
    status.appliedIndex >= ownTerm.firstIndex;
}

function storeSizeFigure(view: LiveView): KeyFigure {
  const title = "Store size";
  const tone = severityTone(
    findHealthFinding(view, ["store_full", "keys_full", "store_nearly_full"]),
  );
  // Prefer the leader, because a follower can be far behind.
  const servers = [leaderOf(view), ...view.members].flatMap((member) =>
    member?.activity?.usage && member.id !== view.witness?.id ? member : []
  );
  if (servers.length === 0) return { title, tone, ...UNKNOWN };
  const usage = servers.find(hasCurrentState)?.activity?.usage;
  if (usage === undefined) {
    return { title, tone, value: UNKNOWN.value, detail: "No node has applied its log yet" };
  }
  const { store, databaseBytes } = usage;
  if (store === null) {
    const runsSql = view.members.some(({ status }) => status?.runsSql);
    const value = databaseBytes ? formatSize(databaseBytes) : "–";
    return { title, tone, value, detail: runsSql ? "SQL database" : "The application's state" };
  }
  const { usedBytes, quotaBytes, keys } = store;
  const value = formatSize(usedBytes);
  const count = `${keys.toLocaleString("en")} ${plural(keys, "key")}`;
  if (databaseBytes) {
    return { title, tone, value: formatSize(databaseBytes), detail: `SQL database, ${count}` };
  }
  if (quotaBytes === 0) return { title, tone, value, detail: `No quota, ${count}` };
  const share = usedBytes / quotaBytes;
  const detail = `${Math.floor(100 * share)}% of ${formatSize(quotaBytes)}, ${count}`;
  return { title, tone, value, detail, share };
}

function freeDiskFigure(view: LiveView): KeyFigure {
  const title = "Free disk space";
  const tone = severityTone(findHealthFinding(view, ["disk_full", "disk_stalled", "witness_disk"]));
  const [lowest] = view.members.flatMap(({ id, activity }) => {
    const freeBytes = activity?.usage?.freeBytes ?? null;
    return freeBytes === null ? [] : { id, freeBytes };
  }).sort((a, b) => a.freeBytes - b.freeBytes);
  if (lowest === undefined) return { title, tone, ...UNKNOWN };
  const value = formatSize(lowest.freeBytes);
  // Nodes that share a disk differ by a few bytes, which must not make the node id flicker.
  const { id } = view.members.find(({ activity }) =>
    formatSize(activity?.usage?.freeBytes ?? NaN) === value
  )!;
  return { title, tone, value, detail: `Lowest, on node ${id}` };
}

function lastBackupFigure(view: LiveView): KeyFigure {
  const title = "Last backup";
  const tone = severityTone(findHealthFinding(view, ["backup_late", "backup_conflict"]));
  const { backup, members } = view;
  if (members.every(({ status }) => status === null)) return { title, tone, ...UNKNOWN };
  // Without a leader, the responding nodes may not know of the backups that exist.
  if (view.leaderId === null && typeof backup?.ageMs !== "number") {
    return { title, tone, ...UNKNOWN };
  }
  if (backup === undefined) {
    const detail = view.command ? `raft ${view.command} takes no backups` : "Enable with --backup";
    return { title, tone, value: "Not scheduled", detail };
  }
  const isLate = findHealthFinding(view, ["backup_late"]) !== undefined;
  return {
    title,
    tone,
    value: backup.ageMs === null ? "None yet" : `${formatDuration(backup.ageMs)} ago`,
    detail: `${isLate ? "Overdue: due" : "Due"} every ${formatDuration(backup.everyMs)}`,
  };
}
