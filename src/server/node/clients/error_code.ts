/**
 * Maps the library's error codes to those of the client protocol. The reverse mapping is in
 * client/connections/.
 *
 * @module
 */
import { noInodesFix } from "../../../core/driver/driver_advice.ts";
import {
  errorMessage,
  InternalError,
  RaftError,
  RefusedError,
  StorageError,
} from "../../../base/errors.ts";
import { NoInodesError } from "../../../base/runtime/runtime.ts";
import { isDiskFull } from "../../../core/storage/storage_errors.ts";
import type { NodeId } from "../../../base/types.ts";
import type { ErrorCode } from "../../../wire/messages/client_messages.ts";

const ERROR_CODES: ReadonlyMap<string, ErrorCode> = new Map([
  ["not_leader", "notLeader"],
  ["overloaded", "overloaded"],
  // The client should retry on the same node, as it does after an overload.
  ["transfer_under_way", "overloaded"],
  ["no_quorum", "noQuorum"],
  ["leadership_lost", "leadershipLost"],
  ["request_expired", "requestExpired"],
  ["too_large", "tooLarge"],
  ["invalid_request", "invalidRequest"],
  ["shutdown", "shutdown"],
  ["too_stale", "tooStale"],
  ["refused", "refused"],
  // Clients close the connection on an unknown code, so `isDenied` marks this case.
  ["denied", "refused"],
  ["change_in_progress", "changeInProgress"],
  ["answer_forgotten", "answerForgotten"],
  ["not_found", "notFound"],
  ["session_expired", "sessionExpired"],
]);

export function errorCodeOf(error: RaftError): ErrorCode {
  return ERROR_CODES.get(error.code) ?? "internal";
}

/** Converts a snapshot failure to the error for the client. */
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
  const reason = errorMessage(error);
  return new InternalError(`Cannot take a snapshot: ${reason}`, "no", { cause: error });
}
