/**
 * The history of the keys: `raft history …`.
 *
 * @module
 */
import { integer, optional, settings, size } from "../../config/settings.ts";
import { UsageError } from "../../config/usage_error.ts";
import { formatSize } from "../../config/units.ts";
import { counted } from "../../counted.ts";
import { HISTORY_BYTES_MAX, HISTORY_CHANGES_MAX } from "../../limits.ts";
import type { KvHistoryResult } from "../../wire/messages/kv_messages.ts";
import { type CommandResult, declareCommand } from "../command.ts";
import { readOptions, requestIdSetting, writeOptions } from "../key_value_requests.ts";

function resultOf(history: KvHistoryResult): CommandResult {
  const { revision, keptFrom, changes, changesMax, bytes, bytesMax } = history;
  const from = keptFrom > revision ? "nothing is kept yet" : `kept from revision ${keptFrom} on`;
  return {
    document: { keptFrom, revision, changes, changesMax, bytes, bytesMax },
    text: `${from}, the last change is ${revision}\n` +
      `${changes} of at most ${counted(changesMax, "change")}, ` +
      `${formatSize(bytes)} of at most ${formatSize(bytesMax)}\n`,
  };
}

/** `raft history` */
export const history = declareCommand({
  name: "history",
  summary: "Show how much history is kept",
  description: "The cluster keeps the last changes to keys, so that watches miss nothing, and " +
    "raft get and raft ls can read an earlier --revision. The oldest are forgotten when there " +
    "are too many, or they take too much room.",
  examples: {
    "raft history": "from which revision on",
    "raft history --field keptFrom": "the number alone",
  },
  async run(context) {
    const { keyValue } = await context.cluster();
    return resultOf(await keyValue.history(readOptions(context)));
  },
});

/** `raft history keep` */
export const historyKeep = declareCommand({
  name: "history keep",
  confirms: true,
  isWrite: true,
  summary: "Set how much history is kept",
  description:
    "Changes beyond the new limits are forgotten at once. Every node keeps the history in " +
    "memory: a change takes about 200 bytes, plus what the key held before. The last revision is " +
    "always kept.",
  examples: {
    "raft history keep --changes 1000000 --size 512MiB": "a longer history",
    "raft history keep --changes 0": "no history: watches that fall behind end",
  },
  options: settings({
    changes: optional(integer({
      placeholder: "N",
      summary: "At most this many changes",
      min: 0,
      max: HISTORY_CHANGES_MAX,
    })),
    size: optional(size({
      summary: "At most this many bytes of changes",
      min: 0,
      max: HISTORY_BYTES_MAX,
    })),
    requestId: requestIdSetting(),
  }),
  async run(context, { options: { changes, size: bytes, requestId } }) {
    if (changes === undefined && bytes === undefined) {
      throw new UsageError("There is nothing to set", { fix: ["want --changes N, --size SIZE"] });
    }
    const { keyValue } = await context.cluster();
    const before = await keyValue.history({ timeoutMs: context.remainingMs() });
    const bounds = {
      changesMax: changes ?? before.changesMax,
      bytesMax: bytes ?? before.bytesMax,
    };
    return resultOf(await keyValue.keepHistory(bounds, await writeOptions(context, requestId)));
  },
});

/** `raft history compact REVISION` */
export const historyCompact = declareCommand({
  name: "history compact",
  confirms: true,
  isWrite: true,
  summary: "Forget the history before a revision",
  description: "The keys stay as they are now. What they held before REVISION can no longer be " +
    "read, and no watch can start there.",
  examples: { "raft history compact 1200": "forget what was before" },
  arguments: settings({
    revision: integer({ placeholder: "REVISION", summary: "The first one to keep", min: 1 }),
  }),
  options: settings({ requestId: requestIdSetting() }),
  async run(context, { arguments: { revision }, options }) {
    const { keyValue } = await context.cluster();
    const send = await writeOptions(context, options.requestId);
    return resultOf(await keyValue.compactHistory(revision, send));
  },
});
