/**
 * The storage interface for the hard state: the term and vote, which a node must never lose.
 *
 * # Contract
 *
 * A node that loses its vote can vote twice in one term, which can produce two leaders. `save`
 * therefore resolves only after the term and vote are durable. It writes both atomically: a crash
 * leaves either the old pair or the new pair, and always the new pair after `save` has resolved.
 * Until then, the node sends no message in the new term and grants no vote.
 *
 * The only caller is one node. It saves a few times per election and at no other time. It waits for
 * each `save` before it starts the next, and its term never decreases.
 *
 * A store that cannot save rejects with a StorageError. The node then only closes the store, and
 * stops. After a restart, the node uses the stored pair, which may be the old or the new one.
 *
 * `raft/testing/hard_state_contract` tests each of these rules.
 *
 * @module
 */
import type { NodeId, Term } from "../../../base/types.ts";

/**
 * The state besides the log that must survive a crash ("persistent state" in Figure 2 of the Raft
 * paper).
 */
export interface HardState {
  /** The latest term seen: an integer from 0 to 2^53 − 1. */
  readonly currentTerm: Term;
  /** The node that received this node's vote in `currentTerm`, or 0. At most 2^53 − 1. */
  readonly votedFor: NodeId;
}

/** Durable storage for the term and vote. */
export interface HardStateStore {
  /** The last saved state, initially term 0 and vote 0. It changes only when `save` resolves. */
  readonly state: HardState;

  /**
   * Saves `state` atomically and durably.
   *
   * @throws {StorageError} If the state cannot be saved. All later calls reject too.
   */
  save(state: HardState): Promise<void>;

  /** Waits for a `save` in progress, then releases all resources. Called once. */
  close(): Promise<void>;
}
