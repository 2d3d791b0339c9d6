/**
 * The difference between two states, as far as it can be seen from outside.
 *
 * Hashes, deadlines and the answers to queries must be equal. Snapshots need not be: a map has its
 * keys in the order in which they came. So two are taken for the same where one is the other in
 * another order, or where the code in force makes the same of both.
 *
 * @module
 */
import { isSameBytes } from "../../base/bytes.ts";
import { toText } from "../../base/runtime/escaped_text.ts";
import { type MachineCode, snapshotOf } from "./machine_code.ts";
import type { Answer, SeenState } from "./machine_run.ts";
import { shown } from "./shown_bytes.ts";

/** What differs. */
export interface StateDifference {
  /** As in `another ${what}`. */
  readonly what: string;
  readonly expected: Answer;
  readonly found: Answer;
  /** Why it may mean nothing; null where it is a fault. */
  readonly excuse: string | null;
  /** What the code threw that was to read the snapshot which was found, if it did. */
  readonly unread?: unknown;
}

/** How two states came about. */
export interface Kinship {
  /** That of the state that is expected. */
  readonly code: MachineCode;
  readonly isSameCode: boolean;
  /** Whether one code has done the same twice: then nothing explains another order. */
  readonly isRepeated: boolean;
  /** Whether a hash that is equal shows that snapshots mean the same. */
  readonly trustsHash: boolean;
  readonly queries: readonly Uint8Array[];
}

/** The gravest difference; null where there is none. */
export async function stateDifference(
  [one, other]: readonly [expected: SeenState, found: SeenState],
  kinship: Kinship,
): Promise<StateDifference | null> {
  const differs = (what: string, [expected, found]: readonly [Answer, Answer]) =>
    isSame(expected, found) ? null : { what, expected, found, excuse: null };
  const hasHashes = one.hash !== null && one.hash.version === other.hash?.version;
  const seen = [
    ...kinship.queries.map((query, at) =>
      differs(`result for the query ${shown(query)}`, [one.answers[at]!, other.answers[at]!])
    ),
    hasHashes ? differs("stateHash", [`${one.hash?.value}`, `${other.hash?.value}`]) : null,
    differs("nextDeadlineMs", [`${one.deadlineMs}`, `${other.deadlineMs}`]),
  ].find((difference) => difference !== null);
  if (seen !== undefined) return seen;
  const snapshots = differs("snapshot", [one.snapshot.bytes, other.snapshot.bytes]);
  if (snapshots === null) return null;
  if (!kinship.isRepeated && isReordered(one.snapshot.bytes, other.snapshot.bytes)) {
    return { ...snapshots, excuse: "only the order of its content differs" };
  }
  if (hasHashes && kinship.trustsHash) return { ...snapshots, excuse: "stateHash is the same" };
  const { code, isSameCode } = kinship;
  const again = await retaken(code, one).catch(() => null);
  if (again === null) return snapshots;
  if (!isSameBytes(...again)) {
    return {
      ...snapshots,
      excuse: "the code writes different bytes even for two snapshots of the same state",
    };
  }
  // What a machine loses in reading it would lose of both.
  if (isSameCode) return snapshots;
  try {
    const isAlike = isReordered(again[0], (await retaken(code, other))[0]);
    return { ...snapshots, excuse: isAlike ? "it restores to the same state" : null };
  } catch (unread) {
    return { ...snapshots, unread };
  }
}

/** Two snapshots of a machine that has read one. */
async function retaken(code: MachineCode, state: SeenState): Promise<[Uint8Array, Uint8Array]> {
  const replica = await code.makeFrom(state.snapshot);
  return [snapshotOf(replica).bytes, snapshotOf(replica).bytes];
}

function isSame(one: Answer, other: Answer): boolean {
  if (typeof one === "string" || typeof other === "string") return one === other;
  return isSameBytes(one, other);
}

/** Of JSON the parts are compared; of another form no more is known than its bytes. */
function isReordered(one: Uint8Array, other: Uint8Array): boolean {
  try {
    return sorted(JSON.parse(toText(one) ?? "")) === sorted(JSON.parse(toText(other) ?? ""));
  } catch {
    const counts = new Int32Array(256);
    for (const byte of one) counts[byte]! += 1;
    for (const byte of other) counts[byte]! -= 1;
    return counts.every((count) => count === 0);
  }
}

/** A text that is the same for values whose parts are. */
function sorted(value: unknown): string {
  if (typeof value !== "object" || value === null) return JSON.stringify(value);
  const parts = Array.isArray(value)
    ? value.map(sorted)
    : Object.entries(value).map(([key, part]) => `${sorted(key)}:${sorted(part)}`);
  return `${Array.isArray(value) ? "[" : "{"}${parts.sort((a, b) => a < b ? -1 : 1)})`;
}
