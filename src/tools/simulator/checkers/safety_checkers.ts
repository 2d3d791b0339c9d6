/**
 * The safety checkers that look at states, behind one interface.
 *
 * @module
 */
import type { NodeId } from "../../../base/types.ts";
import {
  AcknowledgedDurability,
  type AcknowledgeObservation,
  type AppendObservation,
  type ApplyObservation,
  type CommitObservation,
  ElectionSafety,
  LeaderCompleteness,
  type LeaderObservation,
  LogMatching,
  type Observations,
  type ObservedLog,
  type RestoreObservation,
  StateMachineSafety,
} from "./raft_properties.ts";
import { LogTimeRule } from "./log_time_rule.ts";
import { AcknowledgementRule, PromiseRule, QuorumRule, VoteRule } from "./raft_rules.ts";
import { checkRead, type ReadObservation, StaleAge } from "./read_rules.ts";
import { RetryRule } from "./retry_rule.ts";

/** Passes each observation to every checker that it concerns. */
export class SafetyCheckers implements Observations {
  /** At most one leader a term. */
  readonly electionSafety: ElectionSafety = new ElectionSafety();
  /** Logs that agree at an entry agree up to it. */
  readonly logMatching: LogMatching = new LogMatching();
  /** Later leaders have what was committed. */
  readonly leaderCompleteness: LeaderCompleteness = new LeaderCompleteness();
  /** Nobody applies anything else at an index. */
  readonly stateMachineSafety: StateMachineSafety = new StateMachineSafety();
  /** What was acknowledged stays. */
  readonly acknowledgedDurability: AcknowledgedDurability = new AcknowledgedDurability();
  /**
   * Leaders are elected, and entries committed, by quorums.
   *
   * @ignore
   */
  readonly quorumRule: QuorumRule = new QuorumRule();
  /**
   * Votes go to logs that are up to date.
   *
   * @ignore
   */
  readonly voteRule: VoteRule = new VoteRule();
  /**
   * What is acknowledged is the leader's.
   *
   * @ignore
   */
  readonly acknowledgementRule: AcknowledgementRule = new AcknowledgementRule();
  /**
   * Nobody is elected against a promise.
   *
   * @ignore
   */
  readonly promiseRule: PromiseRule = new PromiseRule();
  /**
   * A stale read is no older than it says.
   *
   * @ignore
   */
  readonly staleAge: StaleAge = new StaleAge();
  /**
   * The base of a witness is no earlier than its entry.
   *
   * @ignore
   */
  readonly logTimeRule: LogTimeRule = new LogTimeRule();
  /**
   * A command whose retry was reported as not applied is never applied.
   *
   * @ignore
   */
  readonly retryRule: RetryRule = new RetryRule();

  /** A node won an election. */
  onLeader(observation: LeaderObservation): void {
    this.electionSafety.onLeader(observation);
    this.leaderCompleteness.onLeader(observation);
  }

  /** A node wrote an entry to its log. */
  onAppended(observation: AppendObservation): void {
    this.logMatching.onAppended(observation);
  }

  /** A node learned that an entry is committed. */
  onCommitted(observation: CommitObservation): void {
    this.leaderCompleteness.onCommitted(observation);
  }

  /** A node applied an entry. */
  onApplied(observation: ApplyObservation): void {
    this.stateMachineSafety.onApplied(observation);
    this.acknowledgedDurability.onApplied(observation);
    this.retryRule.onApplied(observation);
  }

  /** A state machine was set to a state of before. */
  onRestored(observation: RestoreObservation): void {
    this.stateMachineSafety.onRestored(observation);
    this.acknowledgedDurability.onRestored(observation);
  }

  /** A client was told that its command took effect. */
  onAcknowledged(observation: AcknowledgeObservation): void {
    this.acknowledgedDurability.onAcknowledged(observation);
  }

  /** A linearizable read was answered. */
  onRead(observation: ReadObservation): void {
    checkRead(observation);
  }

  /** At the end, faults over and the cluster at rest: the logs agree and nothing is missing. */
  checkAtRest(logs: ReadonlyMap<NodeId, ObservedLog>): void {
    this.logMatching.checkLogs(logs);
    this.acknowledgedDurability.checkCaughtUp([...logs.keys()]);
  }
}
