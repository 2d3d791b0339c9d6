/**
 * The message and advice for each reason why a node waits or refuses to start. The text names the
 * flags of `raft start`, and `withOptionNames` adapts it for the library.
 *
 * @module
 */
import { formatDuration } from "../../base/text/units.ts";
import { counted } from "../../base/text/counted.ts";
import { shellQuote } from "../../base/text/shell_quote.ts";
import type { SeenCluster, StartupReason } from "./startup_decision.ts";

const ADVERTISE_FIX = "set --advertise to the address at which other nodes reach this machine";

export interface StartupAdvice {
  readonly message: string;
  readonly fix: readonly string[];
}

export interface AdviceContext {
  readonly clusterName: string;
  /** The argument of `--find`. */
  readonly discovery: string;
  /** The argument of `--backup`. */
  readonly destination: string;
  readonly restoreAfterMs: number;
  /** The argument of `--restore-from`. */
  readonly restoreFrom?: string | undefined;
}

export const SKIP_WAIT_FLAG = "--restore-after 0s";

const OPTION_OF_FLAG: Readonly<Record<string, string>> = {
  [SKIP_WAIT_FLAG]: "backup.restoreAfterMs: 0",
  "--restore latest": 'backup.restore: "latest"',
  "--restore-from": "backup.restoreFrom",
  "--restore": "backup.restore",
  "--new": "backup.allowNew: true",
  "--backup": "backup.destination",
  "--find": "discovery.find",
  "--expect": "discovery.expect",
  "--voters": "discovery.voters",
  "--cluster": "clusterName",
  "--state-machine": "stateMachine",
  "--advertise": "advertise",
  "--peers": "formation.peers",
  "--bootstrap": 'formation "bootstrap" and',
  "--join": 'formation "join"',
  "flags": "options",
};

/** Replaces each flag with the equivalent option of `Raft.start`. */
export function withOptionNames({ message, fix }: StartupAdvice): StartupAdvice {
  const flags = new RegExp(`(?<= )(?:${Object.keys(OPTION_OF_FLAG).join("|")})(?![\\w/-])`, "g");
  const adapt = (text: string): string => text.replace(flags, (flag) => OPTION_OF_FLAG[flag]!);
  return { message: adapt(message), fix: fix.map(adapt) };
}

/**
 * Returns the advice for a node that finds several running clusters. Exported because a node
 * started through the library also reports this reason.
 */
export function adviseOnTwoClusters(clusters: readonly SeenCluster[]): StartupAdvice {
  const seen = clusters.map(({ clusterId, address }) => `${clusterId} at ${address}`);
  return advice(
    `${clusters.length} clusters respond (${seen.join(", ")})`,
    "correct the addresses, or stop one of the clusters",
  );
}

