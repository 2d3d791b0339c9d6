/**
 * `raft quota` and `raft quota set`: show and set the size limit of the key-value store.
 *
 * @module
 */
import { settings, sizeOrNone } from "../flags/settings.ts";
import { formatSize } from "../../base/text/units.ts";
import type { KvQuotaResult } from "../../wire/key_value/kv_messages.ts";
import { type CommandResult, declareCommand } from "../command.ts";
import { readOptions, requestIdSetting, writeOptions } from "../key_value_requests.ts";

function quotaResult({ usedBytes, quotaBytes, isFull, revision }: KvQuotaResult): CommandResult {
  const quota = quotaBytes === 0 ? null : quotaBytes;
  const share = quota === null ? "" : `, ${Math.round(100 * usedBytes / quota)} %`;
  const limit = quota === null ? "there is no quota" : `the quota is ${formatSize(quota)}`;
  return {
    document: { used: usedBytes, quota, full: isFull, revision },
    text: `${formatSize(usedBytes)} used${share}; ${limit}\n` +
      (isFull ? "the store is full: writes are refused until keys are deleted\n" : ""),
  };
}

export const quota = declareCommand({
  name: "quota",
  summary: "Show the size of the store and its quota",
  description: "The size includes the current keys and values and their overhead. The key " +
    "history has separate limits: see raft history keep.",
  examples: {
    "raft quota": "show usage and quota",
    "raft quota --field used": "only the number of bytes used",
  },
  async run(context) {
    const { keyValue } = await context.cluster();
    return quotaResult(await keyValue.quota(readOptions(context)));
  },
});

export const quotaSet = declareCommand({
  name: "quota set",
  isConfirmationOnly: true,
  isWrite: true,
  summary: "Set the maximum size of the store",
  description: "A full store rejects writes with exit code 10, until 5% of the quota is free. " +
    "Reads, deletes, lease expiry and membership changes still work. On a SQL cluster, the quota " +
    "covers only the keys.",
  examples: {
    "raft quota set 2GiB": "limit the store to 2 GiB, which suits nodes with 4 GiB of memory",
    "raft quota set none": "no limit (the default)",
  },
  arguments: settings({
    size: sizeOrNone({ summary: "The maximum size of the store" }),
  }),
  options: settings({ requestId: requestIdSetting() }),
  async run(context, { arguments: { size }, options: { requestId } }) {
    const { keyValue } = await context.cluster();
    // This read fails on a custom state machine, which must never receive the key-value command.
    await keyValue.quota({ timeoutMs: context.remainingMs() });
    return quotaResult(await keyValue.setQuota(size, writeOptions(context, requestId)));
  },
});
