/**
 * The birth of a node, by which it comes to take part: it is known to its cluster already, forms
 * one with the others of a list, or joins one that runs.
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

/** The way of one node into its cluster. */
export class Birth {
  readonly #node: ThisNode;
  readonly #members: Members;
  readonly #done: () => void;
  #formation: Formation | null = null;
  #joiner: Joiner | null = null;
  #patience: TimerHandle | null = null;
  #isClosed = false;

  /** Creates a way that is taken with {@linkcode Birth.begin}; `done` lets the node take part. */
  constructor(node: ThisNode, members: Members, done: () => void) {
    this.#node = node;
    this.#members = members;
    this.#done = done;
  }

  /** Takes part: at once, if the node is known to its cluster, or when that has come to be. */
  begin(): void {
    const { formation } = this.#node.options;
    const { born, members, nodeId } = this.#node.identity;
    const { action } = startupAction(this.#node.identity, { formation });
    if (action === "bootstrap") this.#form();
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

  /** Does nothing more. */
  close(): void {
    this.#isClosed = true;
    this.#joiner?.close();
    if (this.#patience !== null) this.#node.clock.clearTimer(this.#patience);
  }

  /** Whether the cluster was formed in this life of the node: nothing was promised before. */
  get hasFormed(): boolean {
    return this.#formation !== null;
  }

  /** Whether it asks a cluster to be taken in, which may give it a vote later. */
  get isJoining(): boolean {
    return this.#joiner !== null;
  }

  /** What a node that does not take part yet waits for, for people. */
  get notes(): Note[] {
    return [{ code: "not_formed", message: this.notFormed().message }];
  }

  /** The nodes that form the cluster together: this one alone, unless there is a list. */
  get members(): readonly PeerAddress[] {
    const { options: { formation, nodeId }, address } = this.#node;
    return formation.kind === "peers" ? formation.peers : [{ id: nodeId, address }];
  }

  /** What a core starts from. */
  contents(): LogContents {
    if (this.#formation !== null) return this.#formation.contents();
    const { storage: { log, snapshots }, identity, options } = this.#node;
    return logContents(log, {
      snapshot: snapshots.latest?.meta ?? null,
      isJoining: !identity.born,
      isOnDisk: options.openLog === undefined,
    });
  }

  /** A peer accepted the hello of this node, while it does not take part yet. */
  accepted(peer: NodeId, instanceId: InstanceId): void {
    this.#formation?.accepted(peer, instanceId);
  }

  /** Why a node that does not take part yet cannot serve. */
  notFormed(): NoQuorumError {
    if (this.#joiner !== null) {
      return new NoQuorumError(`This node has not joined its cluster yet: ${this.#joiner.reason}`);
    }
    const missing = this.#formation?.missing ?? [];
    const whom = missing.length === 0 ? "" : `: waiting for node ${missing.join(", ")}`;
    return new NoQuorumError(`The cluster has not formed yet${whom}`);
  }

  #form(): void {
    const { options, storage, logger, transport, owner } = this.#node;
    const formation = new Formation(this.#node, this.members);
    this.#formation = formation;
    this.#members.forming(formation);
    transport.setPeers(this.members);
    if (formation.missing.length > 0) {
      logger.info("Waiting for all initial members to connect before bootstrapping", {
        missing: formation.missing,
      });
    }
    formation.complete.then(async () => {
      await formation.giveBirth();
      await options.observer?.opened(nodeStart(storage));
      if (this.#isClosed) return;
      logger.info("The cluster has formed", { clusterId: this.#node.identity.clusterId });
      this.#done();
    }).catch((error) => owner.fail(error));
  }

  #join(formation: JoinFormation): void {
    // A crash came before the birth was stored: by now others may be unable to answer without it.
    if (knowsMember(this.contents(), this.#node.identity)) this.#done();
    else this.#ask(formation);
  }

  /** Asks to be taken in; also where the node takes part already and hears nobody. */
  #ask(formation: JoinFormation): void {
    const members = this.#members;
    const joiner = new Joiner(this.#node, formation);
    this.#joiner = joiner;
    members.joining();
    joiner.joined.then(async (outcome) => {
      // A configuration with this node has come meanwhile: its log knows better from now on.
      if (this.#isClosed || !members.isUnborn) return;
      if (outcome === null) {
        return members.leave("reported by the leader in response to the join request");
      }
      const { clusterId, configurationIndex } = outcome;
      await members.joined(outcome);
      if (this.#isClosed) return;
      this.#node.logger.info("Join request accepted", { clusterId, configurationIndex });
      const { running } = this.#node;
      if (running === null) this.#done();
      else if (members.isUnborn) running.consensus.setJoinIndex(configurationIndex);
      this.#watch(formation);
    }).catch((error) => this.#node.owner.fail(error));
  }

  /**
   * Asks again where nobody has led this node for a while: whoever removes a node that was never
   * reached cannot tell it, and it knows nobody to dial.
   */
  #watch(formation: JoinFormation): void {
    const { clock, timing } = this.#node;
    const patienceMs = 3 * timing.electionTimeoutMs;
    this.#patience = clock.setTimer(() => {
      if (!this.#members.isUnborn) return;
      const isLed = (this.#node.running?.driver.contact.ageMs ?? 0) < patienceMs;
      if (isLed) this.#watch(formation);
      else this.#ask(formation);
    }, patienceMs);
  }
}
