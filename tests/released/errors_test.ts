/** Compatibility with the first release. See node_and_client_test.ts. */
import assert from "node:assert/strict";
import { it } from "node:test";
import {
  AnswerForgottenError,
  BadDataError,
  ChangeInProgressError,
  ConditionFailedError,
  DeniedError,
  FileError,
  InvalidRequestError,
  LeadershipLostError,
  LeaseNotFoundError,
  LockedError,
  NetworkError,
  NoQuorumError,
  NotFoundError,
  NotLeaderError,
  OverloadedError,
  ProtocolError,
  RaftError,
  RefusedError,
  RequestExpiredError,
  SessionExpiredError,
  ShutdownError,
  StaleReadError,
  StorageError,
  TooLargeError,
  UnknownOutcomeError,
  UnreachableError,
} from "raft";

/** An application-defined error that callers handle like the library's errors. */
class QuotaError extends RaftError {
  override readonly name = "QuotaError";
  readonly code = "quota";
  readonly applied = "no";
}

const cause = new Error("The cause");

/** Each request error with its expected `name`, `code` and `applied`. */
const requestErrors: readonly [RaftError, string, string, "no" | "yes" | "unknown"][] = [
  [new NotLeaderError(2, "127.0.0.1:7238"), "NotLeaderError", "not_leader", "no"],
  [new NotLeaderError(null, null), "NotLeaderError", "not_leader", "no"],
  [new LeadershipLostError("A", { cause }), "LeadershipLostError", "leadership_lost", "unknown"],
  [new OverloadedError("A", { cause }), "OverloadedError", "overloaded", "no"],
  [new NoQuorumError("A", { cause }), "NoQuorumError", "no_quorum", "no"],
  [new ShutdownError("A", { cause }), "ShutdownError", "shutdown", "no"],
  [new TooLargeError("A", { cause }), "TooLargeError", "too_large", "no"],
  [new RequestExpiredError("A", { cause }), "RequestExpiredError", "request_expired", "unknown"],
  [new SessionExpiredError("A", "no"), "SessionExpiredError", "session_expired", "no"],
  [new SessionExpiredError("A", "unknown"), "SessionExpiredError", "session_expired", "unknown"],
  [new StaleReadError("A", { cause }), "StaleReadError", "too_stale", "no"],
  [new AnswerForgottenError("A", { cause }), "AnswerForgottenError", "answer_forgotten", "yes"],
  [new InvalidRequestError("A", { cause }), "InvalidRequestError", "invalid_request", "no"],
  [new RefusedError("A", ["B"], { cause, fix: ["C"] }), "RefusedError", "refused", "no"],
  [new ChangeInProgressError("A"), "ChangeInProgressError", "change_in_progress", "no"],
  [new NotFoundError("A", { cause }), "NotFoundError", "not_found", "no"],
  [new UnreachableError("A", { cause }), "UnreachableError", "unreachable", "no"],
  [new UnknownOutcomeError("A", { cause }), "UnknownOutcomeError", "unknown_outcome", "unknown"],
  [new DeniedError("A", { cause, fix: ["C"] }), "DeniedError", "denied", "no"],
  [new ConditionFailedError(3, null), "ConditionFailedError", "condition_failed", "no"],
  [new LeaseNotFoundError(3), "LeaseNotFoundError", "lease_not_found", "no"],
  [new QuotaError("A", { cause }), "QuotaError", "quota", "no"],
];

it("request errors have the same names, codes and fields as in the first release", () => {
  for (const [error, name, code, applied] of requestErrors) {
    assert.ok(error instanceof Error && error instanceof RaftError, name);
    assert.deepEqual([error.name, error.code, error.applied], [name, code, applied]);
    assert.ok(error.message !== "" && (error.cause === undefined || error.cause === cause));
  }
  const { leaderId, leaderAddress } = new NotLeaderError(2, "127.0.0.1:7238");
  assert.deepEqual([leaderId, leaderAddress], [2, "127.0.0.1:7238"]);
  const { why, fix } = new RefusedError("A", ["B"], { fix: ["C"] });
  assert.deepEqual([why, fix, new DeniedError("A").fix], [["B"], ["C"], []]);
});

it("data, storage and network errors have the same fields as in the first release", () => {
  const bad = new BadDataError("A", ["B"], { cause });
  assert.deepEqual([bad.name, bad.message, bad.fix, bad.cause], [
    "BadDataError",
    "A",
    ["B"],
    cause,
  ]);
  const storage = new StorageError("A", { cause });
  assert.deepEqual([storage.name, storage.cause], ["StorageError", cause]);
  assert.deepEqual([new ProtocolError("A").name, new ProtocolError("A").message], [
    ...["ProtocolError", "A"],
  ]);
  const network = new NetworkError("ECONNREFUSED", "A", { cause });
  assert.deepEqual([network.name, network.code, network.cause], [
    ...["NetworkError", "ECONNREFUSED", cause],
  ]);
  const file = new FileError("ENOSPC", "data/1", "A", { cause });
  assert.deepEqual([file.name, file.code, file.path], ["FileError", "ENOSPC", "data/1"]);
  const locked = new LockedError("data/1", 42);
  assert.deepEqual([locked.name, locked.holderPid], ["LockedError", 42]);
  for (const error of [bad, storage, network, file, locked]) assert.ok(error instanceof Error);
});
