/**
 * The peers with which there is no connection because of certificates. Where that is every other
 * one, and this node has reached nobody since its start, it has been given the wrong certificate:
 * it says so and ends, rather than run on alone.
 *
 * @module
 */
import { certificateFix } from "../../../base/security_advice.ts";
import { DeniedError, type RaftError } from "../../../base/errors.ts";
import { type CodedReason, isAboutDates } from "../../../base/reason_codes.ts";
import type { NodeId } from "../../../base/types.ts";

/** Who is to be reached, and whether they are to form a cluster. */
interface Others {
  readonly ids: readonly NodeId[];
  readonly isForming: boolean;
}

export class UntrustedPeers {
  readonly #nodeId: NodeId;
  /** What the last attempt met. */
  readonly #errors = new Map<NodeId, Error & CodedReason>();
  #hasReachedSome = false;

  /** Nobody was dialed yet. */
  constructor(nodeId: NodeId) {
    this.#nodeId = nodeId;
  }

  /** Why, for each of them. */
  get reasons(): Iterable<readonly [NodeId, string]> {
    return [...this.#errors].map(([peer, { message }]) => [peer, message]);
  }

  /** A peer has taken this node's certificate, and shown one that it trusts. */
  reached(peer: NodeId): void {
    this.#hasReachedSome = true;
    this.#errors.delete(peer);
  }

  /** An attempt failed. Returns what ends the node, or null where waiting may mend it. */
  failed(peer: NodeId, error: Error, { ids, isForming }: Others): DeniedError | null {
    if ((error as Partial<RaftError>).code !== "ETLSCERTIFICATE") {
      this.#errors.delete(peer);
      return null;
    }
    this.#errors.set(peer, error);
    if (this.#hasReachedSome || ids.length === 0) return null;
    const isFinal = ids.every((id) => {
      const last = this.#errors.get(id);
      // A clock will be set, and what has expired will be renewed.
      if (last === undefined || isAboutDates(last.reasonCode)) return false;
      return isForming || last.reasonCode === "untrusted_authority";
    });
    if (!isFinal) return null;
    return new DeniedError(
      `This node and its peers do not trust each other's certificates: ${error.message}`,
      {
        fix: [certificateFix(this.#nodeId)],
      },
    );
  }
}
