/** Builds a log with a damaged last unit, for tests of the repair commands. */
import type { Runtime } from "../../../../src/base/runtime/runtime.ts";
import type { DataDirectory } from "../../../../src/core/storage/directory/data_directory.ts";
import type { RecordBatch } from "../../../../src/core/storage/log/log.ts";
import { encodeEntry } from "../../../../src/core/storage/log/record.ts";
import { segmentName } from "../../../../src/core/storage/log/segment.ts";
import { syncFile } from "../../../../src/core/storage/sync_file.ts";
import { createBatch, payloadFillByte } from "../../../../src/tools/testing/log_batches.ts";
import { syncLog } from "../../../../src/tools/testing/log_contract.ts";
import {
  type Configuration,
  EntryKind,
  type Index,
  type Term,
} from "../../../../src/base/types.ts";
import { encodeConfiguration, type Identity } from "../../../../src/wire/messages/storage_codec.ts";

export const INTACT_ENTRIES = 3;

const SEGMENT_BYTES = 64 * 1024;

/** A configuration with two voters: the given node, bound to `instanceId`, and node 9. */
export function bindingTo(
  { nodeId, instanceId }: Pick<Identity, "nodeId" | "instanceId">,
): Configuration {
  const voters = [
    { id: nodeId, address: "one:7238", instanceId },
    { id: 9, address: "nine:7238", instanceId: "99".repeat(16) },
  ];
  return { voters, votersOld: [], learners: [], promotions: [], drained: [], format: 1 };
}

export function configurationBatch(
  configuration: Configuration,
  { index, term }: { readonly index: Index; readonly term: Term },
): RecordBatch {
  const header = { firstIndex: index, term, timestampMs: index * 10 };
  return encodeEntry(EntryKind.configuration, encodeConfiguration(configuration), header);
}

/** Writes `INTACT_ENTRIES` entries, starting with a configuration, and then one damaged entry. */
export async function writeDamagedLog(
  runtime: Runtime,
  { directory, term }: { readonly directory: DataDirectory; readonly term: Term },
): Promise<void> {
  const last = INTACT_ENTRIES + 1;
  const log = await directory.openLog({ segmentBytes: SEGMENT_BYTES });
  for (
    const batch of [
      configurationBatch(bindingTo(directory.identity), { index: 1, term }),
      createBatch({ firstIndex: 2, count: INTACT_ENTRIES - 1, term }),
      createBatch({ firstIndex: last, count: 1, term }),
    ]
  ) {
    log.append(batch);
    await syncLog(log);
  }
  await log.close();
  const file = await runtime.files.open(`${directory.path}/log/${segmentName(1)}`, "write");
  const content = new Uint8Array(SEGMENT_BYTES);
  await file.read(content, 0);
  const at = content.lastIndexOf(payloadFillByte(last, term));
  file.write([Uint8Array.of(content[at]! ^ 1)], at);
  await syncFile(file);
  await file.close();
}
