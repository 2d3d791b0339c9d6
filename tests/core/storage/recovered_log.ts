/** Builds logs and snapshots for tests of startup recovery. */
import { MemoryLog } from "../../../src/core/storage/log/memory_log.ts";
import { encodeEntry } from "../../../src/core/storage/log/record.ts";
import type { SnapshotMeta } from "../../../src/core/storage/snapshots/snapshot_format.ts";
import { batchTimestampMs, createBatch } from "../../../src/tools/testing/log_batches.ts";
import { type Configuration, EntryKind, type Index, type Term } from "../../../src/base/types.ts";
import { encodeConfiguration } from "../../../src/wire/messages/storage_codec.ts";
import { MemoryFiles } from "./memory_files.ts";
import { configuration, metaOf } from "./snapshots/snapshot_world.ts";

/** A configuration whose addresses identify `index`. */
export function configurationAt(index: Index): Configuration {
  return {
    ...configuration,
    voters: configuration.voters.map((voter) => ({ ...voter, address: `at-${index}:1` })),
  };
}

/**
 * A recovered log with one entry per element of `terms`, starting at `firstIndex`. The entries at
 * the indexes in `configurations` are configuration entries.
 */
export async function recoveredLog(
  firstIndex: Index,
  terms: readonly Term[],
  configurations: readonly Index[] = [],
): Promise<MemoryLog> {
  const log = new MemoryLog({ clock: new MemoryFiles().runtime.clock });
  if (firstIndex > 1) void log.truncatePrefix(firstIndex);
  terms.forEach((term, at) => {
    const index = firstIndex + at;
    const header = { firstIndex: index, term, timestampMs: batchTimestampMs(index) };
    const payload = encodeConfiguration(configurationAt(index));
    log.append(
      configurations.includes(index)
        ? encodeEntry(EntryKind.configuration, payload, header)
        : createBatch({ firstIndex: index, count: 1, term }),
    );
  });
  await new Promise((resolve) => log.sync(resolve));
  return log.crash();
}

/** A snapshot of term 3 whose configuration is that of `configurationIndex`. */
export function snapshotAt(lastIncludedIndex: Index, configurationIndex: Index = 1): SnapshotMeta {
  const meta = metaOf(lastIncludedIndex);
  return { ...meta, configurationIndex, configuration: configurationAt(configurationIndex) };
}
