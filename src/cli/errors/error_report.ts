/**
 * Converts any thrown value into the CLI's error report, and formats the report as text or JSON.
 */
import { cliText } from "../../base/advice.ts";
import { AssertionError } from "../../base/assert.ts";
import { isEmptyNode, probeFailureCodeOf } from "../../client/pending/probe_failure.ts";
import {
  type EndpointObservation,
  leaderlessMajority,
  type RequestReport,
  requestReportOf,
  unreachableLeader,
} from "../../client/pending/request_report.ts";
import { seeHelp, UsageError } from "../../base/usage_error.ts";
import {
  AnswerForgottenError,
  type Applied,
  asError,
  BadDataError,
  ChangeInProgressError,
  DeniedError,
  errorText,
  InternalError,
  InvalidRequestError,
  LeadershipLostError,
  NoQuorumError,
  NotFoundError,
  NotLeaderError,
  OverloadedError,
  ProtocolError,
  RaftError,
  RefusedError,
  RequestExpiredError,
  RevisionCompactedError,
  SessionExpiredError,
  ShutdownError,
  StaleReadError,
  StateMachineError,
  StorageError,
  TooLargeError,
  UnknownOutcomeError,
  UnreachableError,
} from "../../base/errors.ts";
import type { CodedReason } from "../../base/reason_codes.ts";
import { FileError, LockedError, NetworkError } from "../../base/runtime/runtime.ts";
import { redactTokens } from "../../base/text/without_tokens.ts";
import { formatRequestId } from "../../wire/messages/command_id.ts";
import { printableLines } from "../bytes_text.ts";
import { type JsonObject, NoSuchFieldError } from "../format/json.ts";
import { displayWidth } from "../format/text_width.ts";
import { type Style, wrapMessage } from "../format/style.ts";
import { denialAdviceFor } from "./denial_advice.ts";
import { CommandFailure, ExitCode, exitCodeName } from "./exit_codes.ts";
import { findFileFailure } from "./file_failure.ts";
import { withRetryAdvice } from "./retry_advice.ts";
import { otherStoreFix } from "./store_advice.ts";
import { explainNoResponse } from "./unanswered.ts";

export interface ErrorReport {
  readonly exit: ExitCode;
  /** The name of the exit code, such as `no_quorum`. */
  readonly code: string;
  readonly applied: Applied;
  readonly message: string;
  readonly why: readonly string[];
  readonly fix: readonly string[];
  readonly retryable: boolean;
  /** The id with which a write of unknown outcome can be retried safely. */
  readonly requestId?: string;
  /** Identifies the cause more precisely than `code`, such as `request_id_reused`. */
  readonly reasonCode?: string;
}

export interface FailedCommand {
  readonly isWrite: boolean;
  /** True if the command sends several writes, which one `--request-id` cannot cover. */
  readonly hasManyRequests?: boolean;
  readonly requestId?: string;
  /** Undefined if the error occurred before the command was identified. */
  readonly name?: string;
  /** True if the command passes on a program's exit code. Its own failures then use code 125. */
  readonly returnsProgramCode?: boolean;
}

/** The report fields for an error class. `complete` fills in the others. */
type ErrorReportFields = Partial<ErrorReport> & Pick<ErrorReport, "exit">;

type ErrorReportMapper = (error: Error, command: FailedCommand) => ErrorReportFields;

/** With a request id, an earlier attempt may have been applied. */
function notAppliedText({ requestId }: FailedCommand): string {
  return requestId === undefined ? "your write was not applied" : "this attempt was not applied";
}

function outcomeText(command: FailedCommand): string {
  if (command.name === "sql") return "the request was not served, and changed nothing";
  return command.isWrite ? notAppliedText(command) : "the request could not be served";
}

/** Formats ids as `2`, `2 or 3`, or `2, 3 or 4`. */
export function listIds(ids: readonly number[], word: "and" | "or"): string {
  const last = ids.at(-1);
  const others = ids.slice(0, -1).join(", ");
  return others === "" ? `${last}` : `${others} ${word} ${last}`;
}

function networkAdvice(report: RequestReport | null): readonly string[] {
  const ids = leaderlessMajority(report?.observations ?? []).flatMap(({ id }) => id ?? []);
  if (ids.length < 2) return [];
  return [
    `check that nodes ${listIds(ids, "and")} can reach each other: together they can elect a ` +
    "leader",
  ];
}

