/**
 * The hard state as storage: term and vote, which a node must never forget.
 *
 * # Contract
 *
 * A node that has voted and forgets it can vote twice in one term, and two leaders may follow. So
 * `save` resolves only when term and vote are durable, both together: a crash leaves the pair of
 * before or the new one, never a mixture, and from the moment when it resolves the new one. The
 * node says nothing in a term, and gives no vote, before that.
 *
 * The caller is one node. It saves a few times in an election and never otherwise; it waits for one
 * `save` before the next, and its terms never fall. A store that cannot save rejects with a
 * StorageError and is not used any more but to be closed: the node ends, and starts again with what
 * the store has then, which may be the pair of before or the new one.
 *
 * `raft/testing/hard_state_contract` has each of these sentences as a test.
 *
 * @module
 */
import type { NodeId, Term } from "../../../base/types.ts";

/** What must survive a crash besides the log (Figure 2 of the paper: persistent state). */
export interface HardState {
  /** The latest term seen: an integer from 0 to 2^53 − 1. */
  readonly currentTerm: Term;
  /** The node that got this node's vote in `currentTerm`, up to 2^53 − 1; 0 where none did. */
  readonly votedFor: NodeId;
}

/** The storage of the hard state. */
export interface HardStateStore {
  /**
   * The state as it was last saved; term 0 and vote 0 where none ever was. It changes when a `save`
   * resolves, and not where one rejects.
   */
  readonly state: HardState;

  /**
   * Makes `state` durable.
   *
   * @throws {StorageError} If it cannot; every later call rejects as well.
   */
  save(state: HardState): Promise<void>;

  /** Waits for a `save` under way, and frees what is held. Called once. */
  close(): Promise<void>;
}
