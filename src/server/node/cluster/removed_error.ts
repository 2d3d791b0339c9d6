/**
 * The error of a node that was removed from its cluster: it stops, and is not started again.
 *
 * @module
 */
import { keepingKind, mistakenFounderFix, removedFix } from "../membership_advice.ts";
import { DeniedError, type RaftErrorOptions } from "../../../base/errors.ts";
import type { DataDirectory } from "../../../core/storage/directory/data_directory.ts";
import type { EarlierCluster, Identity } from "../../../core/wire/messages/storage_codec.ts";
import { retiredFix, retiredText } from "../../../client/administration/fork_advice.ts";

/** The node is a member of its cluster no more. */
export class RemovedError extends DeniedError {}

/** The data directory records that its node was removed. */
export class RemovalRecordedError extends RemovedError {
  /** The message without its advice. */
  readonly removal: string;

  /** Creates the error. */
  constructor(removal: string, options: RaftErrorOptions) {
    super(`${removal}: it may join again, with an empty data directory`, options);
    this.removal = removal;
  }
}

/** The error with which a node stops that was removed, or is started afterwards. */
export function removedError(
  { identity, path }: Pick<DataDirectory, "identity" | "path">,
): DeniedError {
  const { nodeId, clusterName, members, earlierCluster: earlier } = identity;
  // Not a RemovedError: with discovery the process must exit too, and not join again at once.
  if (identity.isRetired === true) {
    return new DeniedError(retiredText(identity), { fix: retiredFix(path) });
  }
  if (earlier !== null) return mistakenFounderError(identity, { earlier, path });
  const name = clusterName === "" ? "its cluster" : `cluster "${clusterName}"`;
  const other = members.find(({ id }) => id !== nodeId)?.address ?? "HOST:PORT";
  const own = members.find(({ id }) => id === nodeId)?.address || "HOST:PORT";
  return new RemovalRecordedError(
    `Node ${nodeId} was removed from ${name}`,
    { fix: keepingKind(identity, [removedFix(nodeId, other, own)]) },
  );
}

/** The error of a node that founded a cluster by mistake, then and whenever it is started again. */
function mistakenFounderError(
  { nodeId, clusterId }: Identity,
  { earlier, path }: { readonly earlier: EarlierCluster; readonly path: string },
): DeniedError {
  const { member } = earlier;
  return new DeniedError(
    `Node ${nodeId} was started on an empty data directory ("${path}") and created cluster ` +
      `${clusterId}, but ${member} reports that the node is already a member of cluster ` +
      `${earlier.clusterId}: its original data directory may not be mounted`,
    { fix: mistakenFounderFix(nodeId, { member, path, clusterId }) },
  );
}
