/**
 * The error codes that clients are told: the words of the wire for those of the library, to which
 * client/connections/answer_error.ts has the way back, and a word for what else can go wrong.
 *
 * @module
 */
import { noInodesFix } from "../../../core/driver/driver_advice.ts";
import { InternalError, RaftError, RefusedError, StorageError } from "../../../base/errors.ts";
import { NoInodesError } from "../../../base/runtime/runtime.ts";
import { isDiskFull } from "../../../core/storage/storage_errors.ts";
import type { NodeId } from "../../../base/types.ts";
import type { ErrorCode } from "../../../core/wire/messages/client_messages.ts";

const ERROR_CODES: ReadonlyMap<string, ErrorCode> = new Map([
  ["not_leader", "notLeader"],
  ["overloaded", "overloaded"],
  // A client tries again at the same node, as it does after an overload.
  ["transfer_under_way", "overloaded"],
  ["no_quorum", "noQuorum"],
  ["leadership_lost", "leadershipLost"],
  ["request_expired", "requestExpired"],
  ["too_large", "tooLarge"],
  ["invalid_request", "invalidRequest"],
  ["shutdown", "shutdown"],
  ["too_stale", "tooStale"],
  ["refused", "refused"],
  // With a mark, for a released client ends its connection at a word that it does not know.
  ["denied", "refused"],
  ["change_in_progress", "changeInProgress"],
  ["answer_forgotten", "answerForgotten"],
  ["not_found", "notFound"],
  ["session_expired", "sessionExpired"],
]);

/** The word for an error; `internal` for one that clients have no word for. */
export function errorCodeOf(error: RaftError): ErrorCode {
  return ERROR_CODES.get(error.code) ?? "internal";
}

/** What a client is told where a snapshot of a node cannot be had; the node goes on without. */
export function snapshotError(error: unknown, nodeId: NodeId): RaftError {
  if (error instanceof StorageError && isDiskFull(error.cause)) {
    return new RefusedError(
      `Cannot take a snapshot because node ${nodeId} is out of disk space; the node keeps running`,
      [error.message],
      {
        cause: error,
        fix: [
          error.cause instanceof NoInodesError
            ? noInodesFix(nodeId)
            : `free space on the disk of node ${nodeId}, or enlarge the disk; then try again`,
        ],
      },
    );
  }
  if (error instanceof RaftError && ERROR_CODES.has(error.code)) return error;
  const reason = error instanceof Error ? error.message : String(error);
  return new InternalError(`Cannot take a snapshot: ${reason}`, "no", { cause: error });
}
