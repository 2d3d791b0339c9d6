/**
 * Tracks the peers that this node cannot connect to because of certificate errors. If that applies
 * to all peers, and the node has reached no peer since it started, the node has the wrong
 * certificate. It then stops with an error instead of running in isolation.
 *
 * @module
 */
import { certificateFix, SAME_SECRET_FIX } from "../../../base/advice/security_advice.ts";
import { DeniedError, type RaftError } from "../../../base/errors.ts";
import { type CodedReason, isValidityCode } from "../../../base/reason_codes.ts";
import type { NodeId } from "../../../base/types.ts";

interface OtherMembers {
  readonly ids: readonly NodeId[];
  readonly isForming: boolean;
}

export class UntrustedPeers {
  readonly #nodeId: NodeId;
  /** The certificate error of the last connection attempt to each peer. */
  readonly #errors = new Map<NodeId, Error & CodedReason>();
  #hasReachedAnyPeer = false;

  constructor(nodeId: NodeId) {
    this.#nodeId = nodeId;
  }

  get reasons(): Iterable<readonly [NodeId, string]> {
    return [...this.#errors].map(([peer, { message }]) => [peer, message]);
  }

  /** Records that this node and a peer have accepted each other's certificates. */
  markTrusted(peer: NodeId): void {
    this.#hasReachedAnyPeer = true;
    this.#errors.delete(peer);
  }

  /**
   * Records a failed connection attempt. Returns the error with which the node must stop, or null.
   */
  onDialFailed(peer: NodeId, error: Error, { ids, isForming }: OtherMembers): DeniedError | null {
    if ((error as Partial<RaftError>).code !== "ETLSCERTIFICATE") {
      this.#errors.delete(peer);
      return null;
    }
    this.#errors.set(peer, error);
    if (this.#hasReachedAnyPeer || ids.length === 0) return null;
    const isFinal = ids.every((id) => {
      const last = this.#errors.get(id);
      // A date error is temporary, because the clock can be corrected or the certificate renewed.
      if (last === undefined || isValidityCode(last.reasonCode)) return false;
      return isForming || last.reasonCode === "untrusted_authority" ||
        last.reasonCode === "wrong_secret";
    });
    if (!isFinal) return null;
    const hasWrongSecret = this.#errors.get(peer)?.reasonCode === "wrong_secret";
    return new DeniedError(
      `This node and its peers do not trust each other's certificates: ${error.message}`,
      { fix: [hasWrongSecret ? SAME_SECRET_FIX : certificateFix(this.#nodeId)] },
    );
  }
}
