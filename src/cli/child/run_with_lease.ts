/**
 * Holds a resource that is attached to a lease, such as a lock. The resource is held either while
 * the command after `--` runs, or until the user ends the CLI process.
 *
 * @module
 */
import { LeaseNotFoundError } from "../../client/key_value/key_value_response.ts";
import { isPermanentRefusal, type KeptLease } from "../../client/recipes/kept_lease.ts";
import { UsageError } from "../../base/usage_error.ts";
import { DeniedError } from "../../base/errors.ts";
import type { CommandContext, CommandResult } from "../command.ts";
import { denialAdviceFor } from "../errors/denial_advice.ts";
import { CommandFailure, ExitCode } from "../errors/exit_codes.ts";
import { inheritedVariables } from "../line/cluster_selection.ts";
import { onStopSignals } from "../terminal.ts";
import { type GuardedChildOptions, startGuardedChild } from "./guarded_child.ts";

export interface HeldResource {
  /** The name of the resource for messages, such as `lock "backup"`. */
  readonly resourceLabel: string;
  readonly lease: KeptLease;
  /** How the user sets a longer TTL. Default: the flag `--ttl`. */
  readonly longerTtlHint?: string;
}

/** The external command given after `--`. */
export type Program = Pick<GuardedChildOptions, "command" | "environment" | "standby">;

/** False if the cluster is only unreachable and has not confirmed that the lease is gone. */
function isLeaseGone({ lost }: KeptLease): boolean {
  return lost.aborted && lost.reason instanceof LeaseNotFoundError;
}

function leaseLostError(held: HeldResource, exit: ExitCode): CommandFailure {
  const { resourceLabel, lease, longerTtlHint = "--ttl 30s" } = held;
  const reason = lease.lost.reason as Error | undefined;
  return new CommandFailure(`${resourceLabel} was lost`, {
    exit,
    why: [
      isLeaseGone(lease)
        ? "its lease was revoked, or expired while this machine was paused"
        : reason?.message ?? "its lease was not renewed in time",
    ],
    fix: isLeaseGone(lease) ? [] : reason instanceof DeniedError ? denialAdviceFor(reason) : [
      "check for unreachable nodes: raft status",
      `to tolerate longer outages: ${longerTtlHint}`,
    ],
    isRetryable: true,
    cause: reason,
  });
}

/**
 * Runs a command while a lease is held. Returns its exit code after it and all its descendants have
 * exited.
 *
 * @throws {CommandFailure} If the lease was lost. The command has then been stopped.
 */
export async function runWithLease(
  context: CommandContext,
  held: HeldResource,
  program: Program,
): Promise<CommandResult> {
  const { host, info, isInShell } = context;
  if (isInShell) throw new UsageError("Cannot run an external command inside raft shell");
  const { resourceLabel, lease } = held;
  const { lost } = lease;
  const child = startGuardedChild(host, {
    command: program.command,
    environment: { ...inheritedVariables(context), ...program.environment },
    standby: program.standby,
    lease,
    resourceLabel,
    onUnstoppable: (who) =>
      info(
        `${who} runs as another user, so raft may be unable to stop it if ${resourceLabel} is lost: ` +
          "run sudo raft … -- CMD instead of raft … -- sudo CMD",
      ),
    onDescendantsLeft: () =>
      info(
        `the command exited, but its child processes are still running: ${resourceLabel} is still held`,
      ),
  });
  const release = lease.onRenewal(child.reportRenewal);
  // If the cluster is only unreachable, the lease is still valid. The supervisor then stops the
  // command gracefully before the lease expires.
  const react = (): void => {
    if (isLeaseGone(lease)) child.kill();
    else if (isPermanentRefusal(lost.reason)) child.stop();
  };
  lost.addEventListener("abort", react);
  react();
  const code = await child.ended;
  release();
  // After a pause of this process, the supervisor can stop the command before `lost` fires.
  const isLate = child.wasStoppedOnExpiry || lease.remainingMs * 3 <= lease.ttlMs;
  if (lost.aborted || isLate) throw leaseLostError(held, ExitCode.lost);
  if (code === null) {
    const message = "the command was stopped because its supervisor process was killed";
    throw new CommandFailure(message, { exit: ExitCode.ownFailure });
  }
  return { document: { exit: code }, exit: code, isPrinted: true };
}

/**
 * Holds the lease until a stop signal arrives or a pipe on standard input is closed.
 *
 * @throws {CommandFailure} If the lease is lost first.
 */
export async function holdLease(context: CommandContext, held: HeldResource): Promise<void> {
  const { standardInput } = context.host;
  const { lost } = held.lease;
  await new Promise<void>((resolve) => {
    onStopSignals(context, () => resolve());
    lost.addEventListener("abort", () => resolve());
    if (standardInput.isPipe) standardInput.onEnd(resolve);
  });
  if (lost.aborted) throw leaseLostError(held, ExitCode.condition);
}
