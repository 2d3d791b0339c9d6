/**
 * Builds the advice for a node that cannot join a cluster with its current id or data directory.
 * The advice is to start again with an unused id and an unused path. The node collects the facts
 * itself, so the advice does not depend on the release that the cluster runs.
 *
 * @module
 */
import {
  type ConflictingMember,
  describeConflict,
  type EmptyStartSettings,
  idInUseFix,
  idInUseMessage,
  suggestNodeId,
} from "../../../base/advice/join_advice.ts";
import {
  lostDirectoryFix,
  noQuorumToReplaceFix,
  withRoleFlags,
  WRONG_CLUSTER_FIX,
} from "../advice/membership_advice.ts";
import { majority } from "../../../core/consensus/quorum.ts";
import { DeniedError } from "../../../base/errors.ts";
import { FREE_PATH_TRIES_MAX } from "../../../base/limits.ts";
import { FileError } from "../../../base/runtime/runtime.ts";
import type { Address } from "../../../base/types.ts";
import type { StatusMember } from "../../../wire/messages/node_status.ts";
import { anyCluster, tryHandshake, tryStatus } from "./probe_node.ts";
import type { Dependencies } from "../dependencies.ts";

type Deps = Dependencies<"runtime" | "options" | "directory" | "port" | "ownAddress">;

/**
 * Describes the member with which a node conflicts. The member counts as down if this node itself
 * now responds at the member's address.
 */
export async function conflictingMemberOf(
  deps: Deps,
  { id, address, reachable }: StatusMember,
): Promise<ConflictingMember> {
  if (!reachable || address !== deps.ownAddress()) return { id, address, isUp: reachable };
  const reply = await tryHandshake(deps.runtime, anyCluster(deps.directory.identity, { address }));
  return { id, address, isUp: reply?.instanceId !== deps.directory.identity.instanceId };
}

/** Returns the settings to suggest for starting node `id` here with an empty data directory. */
export async function emptyStartSettings(
  deps: Deps,
  { id, clusterName }: Pick<EmptyStartSettings, "id" | "clusterName">,
): Promise<EmptyStartSettings> {
  const { port, options: { nodeId, commandLine } } = deps;
  const address = deps.ownAddress();
  return {
    id,
    clusterName,
    address,
    listen: port.address,
    data: await freePath(deps, id),
    flags: commandLine?.flags ?? [],
    needsCertificate: port.certificate?.isFromSecret === false && id !== nodeId,
  };
}

interface StartRefusal {
  readonly what: string;
  readonly reason: string;
  /** The address of the node that rejected this node. */
  readonly member: Address;
  /** True if the peer's cluster is not the one that this node's peer list would bootstrap. */
  readonly isOtherCluster?: boolean;
}

/** Returns the error for a node whose id may be registered with another data directory. */
export async function idInUseError(
  deps: Deps,
  { what, reason, member, isOtherCluster = false }: StartRefusal,
): Promise<DeniedError> {
  const { directory, options: { nodeId }, runtime } = deps;
  const status = await tryStatus(runtime, anyCluster(directory.identity, { address: member }));
  const known = status?.members.find(({ id }) => id === nodeId);
  if (status === null || known === undefined || status.configurationIndex === 0) {
    const fix = isOtherCluster
      ? [WRONG_CLUSTER_FIX]
      : withRoleFlags(deps.directory.identity, lostDirectoryFix(nodeId, member));
    return new DeniedError(`${what}: ${reason}`, { fix });
  }
  const id = suggestNodeId(status.members.map(({ id }) => id));
  const start = await emptyStartSettings(deps, { id, clusterName: status.clusterName });
  const holder = await conflictingMemberOf(deps, known);
  const voters = status.members.filter(({ voter }) => voter);
  const others = voters.filter(({ id, reachable }) => reachable && id !== nodeId);
  const fix = holder.isUp || others.length >= majority(voters.length)
    ? withRoleFlags(deps.directory.identity, idInUseFix(holder, { member, start }))
    : noQuorumToReplaceFix(nodeId, member);
  if (!isOtherCluster) return new DeniedError(`${what}: ${idInUseMessage(holder)}`, { fix });
  const message = `${what}: ${describeConflict(holder)}, in that peer's cluster. ${reason}`;
  return new DeniedError(message, { fix: [WRONG_CLUSTER_FIX, ...fix] });
}

/** Returns an unused path next to the data directory, with `id` in its name. */
async function freePath({ runtime, options }: Deps, id: EmptyStartSettings["id"]): Promise<string> {
  const own = options.dataPath.replace(/[/\\]+$/, "");
  const stem = new RegExp(`^(.*\\D|)${options.nodeId}$`).exec(own)?.[1] ?? `${own}-`;
  for (let tries = 1; tries <= FREE_PATH_TRIES_MAX; tries += 1) {
    const path = `${stem}${id}${tries === 1 ? "" : `-${tries}`}`;
    const isFree = await runtime.files.readDirectory(path).then(
      () => false,
      (error) => error instanceof FileError && error.code === "ENOENT",
    );
    if (isFree) return path;
  }
  return "NEW_DIR";
}
