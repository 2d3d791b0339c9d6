/**
 * Checkers for the consistency of linearizable reads and stale reads.
 *
 * @module
 */
import type { Index, NodeId } from "../../../base/types.ts";
import { PropertyViolation } from "./raft_properties.ts";

/** Reports that a linearizable read completed. */
export interface ReadObservation {
  /** The highest index that any leader had committed when the read started. */
  readonly committedIndex: Index;
  /** The last applied index of the state that the read returned. */
  readonly index: Index;
  /** The node that served the read. */
  readonly servedBy: NodeId;
  /** The name of the read, for violation messages. */
  readonly label: string;
}

/**
 * Throws unless a linearizable read includes every entry that any leader had committed when the
 * read started (Raft dissertation §6.4). Unlike the linearizability check, this detects even a
 * missing no-op entry.
 */
export function checkRead({ committedIndex, index, servedBy, label }: ReadObservation): void {
  if (index >= committedIndex) return;
  throw new PropertyViolation(
    "Read recency",
    `"${label}" was served by node ${servedBy} as of index ${index}, but index ` +
      `${committedIndex} was already committed when the read began`,
  );
}

export interface StaleReadObservation {
  /** The time at which the client sent the read. The node measured the age later. */
  readonly askedAtMs: number;
  /** The age that the node reported. Its clock advances by at least `rate` ms per simulated ms. */
  readonly ageMs: number;
  readonly rate: number;
  /** The last applied index of the state that the read returned. */
  readonly index: Index;
  readonly servedBy: NodeId;
}

/** The tolerance for clock rounding errors. */
const ROUNDING_MS = 0.001;

/**
 * Checks that a stale read with a reported age of N ms includes every entry that any leader
 * committed more than N ms earlier.
 */
export class StaleAge {
  readonly #commits: { readonly atMs: number; readonly index: Index }[] = [];
  checkedCount = 0;

  /** Records the time at which a leader first committed `index`. */
  onCommitted(index: Index, nowMs: number): void {
    const last = this.#commits.at(-1);
    if (last !== undefined && last.index >= index) return;
    this.#commits.push({ atMs: nowMs, index });
  }

  /** Throws if the read returned a state older than its reported age. */
  onStaleRead({ askedAtMs, ageMs, rate, index, servedBy }: StaleReadObservation): void {
    this.checkedCount += 1;
    const completeAtMs = askedAtMs - ageMs / rate - ROUNDING_MS;
    const missing = this.#commits.findLast(({ atMs }) => atMs < completeAtMs);
    if (missing === undefined || index >= missing.index) return;
    throw new PropertyViolation(
      "Age of stale reads",
      `node ${servedBy} served index ${index} at ${askedAtMs} ms or later and reported an age of ` +
        `${ageMs} ms, but entry ${missing.index} was committed at ${missing.atMs} ms`,
    );
  }
}

export interface SeenRevision {
  readonly key: string;
  /** 0 if the key was absent. Such responses are not checked. */
  readonly revision: number;
  readonly value: string | null;
}

/**
 * Checks that all responses, including stale reads, show the same value for the same revision of a
 * key.
 */
export class RevisionAgreement {
  readonly #valuesByRevision = new Map<string, string | null>();

  onSeen({ key, revision, value }: SeenRevision): void {
    if (revision === 0) return;
    const name = `${key}@${revision}`;
    const known = this.#valuesByRevision.get(name);
    if (known === undefined) this.#valuesByRevision.set(name, value);
    else if (known !== value) {
      throw new PropertyViolation(
        "Revision agreement",
        `revision ${revision} of "${key}" was ${known}, but another client read ${value}`,
      );
    }
  }
}
