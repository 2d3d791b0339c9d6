/**
 * The error for a command that the leader rejects because the witness is full.
 *
 * @module
 */
import { formatNodeIds, isOrAre } from "../../base/text/counted.ts";
import { RefusedError } from "../../base/errors.ts";
import type { NodeId } from "../../base/types.ts";

/** `awaited` lists the servers that cannot store the command in place of the witness. */
export function fullWitnessError(awaited: readonly NodeId[]): RefusedError {
  const servers = formatNodeIds(awaited);
  const message = `The command was not applied because the witness is full, and ${servers} ` +
    `${isOrAre(awaited.length)} unreachable, behind or out of space`;
  return new RefusedError(message, ["only one disk would have the write"], {
    fix: [
      `start or repair ${servers}: writes resume after a second server has caught up`,
      "see the other ways to resume writes: raft health",
    ],
    lacks: "room",
    reasonCode: "witness_full",
  });
}
