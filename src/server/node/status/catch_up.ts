/**
 * Tracks whether a node has caught up with its cluster's data. `/readyz` depends on this, because
 * an orchestrator stops an old node as soon as the new node is ready.
 *
 * A joining node is stored as a member (`born`) only after its log reaches the entry that added the
 * node. A node that restarts in the middle of copying the log therefore does not count as having
 * the data.
 *
 * A node that has the log is not ready until its state machine has applied that log.
 *
 * A node that has data must become ready without a leader. Otherwise nodes that are started one
 * after another would never reach a quorum.
 *
 * @module
 */
import { isVoter } from "../../../core/consensus/quorum.ts";
import type { Initialization } from "../cluster/initialization.ts";
import type { Running, ThisNode } from "../this_node.ts";
import type { NodeService } from "../node_service.ts";

/** The state counts as current if it lags the leader by at most this many election timeouts. */
const LAG_ELECTION_TIMEOUTS = 3;

/** A restarted node waits this many election timeouts for a leader to report its lag. */
const LEADER_WAIT_ELECTION_TIMEOUTS = 3;

export class CatchUp implements NodeService {
  readonly #node: ThisNode;
  readonly #init: Pick<Initialization, "isJoining">;
  #startedAtMs = 0;
  /** Never reset, so that a later partition or election does not make the node unready. */
  #hasCaughtUp = false;
  /** Never reset, so that a later apply backlog does not make the node unready. */
  #hasApplied = false;

  constructor(node: ThisNode, init: Pick<Initialization, "isJoining">) {
    this.#node = node;
    this.#init = init;
  }

  onCoreCreated(): void {
    this.#startedAtMs = this.#node.clock.nowMs();
  }

  /**
   * True while the node is still receiving or applying its cluster's log. False on a witness, and
   * before the first bootstrap.
   */
  get lacksData(): boolean {
    return this.#lacksLog() || this.#isReplaying();
  }

  #isReplaying(): boolean {
    const { clock, running, timing } = this.#node;
    if (this.#hasApplied || running === null) return false;
    const { applyLag, leaderContact } = running.driver;
    if (applyLag?.isBehind !== true) {
      this.#hasApplied = Number.isFinite(leaderContact.ageMs);
      return false;
    }
    if (running.driver.appliedIndex < running.consensus.commitIndex) return true;
    // Without a leader, the node cannot learn how much of its log is committed.
    const leaderlessMs = Math.min(leaderContact.ageMs, clock.nowMs() - this.#startedAtMs);
    return leaderlessMs < LEADER_WAIT_ELECTION_TIMEOUTS * timing.electionTimeoutMs;
  }

  #lacksLog(): boolean {
    const { identity, running } = this.#node;
    if (identity.isWitness === true || this.#hasCaughtUp) return false;
    if (running === null) return this.#init.isJoining;
    if (!running.consensus.membership.hasJoined) return true;
    this.#hasCaughtUp = this.#isCurrent(running);
    return !this.#hasCaughtUp && !this.#isReadyWithoutLeader(running);
  }

  #isCurrent({ consensus, driver: { leaderContact } }: Running): boolean {
    // The leader promotes a learner to voter only after it has caught up.
    if (isVoter(consensus.configuration, consensus.nodeId)) return true;
    const { ageMs, stateAgeMs } = leaderContact;
    // Use the lag at the time of the last contact, because the leader may have failed since then.
    const lagMsMax = LAG_ELECTION_TIMEOUTS * this.#node.timing.electionTimeoutMs;
    return Number.isFinite(stateAgeMs) && stateAgeMs - ageMs <= lagMsMax;
  }

  #isReadyWithoutLeader({ driver: { leaderContact } }: Running): boolean {
    const { clock, timing } = this.#node;
    const waitMs = LEADER_WAIT_ELECTION_TIMEOUTS * timing.electionTimeoutMs;
    return !Number.isFinite(leaderContact.ageMs) && clock.nowMs() - this.#startedAtMs >= waitMs;
  }
}
