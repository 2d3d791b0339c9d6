/**
 * Shared flags, request options and error messages for the commands that use the key-value store.
 *
 * @module
 */
import {
  ConditionFailedError,
  LeaseNotFoundError,
} from "../client/key_value/key_value_response.ts";
import type { ProposeOptions, QueryOptions } from "../client/raft_client.ts";
import { integer, optional, type Setting, text } from "./flags/settings.ts";
import { RaftError } from "../base/errors.ts";
import { requestIdFromText } from "../client/idempotency_key.ts";
import type { KvCondition, KvLifetime } from "../wire/key_value/kv_messages.ts";
import { printable, toBytes } from "./bytes_text.ts";
import type { CommandContext } from "./command.ts";
import { CommandFailure, ExitCode } from "./errors/exit_codes.ts";
import { commandHint } from "./line/suggested_command.ts";

/** Characters that commonly separate the segments of a key, as in `jobs/7`. */
const SEPARATORS = "/:.";

export function requestIdSetting(): Setting<string | undefined> {
  return optional(text({
    placeholder: "ID",
    summary: "Id for deduplication: a retry with the same id is applied only once",
  }));
}

export function revisionSetting(): Setting<number | undefined> {
  return optional(integer({
    placeholder: "N",
    summary: "Read the data as of this past revision. See raft history",
    min: 1,
  }));
}

export function lifetimeFields(ttlMs?: number, leaseId?: number): { lifetime?: KvLifetime } {
  if (ttlMs !== undefined) return { lifetime: { type: "ttl", ttlMs } };
  return leaseId === undefined ? {} : { lifetime: { type: "lease", leaseId } };
}

export function writeOptions(
  context: CommandContext,
  requestId: string | undefined,
): ProposeOptions {
  const timeoutMs = context.remainingMs();
  if (requestId === undefined) return { timeoutMs };
  return { timeoutMs, commandId: requestIdFromText(requestId) };
}

/**
 * Returns the options for reading one page of a result. The default timeout applies to each page,
 * because the result can be of any size. A timeout that the user has set applies to the whole
 * command.
 */
export function pageOptions(context: CommandContext): QueryOptions {
  const timeout = context.resolvedGlobals.find(({ field }) => field.key === "timeoutMs");
  const options = readOptions(context);
  if (timeout?.source !== "default") return options;
  return { ...options, timeoutMs: context.globals.timeoutMs };
}

export function readOptions(context: CommandContext): QueryOptions {
  const { level, maxAgeMs } = context.globals.consistency;
  return { timeoutMs: context.remainingMs(), consistency: level, maxAgeMs };
}

/**
 * Suggests the command `words` if `key` does not exist and looks like a directory name. With
 * `isAwaited`, the hint is returned even if no key has this prefix yet.
 */
export async function prefixHint(
  context: CommandContext,
  { key, words, isAwaited = false }: {
    readonly key: Uint8Array;
    readonly words: readonly (string | Uint8Array)[];
    readonly isAwaited?: boolean;
  },
): Promise<string[]> {
  if (context.globals.quiet) return [];
  const { keyValue } = await context.cluster();
  const options = { ...readOptions(context), limit: 1, withValues: false };
  const found = await keyValue.list(key, options).catch((error) => {
    if (error instanceof RaftError) return null;
    throw error;
  });
  const first = found?.items[0]?.key;
  if (found === null || first?.length === key.length || (!first && !isAwaited)) return [];
  const chars = [key.at(-1), first?.[key.length]].map((byte) => String.fromCharCode(byte ?? 0));
  if (!chars.some((char) => SEPARATORS.includes(char))) return [];
  const others = first === undefined ? "" : `, but "${printable(first)}" exists`;
  const command = commandHint(context, words);
  return [`key "${printable(key)}" not found${others}; to use it as a prefix: ${command}`];
}

function describeCondition(condition: KvCondition): string {
  switch (condition.type) {
    case "none":
      return "anything";
    case "revision":
      return condition.revision === 0 ? "the key not to exist" : `revision ${condition.revision}`;
    case "value":
      return "a different value";
    case "absent":
      return "the key not to exist";
    case "present":
      return "the key to exist";
  }
}

/** Rethrows a failed condition as a `CommandFailure` with advice, and any other error unchanged. */
export function explainConditionError(
  error: unknown,
  { context, key, condition }: {
    readonly context: CommandContext;
    readonly key: Uint8Array;
    readonly condition: KvCondition;
  },
): never {
  if (!(error instanceof ConditionFailedError)) throw error;
  const { revision } = error;
  const name = printable(key);
  const found = revision === 0 ? "the key does not exist" : `the key has revision ${revision}`;
  throw new CommandFailure(`condition failed for key "${name}": nothing was changed`, {
    exit: ExitCode.condition,
    why: [`expected ${describeCondition(condition)}, but ${found}`],
    fix: revision === 0
      ? [`create it: ${commandHint(context, ["put", key, toBytes("VALUE"), "--if-absent"])}`]
      : [`read it, then use --if-revision ${revision}: ${commandHint(context, ["get", key])}`],
    cause: error,
  });
}

/** Rethrows a missing lease as a `CommandFailure` with advice, and any other error unchanged. */
export function explainLeaseError(error: unknown): never {
  if (!(error instanceof LeaseNotFoundError)) throw error;
  throw new CommandFailure(`lease ${error.leaseId} does not exist`, {
    exit: ExitCode.notFound,
    why: ["it expired, was revoked, or never existed"],
    fix: ["list the leases: raft lease ls", "create one: raft lease grant 30s"],
    cause: error,
  });
}