/** Learners are omitted, because they do not count towards the quorum. */
function startVotersAdvice(report: RequestReport | null): string {
  const voters = (report?.observations ?? []).filter(({ voter }) => voter !== false);
  const missing = voters.filter(({ reached, failure }) => !reached && !isEmptyNode(failure));
  const ids = missing.flatMap(({ id }) => id ?? []);
  if (ids.length > 0) return `start node ${listIds(ids, "or")}, then try again`;
  if (missing.length > 0) {
    return `start the node at ${missing.map(({ address }) => address).join(", ")}, then try again`;
  }
  const empty = voters.filter(({ failure, waits }) => isEmptyNode(failure) || waits === true);
  if (empty.length > 0 && empty.length < voters.length && 2 * empty.length >= voters.length) {
    return "a voter without data cannot vote: use the original data directory at " +
      `${empty.map(({ address }) => address).join(" or ")}; if the data is lost, see: raft health`;
  }
  return "wait for an election and try again, or connect to another node with -e; see: raft status";
}

/** True if a leader and all voters responded, so the request only timed out. */
function isReachableButSlow(report: RequestReport | null): boolean {
  if (report === null) return false;
  const { observations } = report;
  return observations.every(({ reached, voter }) => reached || voter === false) &&
    observations.some(({ isLeader }) => isLeader);
}

function staleReadAdvice({ isWrite, name = "" }: FailedCommand): string[] {
  const needsLeader = isWrite || /^(?:sql (?!export)|work )/.test(name);
  return needsLeader
    ? []
    : ["to read possibly outdated data from one node, add --consistency stale"];
}

/** The leader is running, so the advice is about connectivity. */
function explainLeaderUnreachable(
  { id, address }: EndpointObservation,
  report: RequestReport,
  command: FailedCommand,
): ErrorReportFields {
  return {
    exit: ExitCode.noQuorum,
    message: `the leader is unreachable from this client: ${outcomeText(command)}`,
    why: report.why,
    fix: [
      `allow connections from this machine to node ${id} at ${address}, and to the other nodes, ` +
      "because any of them can become leader",
      "if you use port forwarding, list an endpoint for every node: -e HOST:PORT,HOST:PORT,…",
      "or run the command on a machine that can reach all nodes",
      ...staleReadAdvice(command),
    ],
    retryable: true,
  };
}

function notJoinedAdvice(report: RequestReport | null): readonly string[] | null {
  const observations = report?.observations ?? [];
  const responded = observations.filter(({ reached }) => reached);
  if (responded.length === 0 || responded.some(({ waits }) => waits !== true)) return null;
  const hasMissing = observations.some(({ reached, voter }) => !reached && voter !== false);
  return [
    hasMissing
      ? startVotersAdvice(report)
      : "if the cluster is already running, send the request to one of its members: -e HOST:PORT",
    "a node serves no requests until it has joined or formed its cluster: if it keeps waiting, " +
    "check its log and the addresses in its --join or --peers",
  ];
}

const STALE_SQL_ADVICE =
  "to read or copy possibly outdated data: raft sql SQL --consistency stale, or " +
  "raft sql export FILE --consistency stale";

function explainNoQuorum(error: Error, command: FailedCommand): ErrorReportFields {
  const { isWrite } = command;
  const report = requestReportOf(error);
  const lostLeader = report === null ? null : unreachableLeader(report.observations);
  if (report !== null && lostLeader !== null) {
    return explainLeaderUnreachable(lostLeader, report, command);
  }
  const isLed = isReachableButSlow(report);
  // Without a report, the error comes from a single node and does not prove that there is no
  // leader.
  const what = isLed
    ? "the leader did not respond in time"
    : report === null
    ? "the cluster did not respond in time"
    : "no leader";
  const isOther = isLed || report === null;
  return {
    exit: ExitCode.noQuorum,
    message: isOther && !isWrite ? what : `${what}: ${outcomeText(command)}`,
    why: report?.why ?? [error.message],
    fix: notJoinedAdvice(report) ?? [
      ...(isOther ? [] : networkAdvice(report)),
      isOther
        ? "a node that has just started must replay its log first: wait longer with --timeout " +
          "1m, or see: raft status"
        : startVotersAdvice(report),
      ...staleReadAdvice(command),
      ...(command.name === "sql" ? [STALE_SQL_ADVICE] : []),
    ],
    retryable: true,
  };
}

