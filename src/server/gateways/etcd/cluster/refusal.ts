/**
 * Maps the cluster's errors to the errors that etcd clients expect, and decides whether the gateway
 * should retry the request first.
 *
 * @module
 */
import { DeniedError, RaftError, RefusedError, ShutdownError } from "../../../../base/errors.ts";
import { errorCodeOf } from "../../../node/clients/error_code.ts";
import { ForwardedError } from "../../../node/clients/forwarder.ts";
import { isNewerCommand } from "../../../../core/wire/messages/legacy_text.ts";
import { EtcdError, etcdError, GRPC_STATUS } from "../etcd_error.ts";
import type { ValidResult } from "./etcd_client.ts";

export interface Refusal {
  /** The error for the client if the request is not retried, or if the retries time out. */
  readonly error: EtcdError;
  /** `again` retries the same request, and `renew` retries with a new command id. */
  readonly next: "fail" | "again" | "renew";
  /** True if the command may have been applied. */
  readonly isInDoubt: boolean;
}

export function refusalOf(error: RaftError): Refusal {
  const isInDoubt = error.applied !== "no";
  const answer = error instanceof ForwardedError ? error.answer : null;
  const code = answer?.code ?? errorCodeOf(error);
  const again = (error: EtcdError): Refusal => ({ error, next: "again", isInDoubt });
  const fail = (error: EtcdError): Refusal => ({ error, next: "fail", isInDoubt });
  switch (code) {
    case "notLeader":
    case "noQuorum":
    case "leadershipLost":
    case "tooStale":
      return again(etcdError("noLeader"));
    case "overloaded":
      return again(etcdError("tooManyRequests"));
    case "shutdown":
      // If the local node is stopping, fail so that the client switches to another node. If a
      // remote leader is stopping, retry, because another leader will take over.
      return error instanceof ShutdownError
        ? fail(etcdError("stopped"))
        : again(etcdError("noLeader"));
    case "requestExpired":
      return { error: etcdError("timedOut"), next: "renew", isInDoubt: false };
    case "refused": {
      if (answer?.isDenied || error instanceof DeniedError) {
        return fail(etcdError("permissionDenied"));
      }
      const lacks = error instanceof RefusedError ? error.lacks : answer?.lacks;
      if (lacks === "room") return fail(etcdError("noSpace"));
      const status = lacks === "share" ? "resourceExhausted" : "unavailable";
      return fail(new EtcdError(GRPC_STATUS[status], `etcdserver: ${error.message}`));
    }
    case "tooLarge":
      return fail(etcdError("requestTooLarge"));
    case "invalidRequest":
      // During a rolling upgrade, the leader may be too old to know this command. Report
      // "unavailable", so that clients retry.
      return isNewerCommand(error)
        ? fail(new EtcdError(GRPC_STATUS.unavailable, "etcdserver: the leader runs an older raft"))
        : fail(invalidError(error.message));
    case "answerForgotten":
      return fail(etcdError("timedOut"));
    default:
      return fail(new EtcdError(GRPC_STATUS.unknown, `etcdserver: ${error.message}`));
  }
}

export function etcdErrorOf(error: Error): EtcdError {
  if (error instanceof EtcdError) return error;
  if (error instanceof RaftError) return refusalOf(error).error;
  // Any other error is a bug. Raise an unhandled rejection, but still respond to the client.
  void Promise.reject(error);
  return new EtcdError(GRPC_STATUS.internal, `etcdserver: ${error}`);
}

export function invalidError(message: string): EtcdError {
  return new EtcdError(GRPC_STATUS.invalidArgument, `etcdserver: ${message}`);
}

/** @throws {EtcdError} If the result reports a failure, or has an unexpected type. */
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
