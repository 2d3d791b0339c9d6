/**
 * Messages about a fork (split brain), and about retiring one of the two clusters.
 *
 * @module
 */
import type { Words } from "../../base/advice.ts";
import { NEW_SERVER_FIX } from "../../base/advice/server_advice.ts";
import type { Address, ClusterId } from "../../base/types.ts";
import type { LastWrite } from "../../wire/messages/node_status.ts";
import type { Identity } from "../../wire/messages/storage_codec.ts";

export interface ForkSide {
  readonly clusterId: ClusterId;
  /** The known addresses of the cluster's members. May be empty. */
  readonly addresses: readonly Address[];
  /** The evidence that the cluster is running: a node responded, or the cluster wrote a backup. */
  readonly seen: "node" | "backup";
  /** The cluster's last write, or its last backup if no node responded. */
  readonly last: (Omit<LastWrite, "isReplayed"> & Partial<LastWrite>) | undefined;
  /** True if this cluster is known to be recovered or restored from the other side. */
  readonly isSuccessor?: boolean;
}

/**
 * Builds the alarm for a cluster that has forked, with the command that retires each side. Each
 * command is on its own line, so that it can be copied.
 */
export function forkAlarmText(
  clusterName: string,
  { own, other }: { readonly own: ForkSide; readonly other: ForkSide },
): string {
  return [
    `Cluster "${clusterName}" has forked. Two independent clusters now have this name. Retire ` +
    "(permanently shut down) one side; the writes that only that side has will be lost.",
    ...own.isSuccessor ? ["    This side was recovered or restored from the other side."] : [],
    ...other.isSuccessor ? ["    The other side was recovered or restored from this side."] : [],
    `    This side, ${describeForkSide(own)}. To retire it:`,
    `      ${retireCommand(own)}`,
    `    The other side, ${describeForkSide(other)}. To retire it:`,
    `      ${retireCommand(other)}`,
    "    If these are separate installations, retire neither: correct the address that links them.",
  ].join("\n");
}

function describeForkSide({ clusterId, seen, last }: ForkSide): string {
  if (seen === "node") return `${clusterId}: ${describeLastActivity("write", last)}`;
  const lastBackupText = describeLastActivity("backup", last);
  return `${clusterId}, seen only at the backup destination: ${lastBackupText}`;
}

/** Describes the time and index of the last write or backup on one side of a fork. */
export function describeLastActivity(what: "write" | "backup", last: ForkSide["last"]): string {
  if (last === undefined) return `no ${what} is known`;
  const time = new Date(last.timeMs).toISOString().replace(/\.\d+Z$/, "Z");
  return `last ${what} ${last.isReplayed === true ? "before" : "at"} ${time}, index ${last.index}`;
}

/** Returns the CLI command that retires (permanently shuts down) one side of a fork. */
export function retireCommand(
  { clusterId, addresses }: Pick<ForkSide, "clusterId" | "addresses">,
): string {
  const endpoints = addresses.join(",") || "HOST:PORT";
  // A shell would expand the brackets of an IPv6 address.
  const quoted = endpoints.includes("[") ? `'${endpoints}'` : endpoints;
  return `raft recover retire ${clusterId} -e ${quoted} --confirm ${clusterId}`;
}

/** Returns the error message of a retired node, which stops and refuses to start again. */
export function retiredText({ nodeId, clusterName, clusterId }: Identity): string {
  return `Node ${nodeId} belongs to cluster "${clusterName}" (${clusterId}), which an operator ` +
    "has retired";
}

/** Returns the advice for a retired node whose data directory is at `path`. */
export function retiredFix(path: string): Words[] {
  const join = "to join the remaining cluster, start it";
  return [
    `"${path}" is unchanged, and may hold writes that the remaining cluster does not have`,
    {
      program: `${join} with an empty directory, a new nodeId and a formation of kind "join"`,
      command: `${join} with --find as before, which moves its old files into a subdirectory; ` +
        "or with an empty directory, a new --id and --join",
    },
    NEW_SERVER_FIX,
  ];
}

/** Returns the error message of a witness that stops because all its servers moved to `otherId`. */
export function abandonedWitnessText({ nodeId, clusterId }: Identity, otherId: ClusterId): string {
  return `Node ${nodeId} is the witness of cluster ${clusterId}, whose servers all belong to ` +
    `cluster ${otherId} now`;
}