/** Lists the nodes only if a missing voter or leader may have caused the backlog. */
function explainOverloaded(error: Error): ErrorReportFields {
  const report = requestReportOf(error);
  const sharedCode = "a node or this client is overloaded, which is also reported as no_quorum " +
    "(exit code 6)";
  return {
    exit: ExitCode.noQuorum,
    why: isReachableButSlow(report)
      ? [`the leader is reachable; ${sharedCode}`]
      : [sharedCode, ...report?.why ?? []],
    fix: ["try again later, with fewer concurrent requests"],
    retryable: true,
  };
}

/** A node is stuck if its state machine threw an exception at a log entry. */
function stuckDetailsOf(error: Error & CodedReason): { reason: string; advice: string } | null {
  const [reason, advice] = error.reasonCode === "node_stuck" ? error.reasonArgs ?? [] : [];
  return reason === undefined || advice === undefined ? null : { reason, advice };
}

function explainUnknownOutcome(
  error: Error,
  { hasManyRequests }: FailedCommand,
): ErrorReportFields {
  const report = requestReportOf(error);
  const requestId = report?.commandId ? formatRequestId(report.commandId) : undefined;
  const stuck = stuckDetailsOf(error);
  const repeat = hasManyRequests === true
    ? []
    : [`repeat the same command with --request-id ${requestId}: it is never applied twice`];
  return {
    exit: ExitCode.unknownOutcome,
    message: stuck === null
      ? "the response was lost: your write may have been applied"
      : "the nodes are stuck at a log entry: your write may be applied after they are repaired",
    why: stuck === null ? [error.message, ...report?.why ?? []] : [stuck.reason],
    fix: [
      ...(stuck === null ? [] : [stuck.advice]),
      ...(requestId === undefined
        ? ["read the key to check whether the write was applied"]
        : repeat),
    ],
    retryable: requestId !== undefined,
    ...(requestId === undefined ? {} : { requestId }),
  };
}

/** If the nodes are stuck, the request itself is valid, so the exit code is a retryable one. */
function explainRefused(error: Error, command: FailedCommand): ErrorReportFields {
  const stuck = stuckDetailsOf(error);
  const seeStatus = "check the cluster: raft status";
  if (stuck === null) return { exit: ExitCode.refused, fix: [seeStatus] };
  return {
    exit: ExitCode.noQuorum,
    message: `the nodes are stuck at a log entry: ${outcomeText(command)}`,
    why: [stuck.reason],
    fix: [stuck.advice, seeStatus],
    retryable: true,
  };
}

function explainUnreachable(error: Error & CodedReason, command: FailedCommand): ErrorReportFields {
  const report = requestReportOf(error);
  const codes = report?.observations.map(({ failure }) => failure?.code);
  const { messagePrefix, fix } = explainNoResponse(codes ?? [probeFailureCodeOf(error.reasonCode)]);
  const appliedText = command.requestId === undefined
    ? "nothing was applied"
    : notAppliedText(command);
  return {
    exit: ExitCode.unreachable,
    message: `${messagePrefix}: ${appliedText}`,
    why: report?.why ?? [error.message],
    fix,
    retryable: true,
  };
}

function explainResultExpired(error: Error): ErrorReportFields {
  return {
    exit: ExitCode.failed,
    message: "your write was applied, but its result is no longer available",
    why: [error.message, ...requestReportOf(error)?.why ?? []],
    fix: ["read the key to see the result; do not repeat the write with a different request id"],
  };
}

