/**
 * Shared code of `raft lock`, `raft elect` and `raft once`: acquires a lock, runs a command while
 * the lock is held, and formats lock holders for output.
 *
 * @module
 */
import { parseLockHolder } from "../../../client/key_value/lock_holder.ts";
import {
  acquireLock,
  countHolders,
  type HeldLock,
  isAdmitted,
  type LockPlace,
  lockPlaces,
  tryLock,
} from "../../../client/recipes/lock.ts";
import { duration, optional, type Setting } from "../../flags/settings.ts";
import { formatDuration } from "../../../base/text/units.ts";
import { counted } from "../../../base/text/counted.ts";
import { AbortedError, NoQuorumError } from "../../../base/errors.ts";
import type { HostProcess } from "../../../base/runtime/process.ts";
import { printable, valueFields } from "../../bytes_text.ts";
import { type HeldResource, holdLease, runWithLease } from "../../child/run_with_lease.ts";
import { StandbySupervisor } from "../../child/standby_supervisor.ts";
import type { KeyValueAccess } from "../../cluster_client.ts";
import type { CommandContext, CommandResult } from "../../command.ts";
import { toErrorReport } from "../../errors/error_report.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import type { JsonObject } from "../../format/json.ts";
import { interruptible } from "../../terminal.ts";
import { TTL_MS_MAX } from "../../../base/limits.ts";

export interface LockRequest {
  readonly name: string;
  /** The description of the lock in messages, such as `lock "backup"`. */
  readonly resourceLabel: string;
  readonly ttlMs: number;
  /** The maximum number of holders. Default: 1. */
  readonly limit?: number;
  /** The value that identifies this holder to other clients. */
  readonly value: string;
  /** Maximum wait for the lock. 0 means try once, and `Infinity` means no limit. */
  readonly waitMs: number;
  /** If undefined, the lock is held until the user stops this process. */
  readonly command: readonly string[] | undefined;
  /** Prefix of the command's environment variables, such as `RAFT_LOCK`. */
  readonly envPrefix: string;
}

export function waitSetting(): Setting<number | undefined> {
  return optional(duration({
    summary: "Maximum time to wait, including for unreachable nodes",
    defaultNote: "no limit for the lock, and --timeout for finding a leader",
  }));
}

export function ttlSetting(summary: string): Setting<number> {
  return duration({ summary, min: 1_000, max: TTL_MS_MAX, defaultText: "10s" });
}

/**
 * Rethrows an error from before the client entered the queue. Suggests `--wait` if there was no
 * quorum.
 */
export function explainNoLeader(error: unknown): never {
  if (!(error instanceof NoQuorumError)) throw error;
  const { message, exit, why, fix } = toErrorReport(error, { isWrite: true });
  throw new CommandFailure(message, {
    exit,
    why,
    fix: [...fix, "or wait longer for a leader and the lock: --wait 10m"],
    isRetryable: true,
    cause: error,
  });
}

/** Returns the default value that identifies a lock holder. */
export function describeHost({ hostname, pid }: HostProcess): string {
  return JSON.stringify({ host: hostname, pid, since: new Date().toISOString() });
}

export function queueEntryFields({ token, leaseId, key, value, limit }: LockPlace): JsonObject {
  return { token, leaseId, key, limit, ...parseLockHolder(value) ?? valueFields(value) };
}

export function holderText(value: Uint8Array): string {
  const owner = parseLockHolder(value);
  return owner === null
    ? printable(value)
    : `process ${owner.pid} on ${owner.host}, since ${owner.since}`;
}

export function queueEntryText({ token, value, limit }: LockPlace): string {
  const text = holderText(value);
  const details = limit === 1 ? `token ${token}` : `token ${token}, limit ${limit}`;
  return text === "" ? details : `${text} (${details})`;
}

export interface LockQueue {
  readonly holders: readonly LockPlace[];
  readonly waiting: readonly LockPlace[];
}

export function splitQueue(places: readonly LockPlace[]): LockQueue {
  const holderCount = countHolders(places);
  return { holders: places.slice(0, holderCount), waiting: places.slice(holderCount) };
}

/** Describes the first holder, and counts the others. */
export function holdersText([first, ...others]: readonly LockPlace[]): string {
  const text = queueEntryText(first!);
  return others.length === 0 ? text : `${text} and ${others.length} more`;
}

