/**
 * The exit codes of commands, which are a contract with every script, and the failure that carries
 * one.
 *
 * @module
 */
import type { Applied } from "../../../base/errors.ts";

/** What a code is called, what it means, and whether a script may try again. */
export interface ExitCodeMeaning {
  readonly code: number;
  readonly name: string;
  readonly meaning: string;
  readonly retry: string;
  /** What to do about it, one step an element. */
  readonly advice: readonly string[];
}

/** The codes by name. */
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
  /** These only where a command has run a program behind `--`, or was to. */
  lost: 123,
  notAcquired: 124,
  ownFailure: 125,
} as const;

/** One of the codes. */
export type ExitCode = (typeof ExitCode)[keyof typeof ExitCode];

/**
 * What a shell reports of a program that a broken pipe has ended: 128 and the number of SIGPIPE. So
 * ends what prints a copy of everything where its reader wanted no more of it.
 */
export const BROKEN_PIPE_EXIT = 141;

/** Every code, ascending. */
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
      "(member), or the new code failed a check (rehearse)",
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
      "start the missing nodes, then try again",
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
      "for raft member: first start the voters that are down; with --force, the cluster has no " +
      "quorum until they are up",
      "if a disk is full, free some space: a running node resumes automatically within seconds",
      "if a flag overrides the refusal, the error message names it",
    ],
  },
];

/** Codes that only appear behind `-- CMD`; the others are then those of CMD. */
const programExitCodes: readonly ExitCodeMeaning[] = [
  { code: ExitCode.lost, name: "lost", meaning: "With -- CMD: the lock or lease was lost" },
  {
    code: ExitCode.notAcquired,
    name: "not_acquired",
    meaning: "With -- CMD: the lock was not acquired",
  },
  { code: ExitCode.ownFailure, name: "own_failure", meaning: "With -- CMD: raft itself failed" },
  { code: 126, name: "not_executable", meaning: "With -- CMD: the command cannot be executed" },
  { code: 127, name: "command_not_found", meaning: "With -- CMD: the command does not exist" },
].map((code) => ({ ...code, retry: "it depends on the command", advice: [] }));

/** Every code that has a name. */
export const namedExitCodes: readonly ExitCodeMeaning[] = [
  ...exitCodeMeanings,
  ...programExitCodes,
];

/** The name of a code, such as `no_quorum`. */
export function exitCodeName(code: ExitCode): string {
  return namedExitCodes.find((meaning) => meaning.code === code)?.name ?? "failed";
}

/** What is known of a failed command. */
export interface CommandFailureOptions extends ErrorOptions {
  /** The code to end with. */
  readonly exit: ExitCode;
  /** Whether it took effect; `no` unless told. */
  readonly applied?: Applied;
  /** Why it failed, one line an element. */
  readonly why?: readonly string[];
  /** What to do about it, one step an element. */
  readonly fix?: readonly string[];
  /** Whether the same command may succeed later; false unless told. */
  readonly isRetryable?: boolean;
  /** Whether the code is the same where a program was to run, which may use it too. */
  readonly keepsExit?: boolean;
}

/** A command that could not do what it was asked, and knows why: not found, a failed compare. */
export class CommandFailure extends Error {
  override readonly name = "CommandFailure";
  readonly exit: ExitCode;
  readonly applied: Applied;
  readonly why: readonly string[];
  readonly fix: readonly string[];
  readonly isRetryable: boolean;
  readonly keepsExit: boolean;

  /** Creates the failure; `message` says what happened in one line. */
  constructor(message: string, options: CommandFailureOptions) {
    super(message, options);
    this.exit = options.exit;
    this.applied = options.applied ?? "no";
    this.why = options.why ?? [];
    this.fix = options.fix ?? [];
    this.isRetryable = options.isRetryable ?? false;
    this.keepsExit = options.keepsExit ?? false;
  }
}
