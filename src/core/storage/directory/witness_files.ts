/** Rejects the files of a witness in operations that need application state. */
import { RefusedError } from "../../../base/errors.ts";
import type { Identity } from "../../../wire/messages/storage_codec.ts";
import type { SnapshotMeta } from "../snapshots/snapshot_format.ts";

/** A base snapshot is the snapshot of a witness. */
export const BASE_TEXT = "a witness snapshot, which contains no application data";

/** Throws a RefusedError if the snapshot is a witness's, which has no application data. */
export function refuseWitnessSnapshot(path: string, { isBase }: SnapshotMeta): void {
  if (isBase !== true) return;
  throw new RefusedError(`Cannot use "${path}": it is ${BASE_TEXT}`, [], {
    fix: ["use a backup, or a snapshot from the data directory of a server"],
  });
}

/** Throws a RefusedError if the data directory belongs to a witness. */
export function refuseWitness(path: string, { isWitness, nodeId }: Identity): void {
  if (isWitness !== true) return;
  throw new RefusedError(
    `Cannot use "${path}": node ${nodeId} is a witness, and has no application data`,
    [],
    { fix: ["use the data directory of a server, or a backup"] },
  );
}