/** The first matching class is used. */
const mappers: readonly (readonly [
  abstract new (...args: never[]) => Error,
  ErrorReportFields | ErrorReportMapper,
])[] = [
  [UsageError, (_, { name }) => ({ exit: ExitCode.usage, fix: [seeHelp(name)] })],
  [CommandFailure, (error) => {
    const { exit, applied, isRetryable } = error as CommandFailure;
    return { exit, applied, retryable: isRetryable };
  }],
  [NoSuchFieldError, { exit: ExitCode.notFound, applied: "yes" }],
  [UnreachableError, explainUnreachable],
  [NoQuorumError, explainNoQuorum],
  [NotLeaderError, explainNoQuorum],
  [UnknownOutcomeError, explainUnknownOutcome],
  [LeadershipLostError, explainUnknownOutcome],
  [AnswerForgottenError, explainResultExpired],
  [OverloadedError, explainOverloaded],
  [ShutdownError, {
    exit: ExitCode.noQuorum,
    fix: ["try again: another node will take over"],
    retryable: true,
  }],
  [StaleReadError, {
    exit: ExitCode.noQuorum,
    fix: [
      "find the unreachable nodes with raft status, and start or reconnect them",
      "if you set a maximum age, increase it: --consistency stale:MAX_AGE",
    ],
    retryable: true,
  }],
  [RefusedError, explainRefused],
  [ChangeInProgressError, (error) => ({
    exit: ExitCode.condition,
    message: "the cluster cannot change its members yet: this change was not made",
    why: [error.message],
    fix: [
      "try again later; to see the changes in progress: raft member ls",
      "if the error persists, see: raft health",
    ],
    retryable: true,
  })],
  [NotFoundError, (_, { name }) => ({
    exit: ExitCode.notFound,
    why: [],
    // These commands read a snapshot or the log, which the node may compact at the same time.
    fix: /^(?:rehearse|snapshot|backup)\b/.test(name ?? "")
      ? ["the node may have deleted this data while the command was reading it: try again"]
      : ["list the members: raft member ls"],
  })],
  [RevisionCompactedError, {
    exit: ExitCode.notFound,
    fix: ["read the current data, and continue from its revision"],
  }],
  [RequestExpiredError, {
    exit: ExitCode.refused,
    fix: [
      "read the key to check whether the write was applied; request ids expire after at " +
      "most 15 minutes",
    ],
  }],
  [SessionExpiredError, {
    exit: ExitCode.refused,
    fix: [
      "open a new session; if the outcome of a write is unknown, read the key before you repeat it",
    ],
  }],
  [TooLargeError, {
    exit: ExitCode.refused,
    fix: [
      "keys are limited to 64KiB and values to 8MiB: store large data elsewhere, and save a " +
      "reference to it",
    ],
  }],
  [InvalidRequestError, (_, { name }) => ({ exit: ExitCode.usage, fix: [seeHelp(name)] })],
  [DeniedError, (error) => ({
    exit: ExitCode.denied,
    fix: denialAdviceFor(error as DeniedError),
  })],
  [BadDataError, { exit: ExitCode.badData }],
  [LockedError, (error) => {
    const { holderPid, untestedFile, fix: ownFix } = error as LockedError;
    if (untestedFile !== undefined) return { exit: ExitCode.badData, fix: ownFix };
    const holder = holderPid === null ? "another process" : `process ${holderPid}`;
    const fix = [
      `${holder} is using the data directory, and is probably a running node: choose another ` +
      "--data",
      "before you stop that node, check that the other nodes are a quorum without it: raft status",
    ];
    return { exit: ExitCode.badData, fix };
  }],
  [StorageError, (error) =>
    findFileFailure(error) ?? {
      exit: ExitCode.badData,
      fix: ["check the disk, then restart the node: it verifies its stored data at startup"],
    }],
  [FileError, (error) => findFileFailure(error) ?? { exit: ExitCode.failed }],
  [NetworkError, { exit: ExitCode.failed, retryable: true }],
  [InternalError, (error) => {
    const { cause, applied } = error as InternalError;
    // The cluster runs a different state machine than this command expects.
    if (cause instanceof ProtocolError && applied === "no") return { exit: ExitCode.refused };
    return { exit: ExitCode.failed, fix: ["see that node's log for details"] };
  }],
];

const REPORT_IT = "this is a bug: please report it with the output of raft version -o json";

function describeUnexpected(error: Error): string {
  if (error instanceof AssertionError) {
    return `an internal check failed, which is a bug in raft (${error.message})`;
  }
  if (error instanceof ProtocolError) return `received malformed data (${error.message})`;
  return `${error.name}: ${error.message}`;
}

