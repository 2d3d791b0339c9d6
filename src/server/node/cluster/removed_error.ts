/**
 * The errors that stop a removed node and prevent it from starting again on the same data
 * directory.
 *
 * @module
 */
import { removedFix, withRoleFlags, wrongBootstrapFix } from "../advice/membership_advice.ts";
import { DeniedError, type RaftErrorOptions } from "../../../base/errors.ts";
import type { Removal } from "../../../base/types.ts";
import type { DataDirectory } from "../../../core/storage/directory/data_directory.ts";
import type { EarlierCluster, Identity } from "../../../wire/messages/storage_codec.ts";
import { retiredFix, retiredText } from "../../../client/administration/fork_advice.ts";

/** Thrown if the node is no longer a member of its cluster. */
export class RemovedError extends DeniedError {}

/** Thrown if the data directory records that its node was removed. */
export class RemovalRecordedError extends RemovedError {
  /** The error message without the advice on joining again. */
  readonly removal: string;
  /** Undefined if the node has not received the cause of its removal. */
  readonly removalCause: Removal | undefined;

  /** Creates the error. */
  constructor(removal: string, options: RaftErrorOptions, removalCause?: Removal) {
    super(`${removal}: it may join again, with an empty data directory`, options);
    this.removal = removal;
    this.removalCause = removalCause;
  }
}

/** Returns the error for a node whose identity file is marked as removed. */
export function removedError(
  { identity, path }: Pick<DataDirectory, "identity" | "path">,
  removal: Removal | undefined = identity.isRemovedByOperator ? "operator" : undefined,
): DeniedError {
  const { nodeId, clusterName, members, earlierCluster: earlier } = identity;
  // A retired node must exit. After a RemovedError, a node with discovery would join again.
  if (identity.isRetired === true) {
    return new DeniedError(retiredText(identity), { fix: retiredFix(path) });
  }
  if (earlier !== null) return wrongBootstrapError(identity, { earlier, path });
  const name = clusterName === "" ? "its cluster" : `cluster "${clusterName}"`;
  const other = members.find(({ id }) => id !== nodeId)?.address ?? "HOST:PORT";
  const own = members.find(({ id }) => id === nodeId)?.address || "HOST:PORT";
  return new RemovalRecordedError(
    `Node ${nodeId} was removed from ${name}`,
    { fix: withRoleFlags(identity, [removedFix(nodeId, other, own)]) },
    removal,
  );
}

function wrongBootstrapError(
  { nodeId, clusterId }: Identity,
  { earlier, path }: { readonly earlier: EarlierCluster; readonly path: string },
): DeniedError {
  const { member } = earlier;
  return new DeniedError(
    `Node ${nodeId} was started on an empty data directory ("${path}") and created cluster ` +
      `${clusterId}, but ${member} reports that the node is already a member of cluster ` +
      `${earlier.clusterId}: its original data directory may not be mounted`,
    { fix: wrongBootstrapFix(nodeId, { member, path, clusterId }) },
  );
}
