/**
 * Compares the observable states of two state machines.
 *
 * State hashes, deadlines and query results must be equal. Snapshots may differ, for example
 * because a map lists its keys in insertion order. Two snapshots count as equivalent if they differ
 * only in order, or if the old code restores both to the same state. If both state machines have
 * `canonicalState`, its bytes must be equal, and the snapshots are not compared.
 *
 * @module
 */
import { isSameBytes } from "../../base/bytes.ts";
import { plainRequest } from "../../stores/typed/annotations.ts";
import { isReordered } from "./content_order.ts";
import type { MachineCode } from "./machine_code.ts";
import type { ObservedState, StepResult } from "./machine_run.ts";
import {
  formatResult,
  formatResultPair,
  formatStatePair,
  type FormattedPair,
} from "./format_bytes.ts";
import type { SpooledBytes } from "./spool.ts";

export interface StateDifference extends FormattedPair {
  /** The value that differs, such as "snapshot". It follows "has a different" in a message. */
  readonly valueName: string;
  /** The reason why the difference may be harmless, or null if it is a fault. */
  readonly harmlessReason: string | null;
  /** The exception that the reference code threw while restoring the `found` snapshot. */
  readonly restoreError?: unknown;
}

export interface StateDifferenceOptions {
  /** The code that produced the expected state. */
  readonly code: MachineCode;
  readonly isSameCode: boolean;
  /**
   * True if the same code ran the same steps twice without restarts. The order in the snapshots
   * must then be equal.
   */
  readonly isRepeated: boolean;
  /** True if equal state hashes are enough to treat different snapshots as equivalent. */
  readonly trustsHash: boolean;
  readonly queries: readonly Uint8Array[];
}

/** Returns the most serious difference between two states, or null if there is none. */
export async function stateDifference(
  [one, other]: readonly [expected: ObservedState, found: ObservedState],
  options: StateDifferenceOptions,
): Promise<StateDifference | null> {
  const differs = (valueName: string, [expected, found]: readonly [StepResult, StepResult]) =>
    isSameResult(expected, found)
      ? null
      : { valueName, ...formatResultPair(expected, found), harmlessReason: null };
  const hasHashes = one.hash !== null && one.hash.version === other.hash?.version;
  const hasCanonical = one.canonical !== null && other.canonical !== null;
  const { isTyped } = options.code;
  const seen = [
    ...options.queries.map(plainRequest).map((query, at) =>
      differs(`result for the query ${formatResult(query)}`, [
        one.queryResults[at]!,
        other.queryResults[at]!,
      ])
    ),
    hasCanonical
      ? bytesDifference(isTyped ? "state" : "canonicalState", [one.canonical!, other.canonical!])
      : null,
    hasHashes
      ? differs(isTyped ? "history of writes" : "stateHash", [
        `${one.hash?.value}`,
        `${other.hash?.value}`,
      ])
      : null,
    differs("nextDeadlineMs", [`${one.deadlineMs}`, `${other.deadlineMs}`]),
  ].find((difference) => difference !== null);
  if (seen !== undefined || hasCanonical) return seen ?? null;
  const snapshots = bytesDifference("snapshot", [one.snapshot.bytes, other.snapshot.bytes]);
  if (snapshots === null) return null;
  if (!options.isRepeated && isReordered(one.snapshot.bytes, other.snapshot.bytes)) {
    return { ...snapshots, harmlessReason: "only the order of its content differs" };
  }
  if (hasHashes && options.trustsHash) {
    return { ...snapshots, harmlessReason: "stateHash is the same" };
  }
  const { code, isSameCode } = options;
  const again = await restoreAndSnapshotTwice(code, one).catch(() => null);
  if (again === null) return snapshots;
  if (again[0] !== again[1]) {
    return {
      ...snapshots,
      harmlessReason: "the code writes different bytes even for two snapshots of the same state",
    };
  }
  // If the same code loses data in a restore, it loses that data from both snapshots and hides the
  // difference.
  if (isSameCode) return snapshots;
  try {
    const isEqual = isReordered(again[0], (await restoreAndSnapshotTwice(code, other))[0]);
    return { ...snapshots, harmlessReason: isEqual ? "it restores to the same state" : null };
  } catch (restoreError) {
    return { ...snapshots, restoreError };
  }
}

/** Restores the state's snapshot into a new instance, and takes two snapshots of that instance. */
async function restoreAndSnapshotTwice(
  code: MachineCode,
  state: ObservedState,
): Promise<[SpooledBytes, SpooledBytes]> {
  try {
    const replica = await code.restoreReplica(state.snapshot);
    return [code.snapshotOf(replica).bytes, code.snapshotOf(replica).bytes];
  } finally {
    await code.closeReplica();
  }
}

function bytesDifference(
  valueName: string,
  [expected, found]: readonly [SpooledBytes, SpooledBytes],
): StateDifference | null {
  return expected === found
    ? null
    : { valueName, ...formatStatePair(expected, found), harmlessReason: null };
}

function isSameResult(one: StepResult, other: StepResult): boolean {
  if (typeof one === "string" || typeof other === "string") return one === other;
  return isSameBytes(one, other);
}
