/**
 * The fate of a request of etcd's API that the cluster has refused, or did not answer: the error
 * that its client knows, and whether to try again before it is told.
 *
 * @module
 */
import { DeniedError, RaftError, RefusedError, ShutdownError } from "../../../../base/errors.ts";
import { errorCodeOf } from "../../../node/clients/error_code.ts";
import { ForwardedError } from "../../../node/clients/forwarder.ts";
import { isNewerCommand } from "../../../../core/wire/messages/legacy_text.ts";
import { EtcdError, etcdError, GRPC_STATUS } from "../etcd_error.ts";
import type { Carried } from "./etcd_client.ts";

export interface Refusal {
  /** What the client is told where it is not tried again, or in vain. */
  readonly error: EtcdError;
  /** To `renew` is to try a command again under another id. */
  readonly next: "fail" | "again" | "renew";
  /** Whether a command may have been applied. */
  readonly isInDoubt: boolean;
}

/** Says what an error of a node means. */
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
      // A leader that stops has another one take over; this node is left by its clients.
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
      // While nodes are upgraded an older one may lead: that passes, and clients try again.
      return isNewerCommand(error)
        ? fail(new EtcdError(GRPC_STATUS.unavailable, "etcdserver: the leader runs an older raft"))
        : fail(invalidError(error.message));
    case "answerForgotten":
      return fail(etcdError("timedOut"));
    default:
      return fail(new EtcdError(GRPC_STATUS.unknown, `etcdserver: ${error.message}`));
  }
}

/** The error that a client is told for one that a call has failed with. */
export function etcdErrorOf(error: Error): EtcdError {
  if (error instanceof EtcdError) return error;
  if (error instanceof RaftError) return refusalOf(error).error;
  // A defect: the client is told, and it must not go unnoticed here.
  void Promise.reject(error);
  return new EtcdError(GRPC_STATUS.internal, `etcdserver: ${error}`);
}

/** The error for what the state machine cannot carry out, in its words. */
export function invalidError(message: string): EtcdError {
  return new EtcdError(GRPC_STATUS.invalidArgument, `etcdserver: ${message}`);
}

/**
 * The result that a request is answered with where it was carried out.
 *
 * @throws {EtcdError} If it says why that was not possible.
 */
export function expectResult<Type extends Carried["type"]>(
  result: Carried,
  type: Type,
): Extract<Carried, { readonly type: Type }> {
  if (result.type === type) return result as Extract<Carried, { readonly type: Type }>;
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
