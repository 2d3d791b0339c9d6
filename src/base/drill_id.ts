/**
 * Marks a cluster as a restore drill: a cluster that was restored from the backups of another
 * cluster name.
 *
 * The mark is a fixed suffix of the cluster id. Every member, witness and client receives that id,
 * so the mark survives joins, restarts and repairs, and needs no new format.
 *
 * @module
 */
import type { ClusterId } from "./types.ts";

/** 48 bits, so that no other cluster id has this suffix by chance. */
const DRILL_SUFFIX = "d2111d2111d2";

/** Turns a random cluster id into the id of a drill, by replacing its end with the drill suffix. */
export function toDrillId(randomId: ClusterId): ClusterId {
  return randomId.slice(0, -DRILL_SUFFIX.length) + DRILL_SUFFIX;
}

export function isDrillId(clusterId: ClusterId): boolean {
  return clusterId.endsWith(DRILL_SUFFIX);
}

/**
 * Returns the id for a recovered cluster. It is `randomId`, marked as a drill if the former cluster
 * was a drill.
 */
export function recoveredClusterId(formerId: ClusterId, randomId: ClusterId): ClusterId {
  return isDrillId(formerId) ? toDrillId(randomId) : randomId;
}
