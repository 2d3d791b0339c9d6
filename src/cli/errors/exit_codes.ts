/**
 * The exit codes of the CLI, and the error that carries an exit code. Scripts depend on these
 * codes, so they must stay stable.
 *
 * @module
 */
import type { Applied } from "../../base/errors.ts";

export interface ExitCodeMeaning {
  readonly code: number;
  readonly name: string;
  readonly meaning: string;
  readonly retry: string;
  readonly advice: readonly string[];
}

export const ExitCode = {
  ok: 0,
  failed: 1,
  usage: 2,
  notFound: 3,
  condition: 4,
  unreachable: 5,
  noQuorum: 6,
  unknownOutcome: 7,
  denied: 8,
  badData: 9,
  refused: 10,
  /** Codes 123 to 125 are used only by commands that run a program given after `--`. */
  lost: 123,
  notAcquired: 124,
  ownFailure: 125,
} as const;

export type ExitCode = (typeof ExitCode)[keyof typeof ExitCode];

/** What a shell reports for SIGPIPE (128 + 13). Used if the output pipe is closed early. */
export const BROKEN_PIPE_EXIT = 141;

/** Exit codes 0 to 10, in ascending order. */
export const exitCodeMeanings: readonly ExitCodeMeaning[] = [
  {
    code: ExitCode.ok,
    name: "ok",
    meaning: "Success: the command completed, the item was found, or the cluster is healthy",
    retry: "not needed",
    advice: [],
  },
  {
    code: ExitCode.failed,
    name: "failed",
    meaning: "An unexpected error, or a write was applied but its result is no longer available",
    retry: "maybe",
    advice: [
      "read the error message for the cause",
      "if it looks like a bug, report it with that message",
    ],
  },
  {
    code: ExitCode.usage,
    name: "usage",
    meaning: "A flag, argument or configuration is invalid; nothing was sent",
    retry: "no",
    advice: ["see: raft help COMMAND", "see where a value comes from: raft config show --explain"],
  },
  {
    code: ExitCode.notFound,
    name: "not_found",
    meaning: "The key, member, revision or file does not exist",
    retry: "no",
    advice: [
      "list what exists: raft ls, raft member ls",
      "print a default value instead: raft get KEY --default V",
    ],
  },
  {
    code: ExitCode.condition,
    name: "condition",
    meaning: "A condition was not met: a comparison failed, the key exists, the cluster is " +
      "degraded (health), the timeout expired (wait), another membership change is in progress " +
      "(member), a typed handler threw (propose, query), or the new code failed a check (rehearse)",
    retry: "depends on the condition",
    advice: [
      "read the current value: raft get KEY -o json",
      "check the cluster: raft health",
      "for raft member: wait until the other change finishes (raft member ls), then try again",
    ],
  },
  {
    code: ExitCode.unreachable,
    name: "unreachable",
    meaning: "No endpoint responded; nothing was applied",
    retry: "yes",
    advice: [
      "check the addresses: --endpoints or RAFT_ENDPOINTS",
      "check that a node is running; to start a local test cluster: raft demo",
    ],
  },
  {
    code: ExitCode.noQuorum,
    name: "no_quorum",
    meaning: "A node responded, but there was no leader or no quorum before the timeout, or " +
      "the cluster was too busy; the request was not applied",
    retry: "yes",
    advice: [
      "find the unreachable nodes: raft status",
      "start those nodes, then try again",
      "if a majority of the disks is permanently lost: raft help recover",
    ],
  },
  {
    code: ExitCode.unknownOutcome,
    name: "unknown_outcome",
    meaning: "The request was sent, but the response was lost; it may have been applied",
    retry: "only with the request id from the error message",
    advice: [
      "repeat the command with --request-id ID from the message: it is never applied twice",
      "if that retry fails, also with exit code 5 or 6, keep the id: the first attempt may " +
      "still be applied",
      "for raft member and raft transfer: check the result with raft member ls; these commands " +
      "are safe to repeat",
      "for a script of raft shell or raft sql: do not repeat the lines before the one that failed",
      "raft sql has no request ids: repeat only a change that is idempotent or inserts a unique key",
      "an id older than 15 minutes is rejected: in that case, read the key to check whether the " +
      "write was applied",
    ],
  },
  {
    code: ExitCode.denied,
    name: "denied",
    meaning: "Access was denied by the other side (TLS, certificate, wrong cluster, removed " +
      "member) or by this machine (file permissions, read-only file system)",
    retry: "no",
    advice: [
      "check that the endpoints belong to the intended cluster: raft status",
      "a removed member can rejoin with an empty data directory: raft start --join",
    ],
  },
  {
    code: ExitCode.badData,
    name: "bad_data",
    meaning: "Stored data cannot be used: checksum mismatch, corruption, unknown format " +
      "version, or the data directory is in use",
    retry: "no",
    advice: [
      "if the directory is in use, a node is probably running on it: choose another --data, " +
      "unless you intend to stop that node",
      "if the data is damaged, leave the node stopped and do not change its directory: an older " +
      "copy or an empty directory would lack votes and acknowledged writes",
      "list all damage and the repair steps: raft log verify DIR",
    ],
  },
  {
    code: ExitCode.refused,
    name: "refused",
    meaning: "The operation is unsafe without an explicit flag, a quota or disk is full, or the " +
      "request is too large",
    retry: "no",
    advice: [
      "keys are limited to 64KiB and values to 8MiB",
      "for raft member: first start the unreachable voters; with --force, the cluster has no " +
      "quorum until they are reachable",
      "if a disk is full, free some space: a running node resumes automatically within seconds",
      "if a flag overrides the refusal, the error message names it",
    ],
  },
];

