/**
 * Rejects the files of a witness in operations that need a server's data. Such files are valid, but
 * they contain no application state.
 *
 * @module
 */
import { RefusedError } from "../../../base/errors.ts";
import type { Identity } from "../../wire/messages/storage_codec.ts";
import type { SnapshotMeta } from "../snapshots/snapshot_format.ts";

/** Describes a base snapshot (the snapshot of a witness) in messages. */
export const BASE_TEXT = "a witness snapshot, which contains no application data";

/** @throws {RefusedError} If the file at `path` is a witness snapshot. */
export function refuseBase(path: string, { isBase }: SnapshotMeta): void {
  if (isBase !== true) return;
  throw new RefusedError(`Cannot use "${path}": it is ${BASE_TEXT}`, [], {
    fix: ["use a backup, or a snapshot from the data directory of a server"],
  });
}

/** @throws {RefusedError} If the directory at `path` belongs to a witness. */
export function refuseWitness(path: string, { isWitness, nodeId }: Identity): void {
  if (isWitness !== true) return;
  throw new RefusedError(
    `Cannot use "${path}": node ${nodeId} is a witness, and has no application data`,
    [],
    {
      fix: ["use the data directory of a server, or a backup"],
    },
  );
}
