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
 * Throws if a linearizable read returned a state that is too old. The state must include every
 * entry that any leader had committed when the read started (Raft dissertation §6.4).
 *
 * This is stricter than the linearizability check. It covers all keys at once, and it detects an
 * old state even if the only missing entry is the no-op of a new leader.
 */
export function checkRead({ committedIndex, index, servedBy, label }: ReadObservation): void {
  if (index >= committedIndex) return;
  throw new PropertyViolation(
    "Read recency",
    `"${label}" was answered by node ${servedBy} as of index ${index}, but index ` +
      `${committedIndex} was already committed when the read began`,
  );
}

/** Reports that a stale read completed. */
export interface StaleReadObservation {
  /** The time at which the client sent the read. The node measured the age after this time. */
  readonly askedAtMs: number;
  /**
   * The age of the state, as reported by the node. The node's clock advances by at least `rate`
   * milliseconds per simulated millisecond.
   */
  readonly ageMs: number;
  readonly rate: number;
  /** The last applied index of the state that the read returned. */
  readonly index: Index;
  readonly servedBy: NodeId;
}

/** The tolerance for clock rounding errors, in milliseconds. */
const ROUNDING_MS = 0.001;

/**
 * Checks the age that a stale read reports. If the age is N ms, the returned state must include
 * every entry that any leader committed more than N ms earlier. This applies to all keys, and also
 * to entries that were never acknowledged to a client.
 */
export class StaleAge {
  readonly #commits: { readonly atMs: number; readonly index: Index }[] = [];
  /** The number of stale reads checked. */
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

/** The revision and value of a key, as shown in a response. */
export interface SeenRevision {
  readonly key: string;
  /** 0 if the key was absent. Such responses are not checked. */
  readonly revision: number;
  readonly value: string | null;
}

/**
 * Checks that all responses show the same value for the same revision of a key. This check also
 * applies to stale reads, which may return a state from any time.
 */
export class RevisionAgreement {
  readonly #seen = new Map<string, string | null>();

  /**
   * Records a key from a response. Throws if an earlier response showed a different value for the
   * same revision.
   */
  onSeen({ key, revision, value }: SeenRevision): void {
    if (revision === 0) return;
    const name = `${key}@${revision}`;
    const known = this.#seen.get(name);
    if (known === undefined) this.#seen.set(name, value);
    else if (known !== value) {
      throw new PropertyViolation(
        "Revision agreement",
        `revision ${revision} of "${key}" was ${known}, but another client read ${value}`,
      );
    }
  }
}
