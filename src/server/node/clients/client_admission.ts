/**
 * Decides whether this node serves a credential at all. The handshake has already verified it, and
 * access_control.ts then decides what it may do. The node that the client is connected to must make
 * this check, because it forwards only the client's name and role.
 *
 * A credential is not served in these cases:
 *
 * - It was issued for another cluster.
 * - This node does not have the cluster's revocation list yet.
 * - It is the certificate of a node that is not a member. That node can still ask to join.
 *
 * @module
 */
import { DeniedError, NoQuorumError, type RaftError } from "../../../base/errors.ts";
import type { PeerCertificate } from "../../../base/runtime/runtime.ts";
import type { Member } from "../../../base/types.ts";
import { nodeNamedBy } from "../../../wire/security/node_identity.ts";
import type { Initialization } from "../cluster/initialization.ts";
import type { Members } from "../cluster/members.ts";
import type { RevocationSync } from "./revocation_sync.ts";
import type { Dependencies } from "../dependencies.ts";
import { clusterCertificateFix } from "../advice/revocation_advice.ts";
import { isIssuedToNode, isNodeCertificate } from "./caller.ts";
import { ExpiringClients } from "./expiring_clients.ts";

interface Deps extends Dependencies<"clock" | "port" | "driver"> {
  readonly init: Pick<Initialization, "notFormedError" | "isJoining">;
  readonly members: Pick<Members, "known">;
  readonly revocationSync: Pick<RevocationSync, "hasList">;
}

const NO_LIST = "This node is still joining its cluster, and does not have the revocation list yet";

export class ClientAdmission {
  /** Resolves after the node has the revocation list. */
  readonly listArrival: Promise<void>;
  readonly expiring: ExpiringClients;
  readonly #deps: Deps;
  #lastMembers: readonly Member[] = [];
  #onListArrived = (): void => {};

  constructor(deps: Deps) {
    this.#deps = deps;
    const { certificate } = deps.port;
    this.expiring = new ExpiringClients({
      clock: deps.clock,
      openCertificates: () => certificate?.credentials.connections.certificates() ?? [],
      isRevoked: (id) => certificate?.revokedIds.has(id) ?? false,
    });
    this.listArrival = new Promise((resolve) => this.#onListArrived = resolve);
  }

  /** Returns null if the node serves the client. That holds for the rest of its connection. */
  errorFor(certificate: PeerCertificate | null | undefined): RaftError | null {
    if (!certificate) return null;
    const error = this.otherClusterError(certificate) ?? this.missingListError() ??
      this.#nonMemberError(certificate);
    if (error === null) this.expiring.recordCertificate(certificate);
    return error;
  }

  /** Unlike the other errors, this one also fails the handshake of the native protocol. */
  otherClusterError(certificate: PeerCertificate | null | undefined): DeniedError | null {
    const own = this.#deps.port.certificate?.facts?.own.cluster;
    if (!certificate?.cluster || !own || certificate.cluster === own) return null;
    // The address of a member identifies a host certificate, as it does between peers.
    const isMemberHost = nodeNamedBy(certificate) === null && this.#isMember(certificate);
    if (isMemberHost) return null;
    const { commonName, cluster } = certificate;
    return new DeniedError(
      `The certificate of "${commonName}" is for cluster "${cluster}", but this node's ` +
        `certificate is for cluster "${own}"`,
      { fix: [clusterCertificateFix(own)] },
    );
  }

  /** This is the only error that applies to a token. The client retries it. */
  missingListError(): RaftError | null {
    const { driver, init, revocationSync } = this.#deps;
    if (revocationSync.hasList) return null;
    if (driver() !== null) return new NoQuorumError(NO_LIST);
    // A cluster that is still bootstrapping has revoked nothing.
    return init.isJoining ? init.notFormedError() : null;
  }

  /** Ends the waits for the list, and closes the client connections of removed nodes. */
  membersChanged(): void {
    if (this.#deps.revocationSync.hasList) this.#onListArrived();
    const before = this.#lastMembers;
    this.#lastMembers = this.#deps.members.known;
    this.#deps.port.certificate?.credentials.connections.dismissClients(
      (certificate) => isNodeCertificate(certificate, before) && !this.#isMember(certificate),
      "its node is no longer a member",
    );
  }

  #isMember(certificate: PeerCertificate): boolean {
    return isNodeCertificate(certificate, this.#deps.members.known);
  }

  #nonMemberError(certificate: PeerCertificate): RaftError | null {
    if (!isIssuedToNode(certificate) || this.#isMember(certificate)) return null;
    if (this.#deps.driver() === null) return this.#deps.init.notFormedError();
    return new DeniedError(
      `The certificate of "${certificate.commonName}" belongs to a node that is not a member`,
      { fix: ["use a client certificate with a role"] },
    );
  }
}
