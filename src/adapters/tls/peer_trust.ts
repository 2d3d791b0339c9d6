/**
 * Decides whether the peer of an open connection is still trusted after the list of CAs has
 * changed. Validity dates are ignored, so that expiry never closes a connection between nodes.
 *
 * @module
 */
import type { X509Certificate } from "node:crypto";
import type { PeerCertificate } from "../../base/runtime/runtime.ts";
import { chainValidity } from "./chain_validity.ts";
import { keyIdOf } from "./peer_certificate.ts";

/** What a handshake established about a peer. */
export interface PeerVerification {
  /** The DER certificates that the peer presented, leaf first. */
  readonly chain: readonly Uint8Array[];
  /** The CAs that were trusted at that time. */
  readonly authorities: readonly X509Certificate[];
  /** The CAs above the leaf, or null if only the runtime's TLS stack can verify the chain. */
  readonly signers: readonly X509Certificate[] | null;
}

const verifications = new WeakMap<PeerCertificate, PeerVerification>();
const identities = new WeakMap<X509Certificate, string>();

/** Remembers how a peer was verified, so that `createTrustCheck` can check it against other CAs. */
export function recordVerification(peer: PeerCertificate, verification: PeerVerification): void {
  verifications.set(peer, verification);
}

/** Returns a function that is false for a peer whose chain reaches none of `authorities`. */
export function createTrustCheck(
  authorities: readonly X509Certificate[],
): (peer: PeerCertificate) => boolean {
  const listed = new Set(authorities.map(caIdentity));
  const isListed = (one: X509Certificate): boolean => listed.has(caIdentity(one));
  /** One client can have thousands of connections, and signature checks block the event loop. */
  const results = new Map<string, boolean>();
  return (peer) => {
    const verification = verifications.get(peer);
    if (verification === undefined) return true;
    const { chain, signers } = verification;
    // The peer's CA is unknown, so it has to reconnect if any CA was removed.
    if (signers === null) return verification.authorities.every(isListed);
    if (signers.some(isListed)) return true;
    // Another path may exist, for example if an intermediate CA was replaced by its root.
    const key = [peer.ids, ...signers.map(caIdentity)].join();
    if (!results.has(key)) {
      results.set(key, chainValidity(chain, { authorities, nowMs: Date.now() }) !== null);
    }
    return results.get(key)!;
  };
}

/** The renewal of a CA keeps its identity. */
function caIdentity(authority: X509Certificate): string {
  if (!identities.has(authority)) {
    identities.set(authority, `${keyIdOf(authority.raw)} ${authority.subject}`);
  }
  return identities.get(authority)!;
}
