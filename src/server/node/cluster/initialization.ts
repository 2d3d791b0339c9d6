/**
 * The initialization of a node, which ends when the node can run Raft. A node that is not a member
 * yet either bootstraps a cluster with the other initial members, or joins a running cluster.
 *
 * @module
 */
import { knowsMember, type LogContents, logContents } from "../../../core/driver/log_contents.ts";
import { nodeStart } from "../../../core/driver/observer.ts";
import { NoQuorumError } from "../../../base/errors.ts";
import type { TimerHandle } from "../../../base/runtime/runtime.ts";
import type { PeerAddress } from "../../../core/transport/transport.ts";
import type { InstanceId, NodeId } from "../../../base/types.ts";
import type { Note } from "../../../core/wire/messages/note_codes.ts";
import type { ThisNode } from "../this_node.ts";
import { Formation } from "./formation.ts";
import { Joiner, type JoinFormation } from "./join.ts";
import type { Members } from "./members.ts";
import { namedNodes } from "./named_nodes.ts";
import { startupAction } from "./startup_action.ts";

export class Initialization {
  readonly #node: ThisNode;
  readonly #members: Members;
  readonly #done: () => void;
  #formation: Formation | null = null;
  #joiner: Joiner | null = null;
  #timer: TimerHandle | null = null;
  #isClosed = false;
  /** Null until the bootstrap begins to write the log. */
  #writing: Promise<void> | null = null;

  /**
   * `done` is called when the node can start its Raft core, immediately if it is already a member.
   */
  constructor(node: ThisNode, members: Members, done: () => void) {
    this.#node = node;
    this.#members = members;
    this.#done = done;
  }

  begin(): void {
    const { formation } = this.#node.options;
    const { born, members, nodeId } = this.#node.identity;
    const { action } = startupAction(this.#node.identity, { formation });
    if (action === "bootstrap") this.#bootstrap();
    else if (action === "join" && formation.kind === "join") this.#join(formation);
    else if (born) this.#done();
    else {
      // This directory replaces a member's earlier one, so it resumes by rejoining.
      const named = namedNodes(this.#node.options).filter(({ id }) => id !== nodeId)
        .map(({ address }) => address);
      const known = members.filter(({ id }) => id !== nodeId).map(({ address }) => address);
      this.#join({ kind: "join", endpoints: [...new Set([...named, ...known])], learner: false });
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#joiner?.close();
    if (this.#timer !== null) this.#node.clock.clearTimer(this.#timer);
  }

  /** Waits for the writes of a bootstrap. Call it after `close`, and before closing the storage. */
  async settled(): Promise<void> {
    await Promise.allSettled([this.#formation?.saved, this.#writing]);
  }

  /**
   * True if this process bootstraps the cluster, so no earlier process has made a promise to a
   * leader.
   */
  get hasFormed(): boolean {
    return this.#formation !== null;
  }

  /** True if this process has sent a join request. */
  get isJoining(): boolean {
    return this.#joiner !== null;
  }

  get notes(): Note[] {
    return [{ code: "not_formed", message: this.notFormed().message }];
  }

  get members(): readonly PeerAddress[] {
    const { options: { formation, nodeId }, address } = this.#node;
    return formation.kind === "peers" ? formation.peers : [{ id: nodeId, address }];
  }

  /** The summary of the log from which the Raft core starts. */
  contents(): LogContents {
    if (this.#formation !== null) return this.#formation.contents();
    const { storage: { log, snapshots }, identity, options } = this.#node;
    return logContents(log, {
      snapshot: snapshots.latest?.meta ?? null,
      isJoining: !identity.born,
      isOnDisk: options.openLog === undefined,
    });
  }

  /** Records that a peer accepted this node's handshake during bootstrap. */
  accepted(peer: NodeId, instanceId: InstanceId): void {
    this.#formation?.accepted(peer, instanceId);
  }

  notFormed(): NoQuorumError {
    if (this.#joiner !== null) {
      return new NoQuorumError(`This node has not joined its cluster yet: ${this.#joiner.reason}`);
    }
    const missing = this.#formation?.missing ?? [];
    const whom = missing.length === 0 ? "" : `: waiting for node ${missing.join(", ")}`;
    return new NoQuorumError(`The cluster has not formed yet${whom}`);
  }

  #bootstrap(): void {
    const { options, storage, logger, transport, owner } = this.#node;
    const formation = new Formation(this.#node, this.members);
    this.#formation = formation;
    this.#members.forming(formation);
    transport.setPeers(this.members);
    if (formation.missing.length > 0) {
      logger.info("Waiting for all initial members to connect before bootstrapping", {
        event: "bootstrap_waiting",
        missing: formation.missing,
      });
    }
    formation.complete.then(async () => {
      if (this.#isClosed) return;
      await (this.#writing = formation.bootstrap());
      await options.observer?.opened(nodeStart(storage));
      if (this.#isClosed) return;
      logger.info("The cluster has formed", {
        event: "bootstrapped",
        clusterId: this.#node.identity.clusterId,
      });
      this.#done();
    }).catch((error) => owner.fail(error));
  }

  #join(formation: JoinFormation): void {
    // The log lists this node if it crashed before storing the `born` flag. Start without a join
    // request, because the other members may need this node for a quorum.
    if (knowsMember(this.contents(), this.#node.identity)) this.#done();
    else this.#requestJoin(formation);
  }

  /** Also called on a running node that no leader has contacted since it joined. */
  #requestJoin(formation: JoinFormation): void {
    const members = this.#members;
    const joiner = new Joiner(this.#node, formation);
    this.#joiner = joiner;
    members.joining();
    joiner.joined.then(async (outcome) => {
      // After the log has received a configuration that includes this node, the log is
      // authoritative.
      if (this.#isClosed || !members.isJoinPending) return;
      if (outcome === null) {
        return members.leave("reported by the leader in response to the join request");
      }
      const { clusterId, configurationIndex } = outcome;
      await members.joined(outcome);
      if (this.#isClosed) return;
      this.#node.logger.info("Join request accepted", {
        event: "join_accepted",
        clusterId,
        configurationIndex,
      });
      const { running } = this.#node;
      if (running === null) this.#done();
      else if (members.isJoinPending) running.consensus.setJoinIndex(configurationIndex);
      this.#watch(formation);
    }).catch((error) => this.#node.owner.fail(error));
  }

  /**
   * Repeats the join request if no leader contacts this node. The leader may have removed the node
   * without ever reaching it, and the node knows no peers that could report that.
   */
  #watch(formation: JoinFormation): void {
    const { clock, timing } = this.#node;
    const timeoutMs = 3 * timing.electionTimeoutMs;
    this.#timer = clock.setTimer(() => {
      if (!this.#members.isJoinPending) return;
      const hasLeader = (this.#node.running?.driver.leaderContact.ageMs ?? 0) < timeoutMs;
      if (hasLeader) this.#watch(formation);
      else this.#requestJoin(formation);
    }, timeoutMs);
  }
}
