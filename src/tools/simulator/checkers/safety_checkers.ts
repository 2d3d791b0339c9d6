/**
 * Combines the safety checkers that observe node state behind one interface.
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

/** Forwards each observation to the Raft safety checkers that need it. */
export class SafetyCheckers implements Observations {
  /** Checks that each term has at most one leader. */
  readonly electionSafety: ElectionSafety = new ElectionSafety();
  /** Checks that logs that share an entry are identical up to that entry. */
  readonly logMatching: LogMatching = new LogMatching();
  /** Checks that a committed entry is in the log of every later leader. */
  readonly leaderCompleteness: LeaderCompleteness = new LeaderCompleteness();
  /** Checks that all nodes apply the same entry at each index. */
  readonly stateMachineSafety: StateMachineSafety = new StateMachineSafety();
  /** Checks that no acknowledged write is lost. */
  readonly acknowledgedDurability: AcknowledgedDurability = new AcknowledgedDurability();
  /**
   * Checks that every election and every commit has a quorum.
   *
   * @ignore
   */
  readonly quorumRule: QuorumRule = new QuorumRule();
  /**
   * Checks that nodes vote only for candidates with an up-to-date log.
   *
   * @ignore
   */
  readonly voteRule: VoteRule = new VoteRule();
  /**
   * Checks that followers acknowledge only entries that match the leader's log.
   *
   * @ignore
   */
  readonly acknowledgementRule: AcknowledgementRule = new AcknowledgementRule();
  /**
   * Checks that no node votes during a lease that it promised to respect.
   *
   * @ignore
   */
  readonly promiseRule: PromiseRule = new PromiseRule();
  /**
   * Checks that a stale read is no older than its reported age.
   *
   * @ignore
   */
  readonly staleAge: StaleAge = new StaleAge();
  /**
   * Checks the log time of a witness's base.
   *
   * @ignore
   */
  readonly logTimeRule: LogTimeRule = new LogTimeRule();
  /**
   * Checks that a command is never applied if its retry was reported as not applied.
   *
   * @ignore
   */
  readonly retryRule: RetryRule = new RetryRule();

  /** Call this when a node wins an election. */
  onLeader(observation: LeaderObservation): void {
    this.electionSafety.onLeader(observation);
    this.leaderCompleteness.onLeader(observation);
  }

  /** Call this when a node appends an entry to its log. */
  onAppended(observation: AppendObservation): void {
    this.logMatching.onAppended(observation);
  }

  /** Call this when a node learns that an entry is committed. */
  onCommitted(observation: CommitObservation): void {
    this.leaderCompleteness.onCommitted(observation);
  }

  /** Call this when a node applies an entry. */
  onApplied(observation: ApplyObservation): void {
    this.stateMachineSafety.onApplied(observation);
    this.acknowledgedDurability.onApplied(observation);
    this.retryRule.onApplied(observation);
  }

  /** Call this when a node starts or installs a snapshot. */
  onRestored(observation: RestoreObservation): void {
    this.stateMachineSafety.onRestored(observation);
    this.acknowledgedDurability.onRestored(observation);
  }

  /** Call this when a command is acknowledged to a client. */
  onAcknowledged(observation: AcknowledgeObservation): void {
    this.acknowledgedDurability.onAcknowledged(observation);
  }

  /** Call this when a linearizable read completes. */
  onRead(observation: ReadObservation): void {
    checkRead(observation);
  }

  /**
   * Checks that the logs match and that every node has applied all acknowledged commands. Call this
   * at the end of a run, after the faults have ended and the cluster has settled.
   */
  checkAtRest(logs: ReadonlyMap<NodeId, ObservedLog>): void {
    this.logMatching.checkLogs(logs);
    this.acknowledgedDurability.checkCaughtUp([...logs.keys()]);
  }
}
