/**
 * The work that lasts as long as a lease lives: running the program behind `--`, or only holding
 * what hangs on the lease until somebody ends that.
 *
 * @module
 */
import { LeaseNotFoundError } from "../../../client/key_value/key_value_answer.ts";
import { isPermanentRefusal, type KeptLease } from "../../../client/recipes/kept_lease.ts";
import { UsageError } from "../../../core/config/usage_error.ts";
import { DeniedError } from "../../../base/errors.ts";
import type { CommandContext, CommandResult } from "../command.ts";
import { denialAdviceFor } from "../errors/denial_advice.ts";
import { CommandFailure, ExitCode } from "../errors/exit_codes.ts";
import { onStopSignals } from "../terminal.ts";
import { type GuardedChildOptions, startGuardedChild } from "./guarded_child.ts";

/** What hangs on a lease. */
export interface Held {
  /** What it is called, such as `lock "backup"`. */
  readonly what: string;
  readonly lease: KeptLease;
}

/** The program behind `--`. */
export type Program = Pick<GuardedChildOptions, "command" | "environment">;

/** Whether it is gone already, and not only out of reach. */
function isGone({ lost }: KeptLease): boolean {
  return lost.aborted && lost.reason instanceof LeaseNotFoundError;
}

function lostFailure({ what, lease }: Held, exit: ExitCode): CommandFailure {
  const reason = lease.lost.reason as Error | undefined;
  return new CommandFailure(`${what} was lost`, {
    exit,
    why: [
      isGone(lease)
        ? "its lease was revoked, or expired while this machine was paused"
        : reason?.message ?? "its lease was not renewed in time",
    ],
    fix: isGone(lease)
      ? []
      : reason instanceof DeniedError
      ? denialAdviceFor(reason)
      : ["check for unreachable nodes: raft status", "to tolerate longer outages: --ttl 30s"],
    isRetryable: true,
    cause: reason,
  });
}

/**
 * Runs a program, and returns its code once neither it nor what it has started works any more.
 *
 * @throws {CommandFailure} If what it needs was lost; then it was ended.
 */
export async function runWithLease(
  { host, talk, isInShell }: CommandContext,
  held: Held,
  program: Program,
): Promise<CommandResult> {
  if (isInShell) throw new UsageError("Cannot run an external command inside raft shell");
  const { what, lease } = held;
  const { lost } = lease;
  const child = startGuardedChild(host, {
    ...program,
    lease,
    what,
    onOutOfReach: (who) =>
      talk(
        `${who} runs as another user, so raft may be unable to stop it if ${what} is lost: ` +
          "run sudo raft … -- CMD instead of raft … -- sudo CMD",
      ),
    onLeftovers: () =>
      talk(`the command exited, but its child processes are still running: ${what} is still held`),
  });
  const release = lease.onRenewal(child.renewed);
  // Where the cluster is only out of reach, there is time to end in good order.
  const react = (): void => {
    if (isGone(lease)) child.kill();
    else if (isPermanentRefusal(lost.reason)) child.stop();
  };
  lost.addEventListener("abort", react);
  react();
  const code = await child.ended;
  release();
  // Where this process stood still, its timers may be later than the partner was.
  const isLate = child.isCutShort || lease.remainingMs * 3 <= lease.ttlMs;
  if (lost.aborted || isLate) throw lostFailure(held, ExitCode.lost);
  if (code === null) {
    const message = "the command was stopped because its supervisor process was killed";
    throw new CommandFailure(message, { exit: ExitCode.ownFailure });
  }
  return { document: { exit: code }, exit: code, isPrinted: true };
}

/**
 * Waits until a signal or the end of a pipe says that it is enough.
 *
 * @throws {CommandFailure} If it was lost before.
 */
export async function holdLease(context: CommandContext, held: Held): Promise<void> {
  const { standardInput } = context.host;
  const { lost } = held.lease;
  await new Promise<void>((resolve) => {
    onStopSignals(context, () => resolve());
    lost.addEventListener("abort", () => resolve());
    if (standardInput.isPipe) standardInput.onEnd(resolve);
  });
  if (lost.aborted) throw lostFailure(held, ExitCode.condition);
}
