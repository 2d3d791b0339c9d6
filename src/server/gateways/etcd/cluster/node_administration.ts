/**
 * The status and maintenance operations that an etcd client can request from the local node.
 *
 * @module
 */
import { assert } from "../../../../base/assert.ts";
import { InvalidRequestError, RefusedError } from "../../../../base/errors.ts";
import type { NodeReadings } from "../../../../core/driver/node_readings.ts";
import type { NodeId } from "../../../../base/types.ts";
import type { ClientAuthorizer } from "../../../node/clients/access_control.ts";
import type { AuditLog } from "../../../node/clients/audit_log.ts";
import type { ServingNode } from "../../../node/gateway.ts";
import { etcdError } from "../etcd_error.ts";

type Host = Pick<ServingNode, "driver" | "etcdUrlOf" | "port" | "requests">;

interface ClientAccess {
  /** Null if the client may do everything. */
  readonly authorizer: ClientAuthorizer | null;
  readonly audit: AuditLog;
}

/** Each client connection has its own instance, which checks that client's permissions. */
export class NodeAdministration {
  readonly #node: Host;
  readonly #access: ClientAccess;

  constructor(node: Host, access: ClientAccess) {
    this.#node = node;
    this.#access = access;
  }

  readings(): NodeReadings {
    return this.#node.requests.readings();
  }

  /** A leader knows this for all members, and a follower only for itself. */
  get fullDiskIds(): readonly NodeId[] {
    return this.#node.driver()?.consensus.status().withoutRoom ?? [];
  }

  get scheme(): string {
    return this.#node.port.certificate === null ? "http://" : "https://";
  }

  /** Returns null if the member does not serve the etcd API, or has not reported its URL yet. */
  etcdUrlOf(member: NodeId): string | null {
    return this.#node.etcdUrlOf(member);
  }

  /**
   * @throws {EtcdError} If this node is not the leader, or the target cannot become the leader.
   * @throws {DeniedError} If the client does not have permission.
   */
  async transferLeadership(target: NodeId): Promise<void> {
    const { authorizer, audit } = this.#access;
    const denied = authorizer?.accessError("transferLeadership") ?? null;
    if (denied !== null) throw denied;
    const { driver, requests: { nodeId } } = this.#node;
    if (driver()?.leaderContact.leader?.id !== nodeId) throw etcdError("notLeader");
    const transfer = this.#node.requests.transferLeadership(target);
    await audit.record("transfer_leadership", transfer, { target }).catch((error) => {
      const isBadTarget = error instanceof RefusedError || error instanceof InvalidRequestError;
      throw isBadTarget ? etcdError("badTransferee") : error;
    });
  }
}

/** Returns the client's `administration`, and asserts that it has one. */
export function requireAdministration(
  { administration }: { readonly administration?: NodeAdministration | undefined },
): NodeAdministration {
  assert(administration !== undefined, "the client is not connected to a node");
  return administration;
}