/** With `-- CMD`, all other exit codes come from CMD itself. */
const programExitCodes: readonly ExitCodeMeaning[] = [
  { code: ExitCode.lost, name: "lost", meaning: "With -- CMD: the lock or lease was lost" },
  {
    code: ExitCode.notAcquired,
    name: "not_acquired",
    meaning: "With -- CMD: the lock was not acquired, or a due job was not run (once)",
  },
  { code: ExitCode.ownFailure, name: "own_failure", meaning: "With -- CMD: raft itself failed" },
  { code: 126, name: "not_executable", meaning: "With -- CMD: the command cannot be executed" },
  { code: 127, name: "command_not_found", meaning: "With -- CMD: the command does not exist" },
].map((code) => ({ ...code, retry: "it depends on the command", advice: [] }));

export const namedExitCodes: readonly ExitCodeMeaning[] = [
  ...exitCodeMeanings,
  ...programExitCodes,
];

export function exitCodeName(code: ExitCode): string {
  return namedExitCodes.find((meaning) => meaning.code === code)?.name ?? "failed";
}

export interface CommandFailureOptions extends ErrorOptions {
  readonly exit: ExitCode;
  /** Whether the command took effect. Default: `no`. */
  readonly applied?: Applied;
  readonly why?: readonly string[];
  readonly fix?: readonly string[];
  readonly isRetryable?: boolean;
  /**
   * True to use `exit` even with `-- CMD`. By default, such a command exits with code 125, because
   * the program may use the same codes as the CLI.
   */
  readonly preservesExitCode?: boolean;
}

/** An expected failure of a command, such as a missing key or a failed comparison. */
export class CommandFailure extends Error {
  override readonly name = "CommandFailure";
  readonly exit: ExitCode;
  readonly applied: Applied;
  readonly why: readonly string[];
  readonly fix: readonly string[];
  readonly isRetryable: boolean;
  readonly preservesExitCode: boolean;

  constructor(message: string, options: CommandFailureOptions) {
    super(message, options);
    this.exit = options.exit;
    this.applied = options.applied ?? "no";
    this.why = options.why ?? [];
    this.fix = options.fix ?? [];
    this.isRetryable = options.isRetryable ?? false;
    this.preservesExitCode = options.preservesExitCode ?? false;
  }
}