/** The error's own advice replaces the generic advice of its class. */
function buildErrorReport(
  error: Error,
  fields: ErrorReportFields,
  { name, returnsProgramCode }: FailedCommand,
): ErrorReport {
  const { why } = error as Error & Partial<Pick<ErrorReport, "why">>;
  const { reasonCode } = error as Error & CodedReason;
  const { message, fix } = errorText(error);
  const preservesExitCode = error instanceof CommandFailure && error.preservesExitCode;
  const report: ErrorReport = {
    applied: error instanceof RaftError ? error.applied : "no",
    message: cliText(message),
    // If a node gave a final response, the state of the other endpoints is irrelevant.
    why: why ?? (fields.retryable === true ? requestReportOf(error)?.why ?? [] : []),
    retryable: false,
    ...(reasonCode && { reasonCode }),
    ...fields,
    fix: otherStoreFix(error, name) ?? (fix.length > 0 ? fix.map(cliText) : fields.fix ?? []),
    code: exitCodeName(fields.exit),
    exit: returnsProgramCode === true && fields.exit < ExitCode.lost && !preservesExitCode
      ? ExitCode.ownFailure
      : fields.exit,
  };
  return {
    ...report,
    message: redactTokens(report.message),
    why: report.why.map(redactTokens),
    fix: report.fix.map(redactTokens),
  };
}

export function toErrorReport(
  thrown: unknown,
  command: FailedCommand = { isWrite: false },
): ErrorReport {
  const error = asError(thrown);
  for (const [type, map] of mappers) {
    if (!(error instanceof type)) continue;
    const report = buildErrorReport(
      error,
      typeof map === "function" ? map(error, command) : map,
      command,
    );
    return withRetryAdvice(report, { error, requestId: command.requestId });
  }
  const isDefect = !(error instanceof RaftError) || error instanceof StateMachineError ||
    error instanceof ProtocolError;
  const stack = (error.stack ?? "").split("\n").slice(1, 4).map((line) => line.trim());
  return buildErrorReport(error, {
    exit: ExitCode.failed,
    // An unexpected error may have occurred after the write was applied.
    ...(isDefect ? { applied: command.isWrite ? "unknown" as const : "no" as const } : {}),
    message: describeUnexpected(error),
    why: isDefect ? stack : [],
    fix: isDefect ? [REPORT_IT] : [],
  }, command);
}

export function errorDocument(report: ErrorReport): { readonly error: JsonObject } {
  const { exit, code, applied, message, why, fix, retryable, requestId, reasonCode } = report;
  const error = {
    code,
    exit,
    applied,
    message,
    why,
    fix,
    retryable,
    ...(reasonCode && { reasonCode }),
  };
  return { error: requestId === undefined ? error : { ...error, requestId } };
}

/** The column at which the `[code, exit N]` tag starts, if the message is short enough. */
const CODE_COLUMN = 66;

/** The column at which the text after `why:` and `fix:` starts. */
const TEXT_COLUMN = 8;

function formatLabeledBlock(label: string, texts: readonly string[], { width }: Style): string {
  return texts
    .flatMap((text) => printableLines(text).split("\n"))
    .map((line, position) => {
      const start = `  ${(position === 0 ? label : "").padEnd(TEXT_COLUMN - 2)}`;
      return `${start}${wrapMessage(line, { width, used: TEXT_COLUMN, indent: TEXT_COLUMN })}\n`;
    })
    .join("");
}

/** Formats the report as text in the `error / why / fix` layout. */
export function formatErrorText(report: ErrorReport, style: Style): string {
  const label = "error:";
  const code = `[${report.code}, exit ${report.exit}]`;
  const { width } = style;
  const text = printableLines(report.message);
  const message = wrapMessage(` ${text}`, { width, used: label.length, indent: 2 });
  const lines = `${label}${message}`.split("\n");
  const lastColumns = displayWidth(lines.at(-1)!);
  const column = Math.min(CODE_COLUMN, width - code.length);
  const gap = lastColumns + 2 + code.length > width
    ? `\n${" ".repeat(Math.max(2, column))}`
    : " ".repeat(Math.max(2, column - lastColumns));
  return `${style.red(style.bold(label))}${message}${gap}${style.dim(code)}\n` +
    formatLabeledBlock("why:", report.why, style) + formatLabeledBlock("fix:", report.fix, style);
}
