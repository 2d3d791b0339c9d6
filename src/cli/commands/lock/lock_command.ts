/**
 * `raft lock …`: acquires, lists, shows and breaks distributed locks.
 *
 * @module
 */
import { scanPrefixPages } from "../../../client/key_value/scan_prefix.ts";
import {
  breakLock,
  isLockQueueKey,
  type LockPlace,
  lockPlaces,
} from "../../../client/recipes/lock.ts";
import { integer, optional, program, settings, text, toggle } from "../../flags/settings.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { toText } from "../../../base/text/escaped_text.ts";
import { printable, toBytes } from "../../bytes_text.ts";
import { type CommandContext, declareCommand } from "../../command.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import type { JsonObject } from "../../format/json.ts";
import { commandHint, flagWithValue } from "../../line/suggested_command.ts";
import {
  describeHost,
  holdersText,
  holdLock,
  type LockQueue,
  queueEntryFields,
  queueEntryText,
  splitQueue,
  ttlSetting,
  waitSetting,
} from "./held_lock.ts";
import { pageOptions, readOptions } from "../../key_value_requests.ts";

/** The time that the holder gets to release the lock before its lease is revoked. */
const BREAK_GRACE_MS = 5_000;

const lockArgs = settings({ name: text({ placeholder: "NAME", summary: "The name of the lock" }) });

export const lock = declareCommand({
  name: "lock",
  isWrite: true,
  returnsProgramCode: true,
  canRunInShell: false,
  summary: "Run a command that only one machine may run at a time",
  description: "Waits for the lock in first-come order, and runs CMD. CMD gets a fencing token " +
    "in RAFT_LOCK_TOKEN, and the lock's key in RAFT_LOCK_KEY. Without CMD, the command prints " +
    "the token and holds the lock until Ctrl-C, or until a piped standard input ends.\n\n" +
    "The command fails if no leader responds within --timeout, or within --wait if that is set. " +
    "Once it is in the queue, it keeps its position during any outage.\n\n" +
    "The lock is renewed while CMD runs. If renewals fail for two thirds of --ttl, CMD gets " +
    "SIGTERM, and is killed before another client can acquire the lock. CMD is also stopped if " +
    "this process is killed. raft cannot stop a process of another user, so put sudo before " +
    "raft, and not before CMD.\n\n" +
    "Under nohup, CMD ignores a hangup, unless raft runs on Node. CMD inherits the descriptors " +
    "that its arguments name, as <(…) does. With the binary for Linux, it inherits all.\n\n" +
    "The exit code is that of CMD. It is 123 if the lock was lost, 124 if it was not acquired, " +
    "and 125 for any other failure of raft.",
  examples: {
    "raft lock sync --try -q -- ./sync.sh":
      "run ./sync.sh, or skip it (--try) silently (-q) if the lock is held",
    "raft lock deploy --wait 5m -- make deploy":
      "wait up to 5 minutes for the lock, then run make deploy",
    "raft lock rollout --limit 2 -- ./upgrade.sh":
      "run ./upgrade.sh on at most 2 machines at a time",
    "raft lock maintenance": "hold the lock until Ctrl-C",
  },
  arguments: settings({
    ...lockArgs.shape,
    command: program({ summary: "The command to run while the lock is held" }),
  }),
  options: settings({
    ttl: ttlSetting("How long the lock stays held after its holder fails"),
    limit: optional(integer({
      placeholder: "N",
      summary: "Let up to this many clients hold the lock at a time",
      min: 1,
      defaultNote: "1",
    })),
    wait: waitSetting(),
    try: toggle({ summary: "Do not wait if the lock is already held" }),
  }),
  async run(context, { arguments: { name, command }, options }) {
    const { ttl, limit = 1, wait, try: isTry } = options;
    if (isTry && wait !== undefined) {
      throw new UsageError("Cannot use both --try and --wait: choose one");
    }
    return await holdLock(context, {
      name,
      resourceLabel: `lock "${name}"`,
      ttlMs: ttl,
      limit,
      value: describeHost(context.host),
      waitMs: isTry ? 0 : wait ?? Infinity,
      command,
      envPrefix: "RAFT_LOCK",
    });
  },
});

/**
 * Finds the held locks through the leases, because a lock's keys are named `<lock name>/<lease id
 * in hex>`.
 */
async function allLockNames(context: CommandContext): Promise<Set<string>> {
  const { keyValue } = await context.cluster();
  const names = new Set<string>();
  for await (const { id, keyCount } of keyValue.leases(readOptions(context))) {
    if (keyCount === 0) continue;
    const end = `/${id.toString(16)}`;
    // The lease may have expired since it was listed.
    const lease = await keyValue.lease(id, readOptions(context)).catch(() => null);
    for (const { key } of lease?.items ?? []) {
      const name = toText(key) ?? "";
      if (name.endsWith(end)) names.add(name.slice(0, -end.length));
    }
  }
  return names;
}

/**
 * Returns the names with this prefix that may be locks. It reads keys instead of leases, so it
 * needs only the permission to read the prefix.
 */
async function lockNamesWithPrefix(context: CommandContext, prefix: string): Promise<Set<string>> {
  const cluster = await context.cluster();
  const names = new Set<string>();
  for await (const page of scanPrefixPages(cluster, toBytes(prefix), () => pageOptions(context))) {
    for (const entry of page) {
      if (!await isLockQueueKey(cluster.keyValue, entry, pageOptions(context))) continue;
      const name = /^(.*)\/-?[0-9a-f]+$/s.exec(toText(entry.key) ?? "")?.[1];
      if (name?.startsWith(prefix)) names.add(name);
    }
  }
  return names;
}

function holderFields(holders: readonly LockPlace[]): JsonObject {
  return { holder: queueEntryFields(holders[0]!), holders: holders.map(queueEntryFields) };
}

