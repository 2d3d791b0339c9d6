/**
 * The initialization of a node, which ends when the node can run Raft. A node that is not a member
 * yet either bootstraps a cluster with the other initial members, or joins a running cluster.
 *
 * @module
 */
import { hasMember, type LogContents, logContents } from "../../../core/driver/log_contents.ts";
import { nodeStart } from "../../../core/driver/observer.ts";
import { NoQuorumError } from "../../../base/errors.ts";
import type { PeerAddress } from "../../../core/transport/transport.ts";
import type { InstanceId, NodeId } from "../../../base/types.ts";
import { Formation } from "./formation.ts";
import { Joiner, type JoinFormation } from "./join.ts";
import type { Members } from "./members.ts";
import { configuredPeers } from "./configured_peers.ts";
import { startupAction } from "./startup_action.ts";
import type { Dependencies } from "../dependencies.ts";

type Deps =
  & Dependencies<"runtime" | "clock" | "logger" | "options" | "timing" | "directory" | "storage">
  & Dependencies<
    "discovery" | "port" | "transport" | "timers" | "signal" | "driver" | "ownAddress" | "fail"
  >
  & {
    readonly members: Members;
    /** Called when the node can start its Raft core, immediately if it is already a member. */
    readonly done: () => void;
  };

export class Initialization {
  readonly #deps: Deps;
  #formation: Formation | null = null;
  #joiner: Joiner | null = null;
  /** Null until the bootstrap begins to write the log. */
  #bootstrapWrite: Promise<void> | null = null;

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  begin(): void {
    const { formation } = this.#deps.options;
    const { born, members, nodeId } = this.#deps.directory.identity;
    const { action } = startupAction(this.#deps.directory.identity, { formation });
    if (action === "bootstrap") this.#bootstrap();
    else if (action === "join" && formation.kind === "join") this.#join(formation);
    else if (born) this.#deps.done();
    else {
      // This directory replaces a member's earlier one, so it resumes by rejoining.
      const named = configuredPeers(this.#deps.options).filter(({ id }) => id !== nodeId)
        .map(({ address }) => address);
      const known = members.filter(({ id }) => id !== nodeId).map(({ address }) => address);
      this.#join({ kind: "join", endpoints: [...new Set([...named, ...known])], learner: false });
    }
  }

  /** Waits for the writes of a bootstrap. Call it at shutdown, before closing the storage. */
  async awaitWrites(): Promise<void> {
    await Promise.allSettled([this.#formation?.pendingSaves, this.#bootstrapWrite]);
  }

  /**
   * True if this process bootstraps the cluster, so no earlier process has made a promise to a
   * leader.
   */
  get isInitialMember(): boolean {
    return this.#formation !== null;
  }

  /** True if this process has sent a join request. */
  get isJoining(): boolean {
    return this.#joiner !== null;
  }

  get members(): readonly PeerAddress[] {
    const { options: { formation, nodeId } } = this.#deps;
    const address = this.#deps.ownAddress();
    return formation.kind === "peers" ? formation.peers : [{ id: nodeId, address }];
  }

  /** The summary of the log from which the Raft core starts. */
  initialLog(): LogContents {
    if (this.#formation !== null) return this.#formation.initialLog();
    const { storage: { log, snapshots }, directory: { identity }, options } = this.#deps;
    return logContents(log, {
      snapshot: snapshots.latest?.meta ?? null,
      isJoining: !identity.born,
      isOnDisk: options.openLog === undefined,
    });
  }

  /** Records that a peer accepted this node's handshake during bootstrap. */
  markAcceptedBy(peer: NodeId, instanceId: InstanceId): void {
    this.#formation?.markAcceptedBy(peer, instanceId);
  }

  notFormedError(): NoQuorumError {
    if (this.#joiner !== null) {
      return new NoQuorumError(`This node has not joined its cluster yet: ${this.#joiner.reason}`);
    }
    const missing = this.#formation?.missing ?? [];
    const whom = missing.length === 0 ? "" : `: waiting for node ${missing.join(", ")}`;
    return new NoQuorumError(`The cluster has not formed yet${whom}`);
  }

  #bootstrap(): void {
    const { options, storage, logger, transport, fail } = this.#deps;
    const formation = new Formation(this.#deps, this.members);
    this.#formation = formation;
    this.#deps.members.forming(formation);
    transport.setPeers(this.members);
    if (formation.missing.length > 0) {
      logger.info("Waiting for all initial members to connect before bootstrapping", {
        event: "bootstrap_waiting",
        missing: formation.missing,
      });
    }
    formation.complete.then(async () => {
      if (this.#deps.signal.aborted) return;
      await (this.#bootstrapWrite = formation.bootstrap());
      await options.observer?.opened(nodeStart(storage));
      if (this.#deps.signal.aborted) return;
      logger.info("The cluster has formed", {
        event: "bootstrapped",
        clusterId: this.#deps.directory.identity.clusterId,
      });
      this.#deps.done();
    }).catch((error) => fail(error));
  }

  #join(formation: JoinFormation): void {
    // The log lists this node if it crashed before storing the `born` flag. Start without a join
    // request, because the other members may need this node for a quorum.
    if (hasMember(this.initialLog(), this.#deps.directory.identity)) this.#deps.done();
    else this.#requestJoin(formation);
  }

  /** Also called on a running node that no leader has contacted since it joined. */
  #requestJoin(formation: JoinFormation): void {
    const { members } = this.#deps;
    const joiner = new Joiner(this.#deps, formation);
    this.#joiner = joiner;
    members.joining();
    joiner.joined.then(async (outcome) => {
      // After the log has received a configuration that includes this node, the log is
      // authoritative.
      if (this.#deps.signal.aborted || !members.isJoinPending) return;
      if (outcome === null) {
        return members.onRemoved("reported by the leader in response to the join request");
      }
      const { clusterId, configurationIndex } = outcome;
      await members.saveJoin(outcome);
      if (this.#deps.signal.aborted) return;
      this.#deps.logger.info("Join request accepted", {
        event: "join_accepted",
        clusterId,
        configurationIndex,
      });
      const driver = this.#deps.driver();
      if (driver === null) this.#deps.done();
      else if (members.isJoinPending) driver.consensus.setJoinIndex(configurationIndex);
      this.#retryJoinIfNoLeader(formation);
    }).catch((error) => this.#deps.fail(error));
  }

  /**
   * Repeats the join request if no leader contacts this node. The leader may have removed the node
   * without ever reaching it, and the node knows no peers that could report that.
   */
  #retryJoinIfNoLeader(formation: JoinFormation): void {
    const { timers, timing } = this.#deps;
    const timeoutMs = 3 * timing.electionTimeoutMs;
    timers.setTimer(() => {
      if (!this.#deps.members.isJoinPending) return;
      const hasLeader = (this.#deps.driver()?.leaderContact.ageMs ?? 0) < timeoutMs;
      if (hasLeader) this.#retryJoinIfNoLeader(formation);
      else this.#requestJoin(formation);
    }, timeoutMs);
  }
}
