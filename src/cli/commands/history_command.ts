/**
 * `raft history …`: shows, limits and compacts the history of key changes that the cluster retains.
 *
 * @module
 */
import { integer, optional, settings, size } from "../flags/settings.ts";
import { UsageError } from "../../base/usage_error.ts";
import { formatSize } from "../../base/text/units.ts";
import { counted } from "../../base/text/counted.ts";
import { HISTORY_BYTES_MAX, HISTORY_CHANGES_MAX } from "../../base/limits.ts";
import type { KvHistoryResult } from "../../wire/key_value/kv_messages.ts";
import { type CommandResult, declareCommand } from "../command.ts";
import { readOptions, requestIdSetting, writeOptions } from "../key_value_requests.ts";

function historyRetentionResult(history: KvHistoryResult): CommandResult {
  const { revision, keptFrom, changes, changesMax, bytes, bytesMax } = history;
  const from = keptFrom > revision
    ? "no history is retained yet"
    : `history is retained from revision ${keptFrom}`;
  return {
    document: { keptFrom, revision, changes, changesMax, bytes, bytesMax },
    text: `${from}; the last change is revision ${revision}\n` +
      `${changes} of at most ${counted(changesMax, "change")}, ` +
      `${formatSize(bytes)} of at most ${formatSize(bytesMax)}\n`,
  };
}

export const history = declareCommand({
  name: "history",
  summary: "Show how much key history is retained",
  description: "Watches, raft undelete and reads with --revision use the history of recent " +
    "changes.",
  examples: {
    "raft history": "show the retained history and its limits",
    "raft history --field keptFrom": "only the oldest retained revision",
  },
  async run(context) {
    const { keyValue } = await context.cluster();
    return historyRetentionResult(await keyValue.history(readOptions(context)));
  },
});

export const historyKeep = declareCommand({
  name: "history keep",
  isConfirmationOnly: true,
  isWrite: true,
  summary: "Set the retention limits of the key history",
  description: "Changes beyond the new limits are discarded immediately, except for the last " +
    "revision. Every node keeps the history in memory: a change takes about 200 bytes, plus the " +
    "previous value of the key.",
  examples: {
    "raft history keep --changes 1000000 --size 512MiB":
      "retain up to 1,000,000 changes or 512 MiB",
    "raft history keep --changes 0": "retain no past changes; a watch that falls behind then fails",
  },
  options: settings({
    changes: optional(integer({
      placeholder: "N",
      summary: "Retain at most this many changes",
      min: 0,
      max: HISTORY_CHANGES_MAX,
    })),
    size: optional(size({
      summary: "Retain at most this many bytes of changes",
      min: 0,
      max: HISTORY_BYTES_MAX,
    })),
    requestId: requestIdSetting(),
  }),
  async run(context, { options: { changes, size: bytes, requestId } }) {
    if (changes === undefined && bytes === undefined) {
      throw new UsageError("No retention limit was given", {
        fix: ["use --changes N, --size SIZE, or both"],
      });
    }
    const { keyValue } = await context.cluster();
    const before = await keyValue.history({ timeoutMs: context.remainingMs() });
    const bounds = {
      changesMax: changes ?? before.changesMax,
      bytesMax: bytes ?? before.bytesMax,
    };
    return historyRetentionResult(
      await keyValue.keepHistory(bounds, writeOptions(context, requestId)),
    );
  },
});

export const historyCompact = declareCommand({
  name: "history compact",
  isConfirmationOnly: true,
  isWrite: true,
  summary: "Discard the key history before a revision",
  description: "Current values do not change. Values from before REVISION can no longer be " +
    "read, and a watch cannot start before REVISION.",
  examples: { "raft history compact 1200": "discard the history before revision 1200" },
  arguments: settings({
    revision: integer({
      placeholder: "REVISION",
      summary: "The oldest revision to retain",
      min: 1,
    }),
  }),
  options: settings({ requestId: requestIdSetting() }),
  async run(context, { arguments: { revision }, options }) {
    const { keyValue } = await context.cluster();
    const send = writeOptions(context, options.requestId);
    return historyRetentionResult(await keyValue.compactHistory(revision, send));
  },
});
