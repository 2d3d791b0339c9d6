/**
 * Loads the code that exports snapshots and backups. `raft export` does that only on demand, because
 * the loading takes longer than a small export.
 *
 * @module
 */

type SnapshotCode = typeof import("./export_snapshot.ts");

let loaded: Promise<SnapshotCode> | undefined;

/** Imports only once, so that a simulation can call it before its clock starts. */
export function loadSnapshotCode(): Promise<SnapshotCode> {
  return loaded ??= import("./export_snapshot.ts");
}
