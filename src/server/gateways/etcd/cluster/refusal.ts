/**
 * Maps the cluster's errors to the errors that etcd clients expect.
 *
 * @module
 */
import { DeniedError, RaftError, RefusedError } from "../../../../base/errors.ts";
import { errorCodeOf } from "../../../node/clients/error_code.ts";
import { ForwardedError } from "../../../node/clients/forwarder.ts";
import { isNewerCommand } from "../../../../base/message_text.ts";
import { EtcdError, etcdError, GRPC_STATUS } from "../etcd_error.ts";
import type { ValidResult } from "./etcd_client.ts";

export function raftErrorToEtcd(error: RaftError): EtcdError {
  const answer = error instanceof ForwardedError ? error.answer : null;
  switch (answer?.code ?? errorCodeOf(error)) {
    case "notLeader":
    case "noQuorum":
    case "leadershipLost":
    case "tooStale":
      return etcdError("noLeader");
    case "overloaded":
      return etcdError("tooManyRequests");
    case "shutdown":
      // Another leader replaces a remote leader that stops.
      return etcdError(answer === null ? "stopped" : "noLeader");
    case "requestExpired":
    case "answerForgotten":
      return etcdError("timedOut");
    case "refused": {
      if (answer?.isDenied || error instanceof DeniedError) return etcdError("permissionDenied");
      const lacks = error instanceof RefusedError ? error.lacks : answer?.lacks;
      if (lacks === "room") return etcdError("noSpace");
      const status = lacks === "share" ? "resourceExhausted" : "unavailable";
      return new EtcdError(GRPC_STATUS[status], `etcdserver: ${error.message}`);
    }
    case "tooLarge":
      return etcdError("requestTooLarge");
    case "invalidRequest":
      // During a rolling upgrade, the leader may be too old to know this command. Report
      // "unavailable", so that clients retry.
      return isNewerCommand(error)
        ? new EtcdError(
          GRPC_STATUS.unavailable,
          "etcdserver: the leader runs an older raft release that does not support this request",
        )
        : invalidError(error.message);
    default:
      return new EtcdError(GRPC_STATUS.unknown, `etcdserver: ${error.message}`);
  }
}

export function toEtcdError(error: Error): EtcdError {
  if (error instanceof EtcdError) return error;
  if (error instanceof RaftError) return raftErrorToEtcd(error);
  // Any other error is a bug. Raise an unhandled rejection, but still respond to the client.
  void Promise.reject(error);
  return new EtcdError(GRPC_STATUS.internal, `etcdserver: ${error}`);
}

export function invalidError(message: string): EtcdError {
  return new EtcdError(GRPC_STATUS.invalidArgument, `etcdserver: ${message}`);
}

/**
 * Returns the result, narrowed to the expected type.
 *
 * @throws {EtcdError} If the result reports a failure, or has an unexpected type.
 */
export function expectResult<Type extends ValidResult["type"]>(
  result: ValidResult,
  type: Type,
): Extract<ValidResult, { readonly type: Type }> {
  if (result.type === type) return result as Extract<ValidResult, { readonly type: Type }>;
  switch (result.type) {
    case "compacted":
    case "futureRevision":
    case "keyNotFound":
    case "leaseNotFound":
      throw etcdError(result.type);
    default:
      throw new EtcdError(
        GRPC_STATUS.internal,
        `Unexpected response of type "${result.type}", expected "${type}"`,
      );
  }
}
