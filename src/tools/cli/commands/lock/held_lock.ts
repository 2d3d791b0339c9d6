/**
 * A lock as commands use it: they get it, and then run a program or hold it.
 *
 * @module
 */
import {
  acquireLock,
  type HeldLock,
  type LockPlace,
  lockPlaces,
  tryLock,
} from "../../../../client/recipes/lock.ts";
import { duration, optional, type Setting } from "../../../../core/config/settings.ts";
import { formatDuration } from "../../../../core/config/units.ts";
import { counted } from "../../../../base/counted.ts";
import { AbortedError, NoQuorumError } from "../../../../base/errors.ts";
import { toText } from "../../../../base/runtime/escaped_text.ts";
import type { HostProcess } from "../../../../base/runtime/process.ts";
import { printable, valueFields } from "../../bytes_text.ts";
import { type Held, holdLease, runWithLease } from "../../child/run_with_lease.ts";
import type { KeyValueAccess } from "../../cluster_client.ts";
import type { CommandContext, CommandResult } from "../../command.ts";
import { reportError } from "../../errors/error_report.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import type { JsonObject } from "../../format/json.ts";
import { interruptible } from "../../terminal.ts";
import { TTL_MS_MAX } from "../../../../base/limits.ts";

/** A lock that a command wants. */
export interface WantedLock {
  readonly name: string;
  /** What it is called, such as `lock backup`. */
  readonly what: string;
  readonly ttlMs: number;
  /** What others read of who has it. */
  readonly value: string;
  /** How long to wait for it: 0 for not at all, infinity for as long as it takes. */
  readonly waitMs: number;
  /** What to run with it; without one it is held until somebody says that it is enough. */
  readonly command: readonly string[] | undefined;
  /** How the variables begin that tell the program of it. */
  readonly variables: string;
}

/** `--wait DUR` of the commands that wait for a lock. */
export function waitSetting(): Setting<number | undefined> {
  return optional(duration({
    summary: "Maximum time to wait, including for unreachable nodes",
    defaultNote: "no limit for the lock, and --timeout for finding a leader",
  }));
}

/** The `--ttl` flag of the commands that hold a lock. */
export function ttlSetting(summary: string): Setting<number> {
  return duration({ summary, min: 1_000, max: TTL_MS_MAX, defaultText: "10s" });
}

/** Throws what was thrown before a place in the queue was got; says how to wait for a leader. */
export function explainNoLeader(error: unknown): never {
  if (!(error instanceof NoQuorumError)) throw error;
  const { message, exit, why, fix } = reportError(error, { isWrite: true });
  throw new CommandFailure(message, {
    exit,
    why,
    fix: [...fix, "or wait longer for a leader and the lock: --wait 10m"],
    isRetryable: true,
    cause: error,
  });
}

/** What the holder of a lock says of itself unless told otherwise. */
export function describeHost({ machineName, pid }: HostProcess): string {
  return JSON.stringify({ host: machineName, pid, since: new Date().toISOString() });
}

/** What {@linkcode describeHost} said; null where others say something else, or nothing. */
function hostOf(value: Uint8Array): { host: string; pid: number; since: string } | null {
  try {
    const { host, pid, since } = JSON.parse(toText(value) ?? "");
    return [host, since].every((text) => typeof text === "string") ? { host, pid, since } : null;
  } catch {
    return null;
  }
}

/** A place in the queue for a lock, in documents. */
export function placeFields({ token, leaseId, key, value }: LockPlace): JsonObject {
  return { token, leaseId, key, ...hostOf(value) ?? valueFields(value) };
}

/** What somebody says of itself, for people. */
export function holderText(value: Uint8Array): string {
  const said = hostOf(value);
  return said === null
    ? printable(value)
    : `process ${said.pid} on ${said.host}, since ${said.since}`;
}

/** A place in the queue for a lock, for people. */
export function placeText({ token, value }: LockPlace): string {
  const text = holderText(value);
  return text === "" ? `token ${token}` : `${text} (token ${token})`;
}

/** The code where another one has the lock. */
function notAcquiredExit({ command }: WantedLock): ExitCode {
  return command === undefined ? ExitCode.condition : ExitCode.notAcquired;
}

