/**
 * The errors that a caller may act on. Each says what may be concluded about the request: see
 * `applied`. A broken invariant is an assertion (assert.ts); a failed environment (a disk, a
 * corrupt file) is one of the errors at the end, which stop the node.
 *
 * @module
 */
import { commandWords, programWords, type Words } from "./advice.ts";
import { type CodedReason, codedReasonOf, type ReasonCode } from "./reason_codes.ts";
import type { Address, Index, NodeId } from "./types.ts";

/** What is known of a request that was not answered normally. */
export type Applied = "no" | "yes" | "unknown";

/** What an error is made with, besides its message. */
export interface RaftErrorOptions extends ErrorOptions, CodedReason {
  /** What can be done about it, one step an element; nothing unless given. */
  readonly fix?: readonly Words[];
}

/** What an error says, to whomever. */
interface Said {
  readonly message: Words;
  readonly fix: readonly Words[];
}

/** Of the errors that do not say the same to all. */
const saidBy = new WeakMap<Error, Said>();
const commandIds = new WeakMap<RaftError, Uint8Array>();

/**
 * Every error of this library, but for the {@linkcode AssertionError} of a defect in it: catch this
 * one class, and decide by `applied` and `code`.
 *
 * @example
 * ```ts
 * import { RaftError } from "raft";
 *
 * try {
 *   await store.increment("greeting", { timeoutMs: 2_000 });
 * } catch (error) {
 *   if (!(error instanceof RaftError)) throw error;
 *   console.log(error.code, error.applied, error.message, ...error.fix);
 * }
 * ```
 */
export abstract class RaftError extends Error {
  /** A stable word for programs, such as `not_leader`. */
  abstract readonly code: string;
  /**
   * Whether the request took effect. After `no`, you may send it as a new request. After `unknown`,
   * retry a command with its `commandId`, so that it is applied at most once. If that retry is
   * rejected or times out, the outcome is still `unknown`.
   */
  abstract readonly applied: Applied;
  /** What can be done about it, one step an element; may be empty. */
  readonly fix: readonly string[];
  /** A more specific reason than `code`; absent if no reason code describes the failure. */
  declare readonly reasonCode?: ReasonCode;
  /**
   * See {@linkcode CodedReason.reasonArgs}.
   *
   * @ignore
   */
  declare readonly reasonArgs?: readonly string[];

  /** Creates the error; `message` says what failed and why. */
  constructor(message: Words = "", options: RaftErrorOptions = {}) {
    super(programWords(message), options);
    const { fix = [] } = options;
    this.fix = fix.map(programWords);
    Object.assign(this, codedReasonOf(options));
    const isForAll = [message, ...fix].every((words) => typeof words === "string");
    if (!isForAll) saidBy.set(this, { message, fix });
  }

  /**
   * The 16 bytes that name the command which failed: to propose it with them again is safe whatever
   * became of it. Null where it is no command, or was never given an id.
   */
  get commandId(): Uint8Array | null {
    const report = this.cause as { readonly commandId?: Uint8Array | null } | null | undefined;
    return commandIds.get(this) ?? report?.commandId ?? null;
  }
}

/** Says of which command an error is, where no report of a client does; returns the error. */
export function ofCommand(error: RaftError, commandId: Uint8Array): RaftError {
  commandIds.set(error, commandId);
  return error;
}

/** What an error says, in the words for each. */
export function saidOf(error: Error & { readonly fix?: readonly string[] }): Said {
  return saidBy.get(error) ?? { message: error.message, fix: error.fix ?? [] };
}

/** What an error tells those to do who type commands. */
export function commandFixOf(error: Error): string[] {
  return saidOf(error).fix.map(commandWords);
}

/**
 * This node does not lead. Ask the leader, where one is known: a `RaftClient` does that by itself.
 */
export class NotLeaderError extends RaftError {
  /** Stable, also where class names are minified. */
  override readonly name = "NotLeaderError";
  /** The word for programs. */
  override readonly code = "not_leader";
  /** `unknown` for a retry with a `commandId`, because an earlier attempt may have been applied. */
  override readonly applied: "no" | "unknown";
  /** The leader that this node knows, if any. */
  readonly leaderId: NodeId | null;
  /** Where that leader is reached, if known. */
  readonly leaderAddress: Address | null;