export function adviseOnStartup(reason: StartupReason, context: AdviceContext): StartupAdvice {
  const { clusterName, discovery, destination, restoreAfterMs, restoreFrom } = context;
  const list = `raft backup ls ${shellQuote(destination)}`;
  const backupName = restoreFrom ?? clusterName;
  const unlessDrill = (fix: string): string[] => restoreFrom === undefined ? [fix] : [];
  const drill = "to test a restore next to a running cluster, start a drill: set --cluster to a " +
    `new name, and --restore-from to "${clusterName}"`;
  switch (reason.code) {
    case "no_formation":
      return advice(reason.code);
    case "machine_kind_differs":
      return advice(
        `${reason.address} runs another kind of state machine than this node`,
        "start all servers with the same store or --state-machine",
      );
    case "no_member":
      return advice("no member of the cluster responds");
    case "two_clusters":
      return adviseOnTwoClusters(reason.clusters);
    case "foreign_cluster":
      return advice(
        `cluster ${reason.clusterId} at ${reason.address} is also named "${clusterName}", but ` +
          "none of its nodes is at this node's configured addresses",
        "to join it, add its address to --find",
        "if it is an unrelated cluster, give this node's cluster another name with --cluster",
      );
    case "not_a_member":
      return advice(
        `the backups at ${destination} belong to cluster ${reason.clusterId}, which is running at ` +
          `${reason.address} and has not listed this node's address as a member`,
        drill,
        "to start an unrelated cluster, give it its own name and its own backup destination",
      );
    case "not_a_drill":
      return advice(
        `this node has --restore-from and starts a drill, but cluster ${reason.clusterId} at ${reason.address} is ` +
          `also named "${clusterName}", and is not a drill`,
        "give the drill its own addresses, and its own name with --cluster",
      );
    case "cluster_alive":
      return advice(
        `cluster ${reason.clusterId} is running at ${reason.address}, according to the ` +
          `backup destination ${destination}`,
        "to join it, omit --new",
        "to start a separate cluster, use another --cluster or --backup",
      );
    case "cluster_lost":
      return advice(
        `no member of cluster ${reason.clusterId} that has data is reachable, but ` +
          `${reason.address} reports that the cluster existed`,
        "start its nodes with their original data directories",
        "if all disks are lost, empty the data directories of the waiting nodes, and start them " +
          "with --restore latest or --new",
      );
    case "may_be_alive":
      return advice(
        `the cluster may still be running on nodes that this node cannot reach: ` +
          `${reason.addresses.join(", ")}; this node stops waiting for them after ` +
          `${formatDuration(restoreAfterMs)} without a response or a new backup`,
        `if those nodes are permanently lost, restart each waiting node with ${SKIP_WAIT_FLAG}`,
        ...unlessDrill(drill),
      );
    case "untrusted":
      return advice(
        `a cluster may be running at ${reason.address}, but TLS failed: ${reason.detail}`,
        ...(destination === "" ? [] : unlessDrill(drill)),
        "if this node belongs to that cluster, give it a certificate from that cluster's CA",
        "or, if the address comes from the member list at the backup destination and is " +
          `obsolete, add ${SKIP_WAIT_FLAG}`,
      );
    case "destination_pending":
      return advice(`this node is reading the backups at ${destination}`);
    case "destination_unreadable":
      return advice(`${destination} cannot be read`);
    case "no_backup":
      return advice(
        `${destination} has no backup of cluster "${backupName}"`,
        "check that the destination is mounted, and check " +
          `${restoreFrom === undefined ? "--cluster" : "--restore-from"}: ${list}`,
        ...unlessDrill("to start empty if there is no backup, add --new"),
      );
    case "backups_unusable":
      return advice(
        `${destination} has snapshots of cluster "${backupName}", but none can be restored`,
        `see their state: ${list}`,
        `check them: raft backup verify ${shellQuote(destination)}`,
        ...unlessDrill("to start empty, use --new without --restore"),
      );
    case "backups_ambiguous":
      return advice(
        `several clusters named "${backupName}" wrote to ${destination} at the same time`,
        `compare their backups: ${list}`,
        "then retire all clusters but one, so that --restore latest ignores their backups: " +
          `raft backup retire ${shellQuote(destination)} CLUSTER_ID`,
      );
    case "backups_exist":
      return advice(
        `${destination} has backups of cluster "${clusterName}", so a new cluster needs ` +
          "--restore latest or --new",
        "to continue with that data: --restore latest",
        "to start empty: --new; the old backups stay, and the new ones become the latest",
        "if that cluster still has nodes, join it",
      );
    case "cluster_id_reused":
      return advice(
        `${destination} has backups of a cluster with the same id, which is derived from ` +
          "--cluster and --peers",
        "use another --backup or --cluster, or move those backups away",
        "or start one node with --bootstrap --new, and the others with --join",
      );
    case "backups_differ":
      return advice(
        `${reason.address} sees a backup to restore, and this node sees none at ${destination}`,
        "check that the destination is mounted on this machine",
      );
    case "no_address":
      return advice(`${discovery} does not resolve to this machine yet`, ADVERTISE_FIX);
    case "discovery_failed":
      return advice(`cannot look up ${discovery}: ${reason.detail}`);
    case "unreachable":
      return advice(
        `${reason.address} is unreachable, and may be a member of a cluster (${reason.detail})`,
        "start that node, or remove its address from --find or --peers",
      );
    case "other_name":
      return advice(
        `${reason.address} is a node of cluster "${reason.clusterName}", not of "${clusterName}"`,
      );
    case "peer_not_ready":
      return advice(
        `${reason.address} is not ready to create a cluster with this node`,
        "if this persists, check that all nodes have the same flags",
      );
    case "copied_directory":
      return advice(
        `${reason.address} has a copy of this data directory`,
        "empty one of the two directories",
      );
    case "too_few_nodes":
      return advice(
        `discovery has found ${counted(reason.found.length, "node")} of ${reason.needed}: ` +
          reason.found.join(", "),
      );
    case "expect_differs":
      return advice(
        `${reason.addresses.join(", ")} expect a different number of initial members from ` +
          "this node",
        "give all nodes the same --expect and --voters",
      );
    case "duplicate_address":
      return advice(`two nodes advertise the same address: ${reason.addresses.join(", ")}`);
    case "others_create":
      return advice(
        `${reason.addresses.join(", ")} will create the cluster, and this node will join it`,
      );
    case "members_not_agreed":
      return advice(
        `${reason.addresses.join(", ")} has not agreed on the initial members yet`,
        "if such a node has lost its data directory, empty the directories of all nodes: they " +
          "hold no data yet",
      );
  }
}

function advice(message: string, ...fix: readonly string[]): StartupAdvice {
  return { message, fix };
}
