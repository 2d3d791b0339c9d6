/**
 * The rules for what reads may show.
 *
 * @module
 */
import type { Index, NodeId } from "../../../base/types.ts";
import { PropertyViolation } from "./raft_properties.ts";

/** A read was answered. */
export interface ReadObservation {
  /** What was committed when it was asked for. */
  readonly committedIndex: Index;
  /** What was applied when it was answered. */
  readonly index: Index;
  /** The node that answered. */
  readonly servedBy: NodeId;
  /** Names the read in messages. */
  readonly label: string;
}

/**
 * Throws where a read came too late to see what it had to.
 *
 * A linearizable read sees everything that was committed when it was asked for, by whichever leader
 * (dissertation §6.4). That is more than linearizability shows: it holds for every key at once, and
 * also where nobody has written anything since but the no-op of a new leader.
 */
export function checkRead({ committedIndex, index, servedBy, label }: ReadObservation): void {
  if (index >= committedIndex) return;
  throw new PropertyViolation(
    "Read recency",
    `"${label}" was answered by node ${servedBy} as of index ${index}, but index ` +
      `${committedIndex} was already committed when the read began`,
  );
}

/** A stale read was answered. */
export interface StaleReadObservation {
  /** When it was asked for, which is before the age was taken. */
  readonly askedAtMs: number;
  /** The age that was told, by a clock that counts no less than `rate` in a millisecond. */
  readonly ageMs: number;
  readonly rate: number;
  /** What was applied when it was answered. */
  readonly index: Index;
  readonly servedBy: NodeId;
}

/** What clocks lose to rounding, in milliseconds. */
const ROUNDING_MS = 0.001;

/**
 * Remembers when what was committed, and checks ages by it.
 *
 * A stale read tells how old the state is that it shows. By then at the latest everything was in it
 * that any leader called committed before: for every key at once, and whether or not somebody was
 * told of it.
 */
export class StaleAge {
  readonly #commits: { readonly atMs: number; readonly index: Index }[] = [];
  /** How many ages were checked. */
  checkedCount = 0;

  /** A leader calls everything up to `index` committed, which is more than any did before. */
  onCommitted(index: Index, nowMs: number): void {
    const last = this.#commits.at(-1);
    if (last !== undefined && last.index >= index) return;
    this.#commits.push({ atMs: nowMs, index });
  }

  /** A stale read was answered. */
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

/** A key as some answer showed it. */
export interface SeenRevision {
  readonly key: string;
  /** 0 where the key was absent, which says nothing. */
  readonly revision: number;
  readonly value: string | null;
}

/**
 * Remembers the value of every revision that was shown.
 *
 * Every revision of a key has one value, whoever is shown it and when: what a stale read may be
 * checked by, which is of any time.
 */
export class RevisionAgreement {
  readonly #seen = new Map<string, string | null>();

  /** An answer showed a key. */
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
