/**
 * The size limit of the store: `raft quota`.
 *
 * @module
 */
import { settings, sizeOrNone } from "../../config/settings.ts";
import { formatSize } from "../../config/units.ts";
import type { KvQuotaResult } from "../../wire/messages/kv_messages.ts";
import { type CommandResult, declareCommand } from "../command.ts";
import { readOptions, requestIdSetting, writeOptions } from "../key_value_requests.ts";

function resultOf({ usedBytes, quotaBytes, isFull, revision }: KvQuotaResult): CommandResult {
  const quota = quotaBytes === 0 ? null : quotaBytes;
  const share = quota === null ? "" : `, ${Math.round(100 * usedBytes / quota)} %`;
  const most = quota === null ? "there is no quota" : `the quota is ${formatSize(quota)}`;
  return {
    document: { used: usedBytes, quota, full: isFull, revision },
    text: `${formatSize(usedBytes)} used${share}; ${most}\n` +
      (isFull ? "the store is full: writes are refused until keys are deleted\n" : ""),
  };
}

/** `raft quota` */
export const quota = declareCommand({
  name: "quota",
  summary: "Show how large the store is, and may get",
  description: "The keys and values that are there now count, with their overhead. The history " +
    "has limits of its own: raft history keep.",
  examples: {
    "raft quota": "how much of it is used",
    "raft quota --field used": "the number of bytes alone",
  },
  async run(context) {
    const { keyValue } = await context.cluster();
    return resultOf(await keyValue.quota(readOptions(context)));
  },
});

/** `raft quota set SIZE|none` */
export const quotaSet = declareCommand({
  name: "quota set",
  confirms: true,
  isWrite: true,
  summary: "Set how large the store may get",
  description:
    "A store that has reached its quota refuses writes, with exit code 10 and nothing applied, " +
    "until a twentieth of the quota is free. Reads, deletes, expiring leases and changes of the " +
    "members go on. raft status and raft health say when the store is full, and warn from nine " +
    "tenths of the quota on. Every node keeps the store in memory, and needs about three times " +
    "its size while it takes a snapshot.",
  examples: {
    "raft quota set 2GiB": "for nodes with 8 GiB of memory",
    "raft quota set none": "no bound, as at first",
  },
  arguments: settings({
    size: sizeOrNone({ summary: "The most bytes of the store" }),
  }),
  options: settings({ requestId: requestIdSetting() }),
  async run(context, { arguments: { size }, options: { requestId } }) {
    const { keyValue } = await context.cluster();
    // A state machine of somebody's own answers that it has none, and gets no such command.
    await keyValue.quota({ timeoutMs: context.remainingMs() });
    return resultOf(await keyValue.setQuota(size, await writeOptions(context, requestId)));
  },
});
