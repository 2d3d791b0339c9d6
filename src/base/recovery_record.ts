/**
 * The record of an operation that can lose acknowledged writes. Nodes store these records in their
 * identity files, and exchange them in handshakes.
 *
 * @module
 */
import { RECOVERIES_KEPT } from "./limits.ts";
import type { ClusterId, Index, NodeId } from "./types.ts";

/** A position is the stored value. */
export const RECOVERY_EVENTS = ["recovered", "restored", "retired"] as const;

/** The period, in Unix time, whose archived writes an automatic restore could not apply. */
export interface LostPeriod {
  readonly lostFromMs?: number | undefined;
  readonly lostToMs?: number | undefined;
}

export interface RecoveryRecord extends LostPeriod {
  readonly event: typeof RECOVERY_EVENTS[number];
  /** The new cluster, or the retired cluster. */
  readonly clusterId: ClusterId;
  /** The cluster whose data was recovered or restored. Empty for a retirement. */
  readonly formerClusterId: ClusterId | "";
  /** The node that performed the operation, or 0 if it is unknown. */
  readonly nodeId: NodeId;
  /** The last log index of the old cluster that was kept. */
  readonly index: Index;
  /** Unix time. */
  readonly timeMs: number;
  /** True for a restore without an operator. */
  readonly isAutomatic: boolean;
}

/**
 * Returns a key that identifies a recovery operation. It is equal for all records of one operation.
 */
export function recoveryKey({ event, clusterId }: { event: string; clusterId?: unknown }): string {
  return `${event} ${clusterId}`;
}

/**
 * Returns the latest records, oldest first. Each node of a retired cluster reports its own last
 * index, and the highest one is kept.
 */
export function latestRecoveries(records: readonly RecoveryRecord[]): RecoveryRecord[] {
  const best = new Map<string, RecoveryRecord>();
  for (const record of records) {
    const key = recoveryKey(record);
    if (record.index > (best.get(key)?.index ?? -1)) best.set(key, record);
  }
  return [...best.values()].sort((a, b) => a.timeMs - b.timeMs).slice(-RECOVERIES_KEPT);
}

/** Describes the period whose writes a restore has lost. */
export function lostPeriodText({ lostFromMs = 0, lostToMs = 0 }: LostPeriod): string {
  const [from, to] = [lostFromMs, lostToMs].map((timeMs) => new Date(timeMs).toISOString());
  return `the restore has lost the writes between ${from} and ${to}, because no unbroken archive ` +
    "connects them to a backup";
}

/** Describes the operation and its effect on the data. `when` follows the operation's name. */
export function recoveryText(
  record: Pick<RecoveryRecord, "event" | "nodeId" | "index" | "isAutomatic">,
  when = "",
): string {
  const { event, nodeId, index, isAutomatic } = record;
  if (event === "retired") {
    const data = index === 0 ? "its data" : `its data up to index ${index}`;
    return `One of two clusters with this name was retired${when}: ${data} was kept in its own ` +
      "files, and was not copied to the remaining cluster";
  }
  const how = event === "recovered"
    ? `recovered from node ${nodeId}`
    : `restored from a backup${isAutomatic ? " automatically" : ""}`;
  return `The cluster was ${how}${when}: data up to index ${index} was kept, and any later ` +
    "writes were lost";
}