function notAcquiredExit({ command }: LockRequest): ExitCode {
  return command === undefined ? ExitCode.condition : ExitCode.notAcquired;
}

async function notAcquiredError(
  store: KeyValueAccess,
  request: LockRequest,
): Promise<CommandFailure> {
  const { name, resourceLabel, waitMs } = request;
  let readError = "";
  const places = await lockPlaces(store, name).catch((error: Error) => {
    readError = error.message;
    return [];
  });
  const { holders, waiting } = splitQueue(places);
  const inTime = waitMs === 0 ? "" : ` within ${formatDuration(waitMs)}`;
  return new CommandFailure(`${resourceLabel} was not acquired${inTime}`, {
    exit: notAcquiredExit(request),
    why: holders.length === 0 ? [readError].filter((text) => text !== "") : [
      `held by ${holdersText(holders)}`,
      ...(waiting.length === 0
        ? []
        : [`${counted(waiting.length, "other client")} waiting in the queue`]),
    ],
    fix: [waitMs === 0 ? "wait for it: --wait 1m" : "wait longer: --wait 10m"],
    isRetryable: true,
  });
}

/**
 * With `--try --quiet`, returns null instead of throwing if the lock is held, because cron sends
 * any output by email.
 */
async function acquire(
  context: CommandContext,
  store: KeyValueAccess,
  request: LockRequest,
): Promise<HeldLock | null> {
  const { name, resourceLabel, ttlMs, limit = 1, value, waitMs } = request;
  const runtime = await context.dialingRuntime();
  const stop = new AbortController();
  const isLimited = waitMs > 0 && waitMs < Infinity;
  const work = async (): Promise<HeldLock | null> => {
    if (waitMs > 0 && context.host.standardError.isTerminal) {
      const places = await lockPlaces(store, name, { signal: stop.signal }).catch((error) => {
        if (!isLimited || stop.signal.aborted) throw error;
        context.info(`${error.message}; retrying`);
        return [];
      });
      if (!isAdmitted(places, limit)) {
        const { holders } = splitQueue(places);
        context.info(`waiting for ${resourceLabel}, held by ${holdersText(holders)}`);
      }
    }
    const timeoutMs = isLimited ? waitMs : context.remainingMs();
    const options = { ttlMs, limit, value, runtime, signal: stop.signal, timeoutMs };
    const lock = await (waitMs === 0 ? tryLock : acquireLock)(store, name, options);
    if (!stop.signal.aborted) return lock;
    // The wait was aborted, but the lock may have been granted at the same moment.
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
  throw await notAcquiredError(store, request);
}

/** Returns the environment variables that describe a held lock. `variables` is their prefix. */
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
 * Acquires a lock, runs the command, and releases the lock. Without a command, prints the fencing
 * token and holds the lock until the user stops this process.
 *
 * @throws {CommandFailure} If the lock was not acquired, or was lost.
 */
export async function holdLock(
  context: CommandContext,
  request: LockRequest,
): Promise<CommandResult> {
  const runsProgram = request.command !== undefined && !context.isInShell;
  const standby = runsProgram ? new StandbySupervisor(context.host) : undefined;
  try {
    return await acquireAndHold(context, request, standby);
  } finally {
    standby?.discard();
  }
}

async function acquireAndHold(
  context: CommandContext,
  request: LockRequest,
  standby: StandbySupervisor | undefined,
): Promise<CommandResult> {
  const { name, resourceLabel, command, envPrefix } = request;
  const { keyValue } = await context.cluster();
  const lock = await acquire(context, keyValue, request);
  if (lock === null) return { document: {}, exit: notAcquiredExit(request), isPrinted: true };
  const { lease, token, key } = lock;
  const held: HeldResource = { resourceLabel, lease };
  try {
    if (command !== undefined) {
      const environment = lockVariables(lock, envPrefix);
      return await runWithLease(context, held, { command, environment, standby });
    }
    const document = { name, token, leaseId: lease.id, key, ttlMs: lease.ttlMs };
    const printer = context.itemPrinter();
    printer.add({ document: () => document, line: () => String(token) });
    await printer.flush();
    context.info(`holding ${resourceLabel}; press Ctrl-C to release it to the next waiting client`);
    await holdLease(context, held);
    return { document, isPrinted: true };
  } finally {
    await lock.release();
  }
}
