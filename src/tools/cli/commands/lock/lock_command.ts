/**
 * `raft lock …`: acquires, lists, shows and breaks distributed locks.
 *
 * @module
 */
import { breakLock, type LockPlace, lockPlaces } from "../../../../client/recipes/lock.ts";
import { optional, program, settings, text, toggle } from "../../../../core/config/settings.ts";
import { UsageError } from "../../../../core/config/usage_error.ts";
import { toText } from "../../../../base/runtime/escaped_text.ts";
import { printable, toBytes } from "../../bytes_text.ts";
import { type CommandContext, declareCommand } from "../../command.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { commandHint, flagWithValue } from "../../line/suggested_command.ts";
import {
  describeHost,
  holdLock,
  queueEntryFields,
  queueEntryText,
  ttlSetting,
  waitSetting,
} from "./held_lock.ts";
import { readOptions } from "../../key_value_requests.ts";

/** The time that the holder gets to release the lock before its lease is revoked. */
const BREAK_GRACE_MS = 5_000;

const lockArgs = settings({ name: text({ placeholder: "NAME", summary: "The name of the lock" }) });

export const lock = declareCommand({
  name: "lock",
  isWrite: true,
  returnsProgramCode: true,
  canRunInShell: false,
  summary: "Run a command that only one machine may run at a time",
  description: "Waits for the lock in first-come order, runs CMD, and exits with CMD's exit " +
    "code. CMD gets a fencing token in RAFT_LOCK_TOKEN, which is greater than the token of " +
    "every earlier holder. RAFT_LOCK_KEY names a key that exists while the lock is held. To " +
    "write only while you hold the lock, make a raft txn conditional on that key's creation " +
    "revision being equal to the token.\n\n" +
    "A lock does not prevent repeated runs: after CMD finishes, the next machine runs it " +
    "again. To run a job once across many machines, use raft once.\n\n" +
    "The command fails if no leader responds within --timeout (5 seconds by default), or " +
    "within --wait if that is set. Once it is in the queue, it keeps its position during a " +
    "cluster outage of any length.\n\n" +
    "The lock is renewed while CMD runs. If renewals fail for two thirds of --ttl, CMD gets " +
    "SIGTERM, and is killed before another client can acquire the lock. CMD is also stopped if " +
    "this process is killed. raft cannot stop a process of another user, so run sudo raft lock " +
    "NAME -- CMD instead of raft lock NAME -- sudo CMD.\n\n" +
    "Under nohup, CMD ignores a hangup, unless raft runs on Node. CMD inherits the descriptors " +
    "that its arguments name, as <(…) does. With the binary for Linux, it inherits all.\n\n" +
    "The exit code is 123 if the lock was lost, 124 if it was not acquired, and 125 for any " +
    "other failure of raft. With --try -q, nothing is printed if the lock is already held.\n\n" +
    "Without CMD, the command prints the token and holds the lock until Ctrl-C, or until " +
    "standard input ends if that is a pipe.",
  examples: {
    "raft lock sync --try -q -- ./sync.sh":
      "run ./sync.sh, or skip it (--try) silently (-q) if the lock is held",
    "raft lock deploy --wait 5m -- make deploy":
      "wait up to 5 minutes for the lock, then run make deploy",
    "raft lock maintenance": "hold the lock until Ctrl-C",
  },
  arguments: settings({
    ...lockArgs.shape,
    command: program({ summary: "The command to run while the lock is held" }),
  }),
  options: settings({
    ttl: ttlSetting("How long the lock stays held after its holder fails"),
    wait: waitSetting(),
    try: toggle({ summary: "Do not wait if the lock is already held" }),
  }),
  async run(context, { arguments: { name, command }, options: { ttl, wait, try: isTry } }) {
    if (isTry && wait !== undefined) {
      throw new UsageError("Cannot use both --try and --wait: choose one");
    }
    return await holdLock(context, {
      name,
      resourceLabel: `lock "${name}"`,
      ttlMs: ttl,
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
async function lockNames(context: CommandContext): Promise<string[]> {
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
  return [...names].sort((a, b) => a < b ? -1 : 1);
}

export const lockLs = declareCommand({
  name: "lock ls",
  summary: "List locks and their holders",
  description: "Elections are locks, so they are listed too.",
  examples: { "raft lock ls": "list names, holders and the number of waiting clients" },
  async run(context) {
    const { keyValue } = await context.cluster();
    const locks: { readonly name: string; readonly places: readonly LockPlace[] }[] = [];
    for (const name of await lockNames(context)) {
      const queue = await lockPlaces(keyValue, name, readOptions(context));
      if (queue.length > 0) locks.push({ name, places: queue });
    }
    const rows = locks.map(({ name, places: [holder, ...waiting] }) => [
      printable(toBytes(name)),
      queueEntryText(holder!),
      String(waiting.length),
    ]);
    return {
      document: {
        locks: locks.map(({ name, places: [holder, ...waiting] }) => ({
          name,
          holder: queueEntryFields(holder!),
          waiting: waiting.length,
        })),
      },
      text: rows.map(([name, holder, waiting]) => `${name}  ${holder}  ${waiting} waiting\n`)
        .join(""),
      table: { columns: ["lock", "holder", "waiting"], rows },
    };
  },
});

/** Returns the holder, then the waiting clients. Throws if the lock is not held. */
async function readQueue(
  context: CommandContext,
  name: string,
): Promise<readonly [LockPlace, ...LockPlace[]]> {
  const { keyValue } = await context.cluster();
  const [holder, ...waiting] = await lockPlaces(keyValue, name, readOptions(context));
  if (holder !== undefined) return [holder, ...waiting];
  throw new CommandFailure(`lock "${name}" is not held`, {
    exit: ExitCode.notFound,
    fix: ["list the locks: raft lock ls"],
  });
}

export const lockShow = declareCommand({
  name: "lock show",
  summary: "Show the holder of a lock and the waiting clients",
  description: "Waiting clients are listed in the order in which they will acquire the lock. " +
    "Exits with code 3 if the lock is not held.",
  examples: {
    "raft lock show backup": "show which machine holds the lock",
    "raft lock show backup --field holder.token": "print the holder's fencing token",
  },
  arguments: lockArgs,
  async run(context, { arguments: { name } }) {
    const [holder, ...waiting] = await readQueue(context, name);
    const lines = [
      `held by ${queueEntryText(holder)}`,
      ...waiting.map((one) => `waiting: ${queueEntryText(one)}`),
    ];
    return {
      document: { name, holder: queueEntryFields(holder), waiting: waiting.map(queueEntryFields) },
      text: `${lines.join("\n")}\n`,
    };
  },
});

export const lockBreak = declareCommand({
  name: "lock break",
  isConfirmationOnly: true,
  isWrite: true,
  summary: "Force the holder of a lock to release it",
  description:
    "The command that the holder runs under raft lock is killed, and the next waiting client " +
    "acquires the lock. A holder that does not respond within 5 seconds still loses the " +
    "lock, but its command may keep running for a while. If the holder has crashed, you do " +
    "not need this command: the lock expires automatically.",
  examples: {
    "raft lock break backup --confirm backup":
      "force the release of the lock backup; --confirm repeats its name",
  },
  arguments: lockArgs,
  options: settings({
    confirm: optional(text({ placeholder: "NAME", summary: "Repeat the lock name to confirm" })),
  }),
  async run(context, { arguments: { name }, options: { confirm } }) {
    const [holder] = await readQueue(context, name);
    if (confirm !== name) {
      const words = ["lock break", toBytes(name), flagWithValue("--confirm", name)];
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
