/**
 * The cluster and the node that a client of etcd's has reached, as it may ask for them beside keys.
 *
 * @module
 */
import { assert } from "../../../../base/assert.ts";
import { InvalidRequestError, RefusedError } from "../../../../base/errors.ts";
import type { NodeReadings } from "../../../../core/observability/node_readings.ts";
import type { NodeId } from "../../../../base/types.ts";
import type { ClientJudge } from "../../../node/clients/access_control.ts";
import type { AdministeredNode } from "../../../node/gateway.ts";
import type { ThisNode } from "../../../node/this_node.ts";
import { etcdError } from "../etcd_error.ts";

/** It is for one client. */
export class NodeAdministration {
  readonly #node: ThisNode;
  readonly #asked: AdministeredNode;
  readonly #judge: ClientJudge | null;

  /** Asks this node; null judges nobody. */
  constructor(node: ThisNode, asked: AdministeredNode, judge: ClientJudge | null) {
    this.#node = node;
    this.#asked = asked;
    this.#judge = judge;
  }

  /** What the node says of itself and of the cluster. */
  readings(): NodeReadings {
    return this.#asked.readings();
  }

  /** Whose disks are full: a leader knows that of all, who follows of itself. */
  get withoutRoom(): readonly NodeId[] {
    return this.#node.running?.consensus.status().withoutRoom ?? [];
  }

  /** How nodes are dialed, as the beginning of a URL. */
  get scheme(): string {
    return this.#node.port.certificate === null ? "http://" : "https://";
  }

  /** Where a member serves this API; null for nowhere, or where this node has not heard of it. */
  etcdUrlOf(member: NodeId): string | null {
    if (member === this.#node.options.nodeId) return this.#node.etcdUrl;
    return this.#node.transport.peerReply(member)?.etcdUrl ?? null;
  }

  /**
   * Has another node lead.
   *
   * @throws {EtcdError} If this node does not lead, or the other one cannot.
   * @throws {DeniedError} If the client may not ask for it.
   */
  async transferLeadership(target: NodeId): Promise<void> {
    const denied = this.#judge?.operatorError("leadership") ?? null;
    if (denied !== null) throw denied;
    const { leader, options: { nodeId } } = this.#node;
    if (leader?.id !== nodeId) throw etcdError("notLeader");
    await this.#asked.transferLeadership(target).catch((error) => {
      const isNobody = error instanceof RefusedError || error instanceof InvalidRequestError;
      throw isNobody ? etcdError("badTransferee") : error;
    });
  }
}

/** That of a client of a node. */
export function administrationOf(
  { administration }: { readonly administration?: NodeAdministration | undefined },
): NodeAdministration {
  assert(administration !== undefined, "a client that has connected has reached a node");
  return administration;
}