  /** Creates the error with the hint to follow. */
  constructor(
    leaderId: NodeId | null,
    leaderAddress: Address | null,
    applied: "no" | "unknown" = "no",
  ) {
    const hint = leaderId === null ? "no leader is known" : `the leader is node ${leaderId}`;
    super(`Cannot accept the request because this node is not the leader: ${hint}`);
    this.applied = applied;
    this.leaderId = leaderId;
    this.leaderAddress = leaderAddress;
  }
}

/**
 * Leadership ended, or the node stopped, while the command was in the log: the next leader commits
 * it, or replaces it. Repeat the command with its `commandId`.
 */
export class LeadershipLostError extends RaftError {
  /** Stable, also where class names are minified. */
  override readonly name = "LeadershipLostError";
  /** The word for programs. */
  override readonly code = "leadership_lost";
  /** It may have taken effect. */
  override readonly applied = "unknown";
}

/** Too much waits already, here or in the cluster. Send less at once, and this again later. */
export class OverloadedError extends RaftError {
  /** Stable, also where class names are minified. */
  override readonly name = "OverloadedError";
  /** The word for programs. */
  override readonly code = "overloaded";
  /** Nothing took effect. */
  override readonly applied = "no";
}

/** The leader is handing leadership over, and takes no commands meanwhile. Try again soon. */
export class TransferUnderWayError extends RaftError {
  /** Stable, also where class names are minified. */
  override readonly name = "TransferUnderWayError";
  /** The word for programs. */
  override readonly code = "transfer_under_way";
  /** Nothing took effect. */
  override readonly applied = "no";
}

/**
 * No leader was found in time, or no majority of the voters confirmed it. Try again once they are
 * up; a read of the consistency `stale` is answered without them.
 */
export class NoQuorumError extends RaftError {
  /** Stable, also where class names are minified. */
  override readonly name = "NoQuorumError";
  /** The word for programs. */
  override readonly code = "no_quorum";
  /** Nothing took effect. */
  override readonly applied = "no";
}

/** The node is stopping, or the client was closed, and took the request no more. */
export class ShutdownError extends RaftError {
  /** Stable, also where class names are minified. */
  override readonly name = "ShutdownError";
  /** The word for programs. */
  override readonly code = "shutdown";
  /** `unknown` for a retry with a `commandId`, because an earlier attempt may have been applied. */
  override readonly applied: "no" | "unknown";

  /** Creates the error. */
  constructor(
    message?: Words,
    options: RaftErrorOptions & { readonly applied?: "no" | "unknown" } = {},
  ) {
    super(message, options);
    this.applied = options.applied ?? "no";
  }
}

/** The request, or its answer, is larger than a limit allows: make it smaller. */
export class TooLargeError extends RaftError {
  /** Stable, also where class names are minified. */
  override readonly name = "TooLargeError";
  /** The word for programs. */
  override readonly code = "too_large";
  /** Nothing took effect. */
  override readonly applied = "no";
}

/**
 * The id of the command is older than what the cluster remembers of answers: it is never applied
 * from now on, and whether it was before nobody knows. Read, and decide.
 */
export class RequestExpiredError extends RaftError {
  /** Stable, also where class names are minified. */
  override readonly name = "RequestExpiredError";
  /** The word for programs. */
  override readonly code = "request_expired";
  /** It may have taken effect. */
  override readonly applied = "unknown";
}

/**
 * The session of the command is unknown to the cluster: it expired, was closed, or never was. The
 * command is not applied now and never will be; whether an earlier attempt applied it is told by
 * `applied`. Open another session, and decide there what to do about it.
 */
export class SessionExpiredError extends RaftError {
  /** Stable, also where class names are minified. */
  override readonly name = "SessionExpiredError";
  /** The word for programs. */
  override readonly code = "session_expired";
  /** Whether it took effect. */
  override readonly applied: Applied;

  /** Creates the error; `applied` is `no` where no earlier attempt may have been applied. */
  constructor(message: string, applied: "no" | "unknown", options?: RaftErrorOptions) {
    super(message, options);
    this.applied = applied;
  }
}

/** No node that was asked is as fresh as `maxAgeMs` says. Allow an older state, or ask later. */
export class StaleReadError extends RaftError {
  /** Stable, also where class names are minified. */
  override readonly name = "StaleReadError";
  /** The word for programs. */
  override readonly code = "too_stale";
  /** Nothing took effect. */
  override readonly applied = "no";
}

/**
 * The cluster keeps its last changes, and what was asked for is older: a watch from there on, or a
 * read as of then. Read what there is now, and go on from that revision.
 */
