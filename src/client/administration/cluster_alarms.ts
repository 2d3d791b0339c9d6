/**
 * Combines the alarms that several nodes report into the alarms of the cluster. Each node may have
 * only part of the information, such as which client sent an entry or which member has applied it.
 *
 * @module
 */
import { type PastEntry, stuckMessage } from "../../base/advice/state_machine_advice.ts";
import type { Index, NodeId } from "../../base/types.ts";
import { isStuckAlarm, type WireAlarm, type WireStatus } from "../../wire/messages/node_status.ts";

type Status = Pick<
  WireStatus,
  "nodeId" | "appliedIndex" | "members" | "alarms" | "stuck" | "witness"
>;

/** The nodes whose state machine threw an exception at the same log entry. */
export interface StuckEntry extends PastEntry {
  readonly index: Index;
  readonly nodes: readonly NodeId[];
  /** The most detailed description that any node reported. */
  readonly reason: string;
}

/** Returns each log entry that some node cannot apply, with the nodes that are stuck at it. */
export function stuckEntries(statuses: readonly Status[]): StuckEntry[] {
  const reports = statuses.flatMap(({ nodeId: reporter, stuck = [] }) =>
    // Prefer a node's own report to the reports of others, because it may have just been repaired.
    stuck.filter(({ nodeId }) => nodeId === reporter || statuses.every((a) => a.nodeId !== nodeId))
  );
  // A witness applies nothing, so it cannot have applied the entry.
  const servers = sortedUnique(
    statuses.flatMap(({ members, witness }) =>
      members.map(({ id }) => id).filter((id) => id !== witness?.id)
    ),
  );
  return sortedUnique(reports.map(({ index }) => index)).map((index) => {
    const here = reports.filter((stuck) => stuck.index === index);
    const nodes = sortedUnique(here.map(({ nodeId }) => nodeId));
    // A node that is stuck here may have applied the entry with a wrong result. Its report names
    // the node whose result counts.
    const others = statuses.filter(({ nodeId }) => !nodes.includes(nodeId));
    const passed = sortedUnique([
      ...others.filter(({ appliedIndex }) => appliedIndex >= index).map(({ nodeId }) => nodeId),
      ...statuses.flatMap(({ stuck = [] }) => stuck)
        .flatMap((stuck) => stuck.index >= index ? stuck.passed : []),
    ]);
    const unknown = servers.filter((id) => reports.every(({ nodeId }) => nodeId !== id));
    const { reason } = here.reduce((best, one) =>
      one.reason.length > best.reason.length ? one : best
    );
    return { index, nodes, reason, passed, unknown };
  });
}

/** Returns one state divergence alarm per node, with the earliest index that was reported. */
export function divergenceAlarms(statuses: readonly Status[]): WireAlarm[] {
  const byNode = new Map<NodeId, WireAlarm>();
  for (const status of statuses) {
    for (const alarm of status.alarms.filter((alarm) => !isStuckAlarm(status, alarm))) {
      const known = byNode.get(alarm.nodeId);
      if (known === undefined || isPreferredAlarm(alarm, known)) byNode.set(alarm.nodeId, alarm);
    }
  }
  return [...byNode.values()].sort((a, b) => a.nodeId - b.nodeId);
}

/** Returns the messages of all alarms about diverged states and stuck nodes. */
export function alarmMessages(statuses: readonly Status[]): string[] {
  return [
    ...divergenceAlarms(statuses).map(({ message }) => message),
    ...stuckEntries(statuses).map((entry) => stuckMessage(entry.nodes, entry)),
  ];
}

/**
 * Prefers the lower index, then the longer message. A restarted node has lost some details, so its
 * message is shorter.
 */
function isPreferredAlarm(alarm: WireAlarm, known: WireAlarm): boolean {
  return (known.index - alarm.index || alarm.message.length - known.message.length) > 0;
}

function sortedUnique(numbers: readonly number[]): number[] {
  return [...new Set(numbers)].sort((a, b) => a - b);
}
