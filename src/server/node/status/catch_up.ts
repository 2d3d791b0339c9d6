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
 * after another would never reach a quorum. The exception is a node whose TLS settings do not match
 * those of its peers. If it became ready, a rollout of these settings would lose the quorum.
 *
 * @module
 */
import { isVoter } from "../../../core/consensus/quorum.ts";
import type { Initialization } from "../cluster/initialization.ts";
import type { Dependencies } from "../dependencies.ts";
import type { DriverLoop } from "../../../core/driver/driver_loop.ts";

/** The state counts as current if it lags the leader by at most this many election timeouts. */
const LAG_ELECTION_TIMEOUTS = 3;

/** A restarted node waits this many election timeouts for a leader to report its lag. */
const LEADER_WAIT_ELECTION_TIMEOUTS = 3;

interface Deps extends Dependencies<"clock" | "timing" | "options" | "directory" | "driver"> {
  readonly init: Pick<Initialization, "isJoining">;
  readonly peers: { readonly hasTlsMismatch: boolean };
}

export class CatchUp {
  readonly #deps: Deps;
  #startedAtMs = 0;
  /** Never reset, so that a later partition or election does not make the node unready. */
  #hasCaughtUp = false;
  /** Never reset, so that a later apply backlog does not make the node unready. */
  #hasFinishedReplay = false;
  #hasReachedLeader = false;

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  start(): void {
    this.#startedAtMs = this.#deps.clock.nowMs();
  }

  /**
   * True while the node is still receiving or applying its cluster's log, or while TLS may keep it
   * from receiving the log. False before the first bootstrap.
   */
  get lacksData(): boolean {
    return this.#isLogBehind() || this.#isReplaying() || this.#mayBeLockedOut();
  }

  #mayBeLockedOut(): boolean {
    const { options, peers } = this.#deps;
    const driver = this.#deps.driver();
    if (options.tls === undefined || driver === null) return false;
    this.#hasReachedLeader ||= Number.isFinite(driver.leaderContact.ageMs);
    if (this.#hasReachedLeader) return false;
    // A mismatch is known only after the first handshakes, so the node first waits for a leader.
    return peers.hasTlsMismatch || !this.#isReadyWithoutLeader(driver);
  }

  #isReplaying(): boolean {
    const { clock, timing } = this.#deps;
    const driver = this.#deps.driver();
    if (this.#hasFinishedReplay || driver === null) return false;
    const { applyLag, leaderContact } = driver;
    if (applyLag?.isBehind !== true) {
      this.#hasFinishedReplay = Number.isFinite(leaderContact.ageMs);
      return false;
    }
    if (driver.appliedIndex < driver.consensus.commitIndex) return true;
    // Without a leader, the node cannot learn how much of its log is committed.
    const leaderlessMs = Math.min(leaderContact.ageMs, clock.nowMs() - this.#startedAtMs);
    return leaderlessMs < LEADER_WAIT_ELECTION_TIMEOUTS * timing.electionTimeoutMs;
  }

  #isLogBehind(): boolean {
    const { identity } = this.#deps.directory;
    const driver = this.#deps.driver();
    if (identity.isWitness === true || this.#hasCaughtUp) return false;
    if (driver === null) return this.#deps.init.isJoining;
    if (!driver.consensus.membership.hasJoined) return true;
    this.#hasCaughtUp = this.#isCaughtUpWithLeader(driver);
    return !this.#hasCaughtUp && !this.#isReadyWithoutLeader(driver);
  }

  #isCaughtUpWithLeader({ consensus, leaderContact }: DriverLoop): boolean {
    // The leader promotes a learner to voter only after it has caught up.
    if (isVoter(consensus.configuration, consensus.nodeId)) return true;
    const { ageMs, stateAgeMs } = leaderContact;
    // Use the lag at the time of the last contact, because the leader may have failed since then.
    const lagMsMax = LAG_ELECTION_TIMEOUTS * this.#deps.timing.electionTimeoutMs;
    return Number.isFinite(stateAgeMs) && stateAgeMs - ageMs <= lagMsMax;
  }

  #isReadyWithoutLeader({ leaderContact }: DriverLoop): boolean {
    const { clock, timing } = this.#deps;
    const waitMs = LEADER_WAIT_ELECTION_TIMEOUTS * timing.electionTimeoutMs;
    return !Number.isFinite(leaderContact.ageMs) && clock.nowMs() - this.#startedAtMs >= waitMs;
  }
}