/** Says why a lock was not acquired. */
async function notAcquired(
  store: KeyValueAccess,
  wanted: WantedLock,
): Promise<CommandFailure> {
  const { name, what, waitMs } = wanted;
  let unread = "";
  const [holder, ...others] = await lockPlaces(store, name).catch((error: Error) => {
    unread = error.message;
    return [];
  });
  const inTime = waitMs === 0 ? "" : ` within ${formatDuration(waitMs)}`;
  return new CommandFailure(`${what} was not acquired${inTime}`, {
    exit: notAcquiredExit(wanted),
    why: holder === undefined ? [unread].filter((text) => text !== "") : [
      `held by ${placeText(holder)}`,
      ...(others.length === 0
        ? []
        : [`${counted(others.length, "other client")} waiting in the queue`]),
    ],
    fix: [waitMs === 0 ? "wait for it: --wait 1m" : "wait longer: --wait 10m"],
    isRetryable: true,
  });
}

/**
 * Gets the lock; null where another one has it, and nobody wants to read that: cron writes a mail
 * of each word.
 */
async function acquire(
  context: CommandContext,
  store: KeyValueAccess,
  wanted: WantedLock,
): Promise<HeldLock | null> {
  const { name, what, ttlMs, value, waitMs } = wanted;
  const runtime = await context.runtime();
  const stop = new AbortController();
  const isLimited = waitMs > 0 && waitMs < Infinity;
  const work = async (): Promise<HeldLock | null> => {
    if (waitMs > 0 && context.host.standardError.isTerminal) {
      const [holder] = await lockPlaces(store, name, { signal: stop.signal }).catch((error) => {
        if (!isLimited || stop.signal.aborted) throw error;
        context.talk(`${error.message}; retrying`);
        return [];
      });
      if (holder !== undefined) context.talk(`waiting for ${what}, held by ${placeText(holder)}`);
    }
    const timeoutMs = isLimited ? waitMs : context.remainingMs();
    const options = { ttlMs, value, runtime, signal: stop.signal, timeoutMs };
    const lock = await (waitMs === 0 ? tryLock : acquireLock)(store, name, options);
    if (!stop.signal.aborted) return lock;
    // It came when nobody wanted it any more.
    await lock?.release();
    throw new AbortedError(stop.signal, "no");
  };
  const timer = isLimited ? runtime.clock.setTimer(() => stop.abort(), waitMs) : null;
  try {
    const lock = await interruptible(context, work, () => stop.abort());
    if (lock !== null) return lock;
  } catch (error) {
    if (!(error instanceof AbortedError) && waitMs === Infinity) explainNoLeader(error);
    if (!(error instanceof AbortedError)) throw error;
  } finally {
    if (timer !== null) runtime.clock.clearTimer(timer);
  }
  if (waitMs === 0 && context.globals.quiet && !context.isJson) return null;
  throw await notAcquired(store, wanted);
}

/** The variables that tell a program of its lock, whose names begin with `variables`. */
export function lockVariables(
  { name, token, key }: HeldLock,
  variables: string,
): Record<string, string> {
  return {
    [`${variables}_NAME`]: name,
    [`${variables}_TOKEN`]: String(token),
    [`${variables}_KEY`]: key,
  };
}

/**
 * Gets a lock, and runs a program as long as it is there, or says what is held and holds it.
 *
 * @throws {CommandFailure} If it was not acquired, or lost.
 */
export async function holdLock(
  context: CommandContext,
  wanted: WantedLock,
): Promise<CommandResult> {
  const { name, what, command, variables } = wanted;
  const { keyValue } = await context.cluster();
  const lock = await acquire(context, keyValue, wanted);
  if (lock === null) return { document: {}, exit: notAcquiredExit(wanted), isPrinted: true };
  const { lease, token, key } = lock;
  const held: Held = { what, lease };
  try {
    if (command !== undefined) {
      const environment = lockVariables(lock, variables);
      return await runWithLease(context, held, { command, environment });
    }
    const document = { name, token, leaseId: lease.id, key, ttlMs: lease.ttlMs };
    const printer = context.items();
    printer.add({ document: () => document, line: () => String(token) });
    await printer.flush();
    context.talk(`holding ${what}; press Ctrl-C to release it to the next waiting client`);
    await holdLease(context, held);
    return { document, isPrinted: true };
  } finally {
    await lock.release();
  }
}