export class RevisionCompactedError extends RaftError {
  /** Stable, also where class names are minified. */
  override readonly name = "RevisionCompactedError";
  /** The word for programs. */
  override readonly code = "compacted";
  /** Nothing took effect. */
  override readonly applied = "no";
  /** The first revision that is kept. */
  readonly keptFrom: Index;

  /** Creates the error. */
  constructor(keptFrom: Index, options?: RaftErrorOptions) {
    super(
      `The requested revision has been compacted: history is available from revision ${keptFrom}`,
      options,
    );
    this.keptFrom = keptFrom;
  }
}

/** The command was applied before, but its answer was too large to be remembered: do not repeat. */
export class AnswerForgottenError extends RaftError {
  /** Stable, also where class names are minified. */
  override readonly name = "AnswerForgottenError";
  /** The word for programs. */
  override readonly code = "answer_forgotten";
  /** It took effect. */
  override readonly applied = "yes";
}

/** An argument or an option cannot be meant; the message names it, and says what is wanted. */
export class InvalidRequestError extends RaftError {
  /** Stable, also where class names are minified. */
  override readonly name = "InvalidRequestError";
  /** The word for programs. */
  override readonly code = "invalid_request";
  /** Nothing took effect. */
  override readonly applied = "no";
}

/**
 * What a request was refused for: room on the disks or in the quota, a share that is left for this
 * client, or an upgrade of all nodes.
 */
export type Lack = "nothing" | "room" | "share" | "upgrade";

/** The request is understood and would do harm now: `why` says how, `fix` what can be done. */
export class RefusedError extends RaftError {
  /** Stable, also where class names are minified. */
  override readonly name = "RefusedError";
  /** The word for programs. */
  override readonly code = "refused";
  /** Nothing took effect. */
  override readonly applied = "no";
  /** The reasons with their numbers, a line each. */
  readonly why: readonly string[];
  /** What there would have to be. */
  readonly lacks: Lack;

  /** Creates the error; `message` says what was refused, `why` what would have become of it. */
  constructor(
    message: string,
    why: readonly string[],
    options: RaftErrorOptions & { readonly lacks?: Lack } = {},
  ) {
    super(message, options);
    this.why = why;
    this.lacks = options.lacks ?? "nothing";
  }
}

/** Another change of the members is under way. Ask again when it has ended. */
export class ChangeInProgressError extends RaftError {
  /** Stable, also where class names are minified. */
  override readonly name = "ChangeInProgressError";
  /** The word for programs. */
  override readonly code = "change_in_progress";
  /** Nothing took effect. */
  override readonly applied = "no";
}

/** What the request names does not exist, such as a member. */
export class NotFoundError extends RaftError {
  /** Stable, also where class names are minified. */
  override readonly name = "NotFoundError";
  /** The word for programs. */
  override readonly code = "not_found";
  /** Nothing took effect. */
  override readonly applied = "no";
}

/** No endpoint answered at all, and nothing was sent. Check the addresses, and that nodes run. */
export class UnreachableError extends RaftError {
  /** Stable, also where class names are minified. */
  override readonly name = "UnreachableError";
  /** The word for programs. */
  override readonly code = "unreachable";
  /** Nothing took effect. */
  override readonly applied = "no";
}

/**
 * The request was sent and its response was lost, or a retry with a `commandId` has failed. Retry a
 * command with its `commandId`.
 */
export class UnknownOutcomeError extends RaftError {
  /** Stable, also where class names are minified. */
  override readonly name = "UnknownOutcomeError";
  /** The word for programs. */
  override readonly code = "unknown_outcome";
  /** It may have taken effect. */
  override readonly applied = "unknown";
  /**
   * Why a retry with a `commandId` was not applied, such as a `NoQuorumError` or a `RefusedError`.
   * Absent if this attempt itself may have been applied.
   */
  declare readonly attemptError?: RaftError;

  /** Creates the error. */
  constructor(
    message?: Words,
    options: RaftErrorOptions & { readonly attemptError?: RaftError } = {},
  ) {
    super(message, options);
    const { attemptError } = options;
    if (attemptError !== undefined) Object.assign(this, { attemptError });
  }
}

/**
 * The `AbortSignal` of the request was aborted before there was an answer. A command that was sent
 * by then may have been applied: see `applied`.
 */
