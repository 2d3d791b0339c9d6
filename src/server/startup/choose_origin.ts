/**
 * The part of the startup decision that reads the restore flags: whether a new cluster starts empty
 * or from the latest backup.
 *
 * @module
 */
import { deriveClusterId } from "./cluster_id.ts";
import type { StartupReason } from "./startup_decision.ts";
import type { StartupFacts } from "./startup_facts.ts";

/** What a new cluster starts with. */
export type Origin = "empty" | "backup";

/** Returns the origin, or the reason why the destination allows no new cluster. */
export function chooseOrigin(
  { options, backups }: Pick<StartupFacts, "options" | "backups">,
): Origin | StartupReason {
  if (backups === null) return "empty";
  const { wantsLatest, mayBeNew, listing } = backups;
  const { formation, clusterName } = options;
  if (listing.kind === "pending") return { code: "destination_pending" };
  if (mayBeNew && !wantsLatest) {
    // Only a list of several peers gives a cluster id that an earlier cluster may have had.
    if (formation.kind !== "peers" || formation.peers.length === 1) return "empty";
    if (listing.kind === "unreadable") return { code: "destination_unreadable" };
    const listedId = deriveClusterId(clusterName, formation.peers);
    return listing.backupClusterIds.includes(listedId) ? { code: "cluster_id_reused" } : "empty";
  }
  if (listing.kind === "unreadable") return { code: "destination_unreadable" };
  const { latest } = listing;
  if (!wantsLatest) return latest === "none" ? "empty" : { code: "backups_exist" };
  if (latest === "none") return mayBeNew ? "empty" : { code: "no_backup" };
  if (latest === "backup") return "backup";
  return { code: latest === "unusable" ? "backups_unusable" : "backups_ambiguous" };
}