export const lockLs = declareCommand({
  name: "lock ls",
  summary: "List locks and their holders",
  description: "Elections are locks, so they are listed too. Give a prefix if access rules allow " +
    "only some keys.",
  examples: {
    "raft lock ls": "list names, holders and the number of waiting clients",
    "raft lock ls deploy/": "list the locks whose names start with deploy/",
  },
  arguments: settings({
    prefix: optional(
      text({
        placeholder: "PREFIX",
        summary: "List only locks whose names start with this prefix",
      }),
    ),
  }),
  async run(context, { arguments: { prefix = "" } }) {
    const { keyValue } = await context.cluster();
    const names =
      await (prefix === "" ? allLockNames(context) : lockNamesWithPrefix(context, prefix));
    const locks: (LockQueue & { readonly name: string })[] = [];
    for (const name of [...names].sort((a, b) => a < b ? -1 : 1)) {
      const places = await lockPlaces(keyValue, name, pageOptions(context));
      if (places.length > 0) locks.push({ name, ...splitQueue(places) });
    }
    const rows = locks.map(({ name, holders, waiting }) => [
      printable(toBytes(name)),
      holdersText(holders),
      String(waiting.length),
    ]);
    return {
      document: {
        locks: locks.map(({ name, holders, waiting }) => ({
          name,
          ...holderFields(holders),
          waiting: waiting.length,
        })),
      },
      text: rows.map(([name, holder, waiting]) => `${name}  ${holder}  ${waiting} waiting\n`)
        .join(""),
      table: { columns: ["lock", "holder", "waiting"], rows },
    };
  },
});

/** Throws if the lock is not held. */
async function readQueue(context: CommandContext, name: string): Promise<LockQueue> {
  const { keyValue } = await context.cluster();
  const places = await lockPlaces(keyValue, name, readOptions(context));
  if (places.length > 0) return splitQueue(places);
  throw new CommandFailure(`lock "${name}" is not held`, {
    exit: ExitCode.notFound,
    fix: ["list the locks: raft lock ls"],
  });
}

export const lockShow = declareCommand({
  name: "lock show",
  summary: "Show the holders of a lock and the waiting clients",
  description: "Waiting clients are listed in the order in which they will acquire the lock. " +
    "Exits with code 3 if the lock is not held. In JSON, holder is the first of holders.",
  examples: {
    "raft lock show backup": "show which machine holds the lock",
    "raft lock show backup --field holder.token": "print the holder's fencing token",
  },
  arguments: lockArgs,
  async run(context, { arguments: { name } }) {
    const { holders, waiting } = await readQueue(context, name);
    const lines = [
      ...holders.map((one) => `held by ${queueEntryText(one)}`),
      ...waiting.map((one) => `waiting: ${queueEntryText(one)}`),
    ];
    return {
      document: { name, ...holderFields(holders), waiting: waiting.map(queueEntryFields) },
      text: `${lines.join("\n")}\n`,
    };
  },
});

/** Returns the holder with this token. Without a token, the lock must have only one holder. */
function chooseHolder(
  name: string,
  holders: readonly LockPlace[],
  token: number | undefined,
): LockPlace {
  const [holder, ...others] = holders.filter((one) => token === undefined || one.token === token);
  if (holder !== undefined && others.length === 0) return holder;
  const isMissing = holder === undefined;
  const reason = isMissing ? `no holder has token ${token}` : "it has several holders";
  throw new CommandFailure(`lock "${name}" was not broken: ${reason}`, {
    exit: isMissing ? ExitCode.notFound : ExitCode.refused,
    why: holders.map((one) => `held by ${queueEntryText(one)}`),
    fix: [`choose a holder by its token, such as --token ${holders[0]!.token}`],
  });
}

export const lockBreak = declareCommand({
  name: "lock break",
  isConfirmationOnly: true,
  isWrite: true,
  summary: "Force the holder of a lock to release it",
  description: "The holder's command is killed, and the next waiting client acquires the lock. A " +
    "holder that does not respond within 5 seconds still loses the lock, but its command may " +
    "keep running. If a semaphore has several holders, choose one with --token.",
  examples: {
    "raft lock break backup --confirm backup":
      "force the release of the lock backup; --confirm repeats its name",
  },
  arguments: lockArgs,
  options: settings({
    confirm: optional(text({ placeholder: "NAME", summary: "Repeat the lock name to confirm" })),
    token: optional(integer({
      placeholder: "N",
      summary: "Break only the hold with this fencing token",
      min: 1,
    })),
  }),
  async run(context, { arguments: { name }, options: { confirm, token } }) {
    const holder = chooseHolder(name, (await readQueue(context, name)).holders, token);
    if (confirm !== name) {
      const words = [
        "lock break",
        toBytes(name),
        flagWithValue("--confirm", name),
        ...(token === undefined ? [] : [`--token ${token}`]),
      ];
      throw new CommandFailure(`lock "${name}" was not broken: confirmation is required`, {
        exit: ExitCode.refused,
        why: [`held by ${queueEntryText(holder)}, which may still be using it`],
        fix: [`stop the holder, or force the release: ${commandHint(context, words)}`],
      });
    }
    const { keyValue } = await context.cluster();
    const { clock } = await context.runtime();
    const options = { clock, graceMs: BREAK_GRACE_MS, timeoutMs: context.remainingMs() };
    const isGivenUp = await breakLock(keyValue, holder, options);
    return {
      document: { name, broken: queueEntryFields(holder), isGivenUp },
      text: `broke lock "${name}", which was held by ${queueEntryText(holder)}`,
      warnings: isGivenUp
        ? []
        : ["the lock holder did not respond: its command may keep running for a while"],
    };
  },
});