export class AbortedError extends RaftError {
  /** The name that the platform gives such errors. */
  override readonly name = "AbortError";
  /** The word for programs. */
  override readonly code = "aborted";
  /** Whether it took effect. */
  override readonly applied: "no" | "unknown";
  /** What the signal gives as its reason. */
  readonly reason: unknown;

  /** Creates the error; `applied` is `no` where nothing was sent that changes anything. */
  constructor(signal: AbortSignal, applied: "no" | "unknown", options?: ErrorOptions) {
    const { reason } = signal;
    const why = reason instanceof Error ? reason.message : String(reason);
    const outcome = applied === "no" ? "nothing was applied" : "it may have been applied";
    super(`The request was aborted, and ${outcome}: ${why}`, options);
    this.applied = applied;
    this.reason = reason;
  }
}

/**
 * Who was asked refuses this node or client: another cluster, another data directory under the same
 * id, a member that was removed; or a request that neither the role in its certificate nor the
 * access rules of the cluster allow.
 */
export class DeniedError extends RaftError {
  /** Stable, also where class names are minified. */
  override readonly name = "DeniedError";
  /** The word for programs. */
  override readonly code = "denied";
  /** `unknown` for a retry with a `commandId`, because an earlier attempt may have been applied. */
  override readonly applied: "no" | "unknown";

  /** Creates the error. */
  constructor(
    message?: Words,
    options: RaftErrorOptions & { readonly applied?: "no" | "unknown" } = {},
  ) {
    super(message, options);
    this.applied = options.applied ?? "no";
  }
}

/** A node failed on the request in a way that it has no word for; its log says more. */
export class InternalError extends RaftError {
  /** Stable, also where class names are minified. */
  override readonly name = "InternalError";
  /** The word for programs. */
  override readonly code = "internal";
  /** What the node said. */
  override readonly applied: Applied;

  /** Creates the error with what the node said of the outcome. */
  constructor(message: string, applied: Applied, options?: RaftErrorOptions) {
    super(message, options);
    this.applied = applied;
  }
}

/** Bytes do not form a valid message. Those from the network cost their connection, no more. */
export class ProtocolError extends RaftError {
  /** Stable, also where class names are minified. */
  override readonly name = "ProtocolError";
  /** The word for programs. */
  override readonly code = "protocol";
  /** Nothing took effect. */
  override readonly applied = "no";
}

/** Stored bytes cannot be trusted, or the data directory cannot be used: the node does not run. */
export class BadDataError extends RaftError {
  /** Stable, also where class names are minified. */
  override readonly name = "BadDataError";
  /** The word for programs. */
  override readonly code = "bad_data";
  /** Nothing took effect. */
  override readonly applied = "no";

  /** Creates the error; `message` names file, offset and index where they are known. */
  constructor(message: string, fix: readonly Words[], options?: ErrorOptions & CodedReason) {
    super(message, { ...options, fix });
  }
}

/**
 * The state machine of the application failed on an entry of the log: it threw, or answered with
 * something else than bytes. A replica that skips an entry differs from others, so the node is
 * stuck, and an alarm says this; the only member of a cluster stops with it. It comes to the same
 * entry when it is started again: start it with a machine that can apply it.
 */
export class StateMachineError extends RaftError {
  /** Stable, also where class names are minified. */
  override readonly name = "StateMachineError";
  /** The word for programs. */
  override readonly code = "state_machine_failed";
  /** The entry is committed, and how far the machine came with it nobody can tell. */
  override readonly applied = "unknown";
  /** The entry. */
  readonly index: Index;

  /** Creates the error; what the machine threw is its cause. */
  constructor(index: Index, reason: string, options?: ErrorOptions) {
    super(`Cannot apply entry ${index}: ${reason}`, options);
    this.index = index;
  }
}

/**
 * The storage failed under a running node: it stops and says why. It does not come to this where
 * memory holds what is to be written, as with snapshots and spare segments: those are made anew.
 * Nor where only room or open files are lacking: what needs them waits.
 */
export class StorageError extends RaftError {
  /** Stable, also where class names are minified. */
  override readonly name = "StorageError";
  /** The word for programs. */
  override readonly code = "storage_failed";
  /** Nothing took effect. */
  override readonly applied = "no";
}

/** Where something was thrown: the first lines of its stack. */
export function placesOf(thrown: unknown): string[] {
  const stack = (thrown as Partial<Error> | null)?.stack;
  if (typeof stack !== "string") return [];
  return stack.split("\n").map((line) => line.trim()).filter((line) => line.startsWith("at "))
    .slice(0, 3);
}
