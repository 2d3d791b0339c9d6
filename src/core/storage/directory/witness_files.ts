/**
 * The files of a witness, where somebody takes them for a server's: they are whole, and hold no
 * state to begin with.
 *
 * @module
 */
import { RefusedError } from "../../../base/errors.ts";
import type { Identity } from "../../wire/messages/storage_codec.ts";
import type { SnapshotMeta } from "../snapshots/snapshot_format.ts";

/** What a base is, for people. */
export const BASE_TEXT = "a witness snapshot, which contains no application data";

/** @throws {RefusedError} If the file at `path` is a base. */
export function refuseBase(path: string, { isBase }: SnapshotMeta): void {
  if (isBase !== true) return;
  throw new RefusedError(`Cannot use "${path}": it is ${BASE_TEXT}`, [], {
    fix: ["use a backup, or a snapshot from the data directory of a server"],
  });
}

/** @throws {RefusedError} If the directory at `path` is a witness's. */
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
