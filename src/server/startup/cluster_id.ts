/**
 * Derives a cluster id from the list of initial members, so that every node computes the same id.
 *
 * @module
 */
import type { Address, ClusterId, Member, NodeId } from "../../base/types.ts";

/** The parameters of the 128-bit FNV-1a hash. */
const FNV_OFFSET = 0x6c62272e07bb014262b821756295c58dn;
const FNV_PRIME = 0x0000000001000000000000000000013bn;
const MASK = (1n << 128n) - 1n;

/**
 * Hashes a cluster's name and initial members into its id. The order of `members` does not matter.
 */
export function deriveClusterId(
  clusterName: string,
  members: readonly { readonly id: NodeId; readonly address: Address }[],
): ClusterId {
  const sorted = [...members].sort((a, b) => a.id - b.id);
  const text = [clusterName, ...sorted.map(({ id, address }) => `${id}=${address}`)].join("\n");
  let hash = FNV_OFFSET;
  for (let i = 0; i < text.length; i += 1) {
    hash = ((hash ^ BigInt(text.charCodeAt(i))) * FNV_PRIME) & MASK;
  }
  return hash.toString(16).padStart(32, "0");
}

/**
 * Derives the id of a cluster whose initial members discovered each other. The hash includes their
 * instance ids, so new data directories at the same addresses produce a different id.
 */
export function discoveredClusterId(clusterName: string, members: readonly Member[]): ClusterId {
  const named = members.map(({ id, address, instanceId }) => ({
    id,
    address: `${address}/${instanceId}`,
  }));
  return deriveClusterId(clusterName, named);
}
