/**
 * `raft lease …`: grants, renews, revokes and lists leases. When a lease ends, the keys attached to
 * it are deleted.
 *
 * @module
 */
import { duration, integer, optional, program, settings } from "../flags/settings.ts";
import { formatDuration } from "../../base/text/units.ts";
import { TTL_MS_MAX } from "../../base/limits.ts";
import type { KvItem, KvLease } from "../../wire/key_value/kv_messages.ts";
import { keepLease } from "../../client/recipes/kept_lease.ts";
import { keyFields, printable } from "../bytes_text.ts";
import { runWithLease } from "../child/run_with_lease.ts";
import { type CommandContext, declareCommand } from "../command.ts";
import { counted } from "../../base/text/counted.ts";
import {
  explainLeaseError,
  pageOptions,
  readOptions,
  requestIdSetting,
  writeOptions,
} from "../key_value_requests.ts";
import { commandHint } from "../line/suggested_command.ts";

const leaseArgs = settings({ id: integer({ placeholder: "ID", summary: "The lease id", min: 1 }) });

export const leaseGrant = declareCommand({
  name: "lease grant",
  isWrite: true,
  summary: "Create a lease",
  description: "Prints the id of the new lease. Keys written with --lease ID are deleted when " +
    "the lease is revoked, or after DUR without a keep-alive.",
  examples: {
    "raft lease grant 30s": "create a lease with a 30-second TTL, and print its id",
    "raft put workers/7 here --lease 42": "then attach a key to lease 42",
  },
  arguments: settings({
    ttl: duration({
      summary: "The time to live (TTL) after each keep-alive",
      min: 1,
      max: TTL_MS_MAX,
    }),
  }),
  options: settings({ requestId: requestIdSetting() }),
  async run(context, { arguments: { ttl }, options }) {
    const { keyValue } = await context.cluster();
    const send = writeOptions(context, options.requestId);
    const { id, ttlMs, revision, term, index } = await keyValue.grantLease(ttl, send);
    return {
      document: { id, ttlMs, revision, term, index },
      text: String(id),
      notes: [
        `the lease expires in ${formatDuration(ttlMs)}; to keep it alive: ` +
        `${commandHint(context, [`lease keep ${id}`])}`,
      ],
    };
  },
});

export const leaseKeep = declareCommand({
  name: "lease keep",
  isConfirmationOnly: true,
  isWrite: true,
  summary: "Keep a lease alive",
  returnsProgramCode: true,
  description: "Resets the remaining time of the lease to its full TTL. An expired lease cannot " +
    "be renewed (exit code 3).\n\n" +
    "With CMD, the lease is renewed while CMD runs, and the exit code is that of CMD. If " +
    "renewals fail for too long, CMD is stopped before the lease can expire (exit code 123).",
  examples: {
    "raft lease keep 42": "renew once; repeat before the lease expires",
    "raft lease keep 42 -- ./worker": "run ./worker, and keep lease 42 alive until it exits",
  },
  arguments: settings({
    ...leaseArgs.shape,
    command: program({ summary: "Keep the lease alive while this command runs" }),
  }),
  options: settings({ requestId: requestIdSetting() }),
  async run(context, { arguments: { id, command }, options }) {
    const { keyValue } = await context.cluster();
    if (command !== undefined) {
      const runtime = await context.runtime();
      const lease = await keepLease(keyValue, { leaseId: id, runtime }).catch(explainLeaseError);
      const longerTtlHint = commandHint(context, [
        `lease grant ${formatDuration(4 * lease.ttlMs)}`,
      ]);
      const held = { resourceLabel: `lease ${id}`, lease, longerTtlHint };
      return await runWithLease(context, held, { command, environment: {} });
    }
    const send = writeOptions(context, options.requestId);
    const lease = await keyValue.keepLeaseAlive(id, send).catch(explainLeaseError);
    const { ttlMs, remainingMs, keyCount, revision } = lease;
    return {
      document: { id, ttlMs, remainingMs, keyCount, revision },
      text: `renewed lease ${id}: it expires in ${formatDuration(remainingMs)}`,
    };
  },
});

