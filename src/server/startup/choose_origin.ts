/**
 * The part of the startup decision that uses the restore flags to choose whether a new cluster
 * starts empty or from the latest backup.
 *
 * @module
 */
import { deriveClusterId } from "./cluster_id.ts";
import type { StartupReason } from "./startup_decision.ts";
import type { BackupFacts, BackupListing, StartupFacts } from "./startup_facts.ts";

/** The initial data of a new cluster. */
export type ClusterOrigin = "empty" | "backup";

/** Returns the origin, or the reason why the backup destination prevents creating a cluster. */
export function chooseOrigin(
  { options, backups }: Pick<StartupFacts, "options" | "backups">,
): ClusterOrigin | StartupReason {
  if (backups === null) return "empty";
  const { restoreLatest, allowNew, listing } = backups;
  const { formation, clusterName } = options;
  if (listing.kind === "pending") return { code: "destination_pending" };
  if (allowNew && !restoreLatest) {
    // Only an id that is derived from a list of several peers can repeat an earlier one.
    if (formation.kind !== "peers" || formation.peers.length === 1) return "empty";
    if (listing.kind === "unreadable") return { code: "destination_unreadable" };
    const listedId = deriveClusterId(clusterName, formation.peers);
    return listing.backupClusterIds.includes(listedId) ? { code: "cluster_id_reused" } : "empty";
  }
  if (listing.kind === "unreadable") return { code: "destination_unreadable" };
  const { latest } = listing;
  if (!restoreLatest) return latest === "none" ? "empty" : { code: "backups_exist" };
  return originOfRestore(latest, backups);
}

/**
 * Returns how `--restore latest` would create the cluster, or the reason why it cannot. The health
 * check of a running cluster also calls this.
 */
export function originOfRestore(
  latest: (BackupListing & { readonly kind: "listed" })["latest"],
  { allowNew }: Pick<BackupFacts, "allowNew">,
): ClusterOrigin | StartupReason {
  if (latest === "none") return allowNew ? "empty" : { code: "no_backup" };
  if (latest === "backup") return "backup";
  return { code: latest === "unusable" ? "backups_unusable" : "backups_ambiguous" };
}