export const leaseRevoke = declareCommand({
  name: "lease revoke",
  isConfirmationOnly: true,
  isWrite: true,
  summary: "Revoke a lease and delete its keys",
  description: "Deletes the lease and all its keys atomically. Exits with code 3 if the lease " +
    "does not exist.",
  examples: { "raft lease revoke 42": "delete lease 42 and its keys" },
  arguments: leaseArgs,
  options: settings({ requestId: requestIdSetting() }),
  async run(context, { arguments: { id }, options }) {
    const { keyValue } = await context.cluster();
    const send = writeOptions(context, options.requestId);
    const { count, revision } = await keyValue.revokeLease(id, send).catch(explainLeaseError);
    return {
      document: { id, deleted: count, revision },
      text: `revoked lease ${id}, deleted ${counted(count, "key")}`,
    };
  },
});

async function readLeaseWithKeys(
  context: CommandContext,
  id: number,
  limit: number | undefined,
): Promise<{ lease: KvLease; items: readonly KvItem[]; more: boolean }> {
  const { keyValue } = await context.cluster();
  const items: KvItem[] = [];
  for (;;) {
    const after = items.at(-1)?.key ?? "";
    const page = await keyValue.lease(id, {
      ...pageOptions(context),
      after,
      // A limit of 0 requests the server's maximum page size.
      limit: limit === undefined ? 0 : limit - items.length,
    });
    items.push(...page.items);
    const isDone = !page.more || items.length === limit || page.items.length === 0;
    if (isDone) return { lease: page.lease, items, more: page.more };
  }
}

export const leaseShow = declareCommand({
  name: "lease show",
  summary: "Show a lease and its keys",
  description: "Exits with code 3 if the lease does not exist. If an etcd client chose an id for " +
    "the lease, that id is also shown, in etcdctl's format.",
  examples: {
    "raft lease show 42": "the remaining time and the keys",
    "raft lease show 42 --field remainingMs": "milliseconds",
  },
  arguments: leaseArgs,
  options: settings({
    limit: optional(integer({
      placeholder: "N",
      summary: "Show at most this many keys",
      min: 1,
      defaultNote: "all",
    })),
  }),
  async run(context, { arguments: { id }, options: { limit } }) {
    const { lease, items, more } = await readLeaseWithKeys(context, id, limit).catch(
      explainLeaseError,
    );
    const { ttlMs, remainingMs, keyCount, etcdId } = lease;
    const other = etcdId === undefined ? "" : ` (etcd: ${etcdId})`;
    const head =
      `lease ${id}${other}: ${formatDuration(remainingMs)} of ${formatDuration(ttlMs)} left, ` +
      counted(keyCount, "key");
    const lines = [head, ...items.map(({ key }) => `  ${printable(key)}`)];
    return {
      document: {
        id,
        ttlMs,
        remainingMs,
        keyCount,
        ...(etcdId === undefined ? {} : { etcdId }),
        keys: items.map(({ key, revision }) => ({ ...keyFields(key), revision })),
        more,
      },
      text: `${lines.join("\n")}\n`,
      notes: more ? [`to list all keys: ${commandHint(context, [`lease show ${id}`])}`] : [],
    };
  },
});

export const leaseLs = declareCommand({
  name: "lease ls",
  summary: "List leases",
  description: "Leases are listed in the order in which they were granted. If an etcd client " +
    "chose an id for a lease, that id is also shown, in etcdctl's format.",
  examples: { "raft lease ls": "ids, remaining times and key counts" },
  async run(context) {
    const { keyValue } = await context.cluster();
    const leases: KvLease[] = [];
    for await (const lease of keyValue.leases(readOptions(context))) leases.push(lease);
    const rows = leases.map(({ id, ttlMs, remainingMs, keyCount, etcdId = "" }) => [
      String(id),
      formatDuration(ttlMs),
      formatDuration(remainingMs),
      String(keyCount),
      etcdId,
    ]);
    const lines = rows.map(([id, ttl, remaining, keys, etcdId]) =>
      `${id}  ${remaining} of ${ttl} left  ${keys} ${keys === "1" ? "key" : "keys"}` +
      `${etcdId === "" ? "" : `  etcd: ${etcdId}`}\n`
    );
    return {
      document: { leases: leases.map((lease) => ({ ...lease })) },
      text: lines.join(""),
      table: { columns: ["lease", "ttl", "remaining", "keys", "etcd id"], rows },
    };
  },
});
