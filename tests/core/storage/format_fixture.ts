/** Describes data directories written by released versions, to compare with expected content. */
import assert from "node:assert/strict";
import { crc32 } from "../../../src/base/crypto/checksum.ts";
import type { Runtime } from "../../../src/base/runtime/runtime.ts";
import { CommandGate } from "../../../src/core/state_machine/exactly_once/command_gate.ts";
import { KeyValueStore } from "../../../src/stores/key_value/key_value_store.ts";
import { openDataDirectory } from "../../../src/core/storage/directory/data_directory.ts";
import type { Log } from "../../../src/core/storage/log/log.ts";
import { recordEnd, recordHeader, recordPayload } from "../../../src/core/storage/log/record.ts";
import { readRange } from "../../../src/tools/testing/log_contract.ts";
import { EntryKind } from "../../../src/base/types.ts";
import { decodeKvResult, encodeKvQuery } from "../../../src/wire/key_value/kv_codec.ts";

/** Relative to the repository root. Contains one folder per format: `v1`, `v2`, ... */
export const FIXTURES = "tests/testdata/formats";

export const FIXTURE_NODE_ID = 1;

/** Only formats that support witnesses have a witness fixture. */
const FIXTURE_WITNESS_ID = 3;

export const FIXTURE_SEGMENT_BYTES = 64 * 1024;

/** Opens the data directory at `path` and describes everything in it, as plain data. */
export async function describeDirectory(runtime: Runtime, path: string): Promise<unknown> {
  const directory = await openDataDirectory(runtime, { path, nodeId: FIXTURE_NODE_ID });
  const hardState = await directory.openHardState();
  const log = await directory.openLog({ segmentBytes: FIXTURE_SEGMENT_BYTES });
  const snapshots = await directory.openSnapshots();
  const { latest } = snapshots;
  assert.ok(latest !== null, "there is no snapshot");
  const gate = new CommandGate(new KeyValueStore());
  await gate.restoreSnapshot(snapshots.state(latest));
  const restored = describeState(gate);
  const entries = await describeEntries(log, { gate, after: latest.meta.lastIncludedIndex });
  // Omit fields that were added after the fixture was written.
  const { formatVersion, clusterId, clusterName, nodeId, instanceId } = directory.identity;
  const { born, members, removed } = directory.identity;
  const described = {
    identity: { formatVersion, clusterId, clusterName, nodeId, instanceId, born, members, removed },
    hardState: hardState.state,
    segments: await runtime.files.readDirectory(`${path}/log`),
    firstIndex: log.firstIndex,
    lastIndex: log.lastIndex,
    termRuns: log.recovery.termRuns,
    entries,
    snapshot: latest,
    stateOfSnapshot: restored,
    stateAtTheEnd: describeState(gate),
  };
  for (const part of [log, hardState, snapshots, directory]) await part.close();
  return JSON.parse(JSON.stringify(described));
}

/** Opens the data directory of a witness and describes its base and the entries after it. */
export async function describeWitness(runtime: Runtime, path: string): Promise<unknown> {
  const directory = await openDataDirectory(runtime, { path, nodeId: FIXTURE_WITNESS_ID });
  const hardState = await directory.openHardState();
  const log = await directory.openLog({ segmentBytes: FIXTURE_SEGMENT_BYTES });
  const snapshots = await directory.openSnapshots();
  const { formatVersion, clusterId, nodeId, instanceId, born, isWitness } = directory.identity;
  const described = {
    identity: { formatVersion, clusterId, nodeId, instanceId, born, isWitness },
    hardState: hardState.state,
    base: snapshots.latest,
    entries: await describeEntries(log, { gate: null, after: 0 }),
  };
  for (const part of [log, hardState, snapshots, directory]) await part.close();
  return JSON.parse(JSON.stringify(described));
}

/** Formats one line per entry. If `gate` is given, also applies the entries after the snapshot. */
async function describeEntries(
  log: Log,
  { gate, after }: { readonly gate: CommandGate | null; readonly after: number },
): Promise<string[]> {
  const { bytes } = await readRange(log, log.firstIndex, log.lastIndex);
  const lines: string[] = [];
  for (let offset = 0; offset < bytes.length; offset = recordEnd(bytes, offset)) {
    const { index, term, timestampMs, kind } = recordHeader(bytes, offset);
    const payload = recordPayload(bytes, offset);
    const content = `${payload.length} bytes, ${crc32(payload).toString(16)}`;
    lines.push(`${index}: term ${term}, kind ${kind}, ${timestampMs} ms, ${content}`);
    if (gate === null || index <= after) continue;
    const context = { index, term, logTimeMs: timestampMs };
    if (kind === EntryKind.command) gate.applyEntry(payload, context);
    if (kind === EntryKind.tick) gate.tick(context);
  }
  return lines;
}

function describeState(gate: CommandGate): unknown {
  const none = new Uint8Array(0);
  const list = decodeKvResult(gate.query(encodeKvQuery({
    type: "list",
    prefix: none,
    after: none,
    limit: 0,
    withValues: true,
  })));
  const leases = decodeKvResult(gate.query(encodeKvQuery({
    type: "leases",
    afterId: 0,
    limit: 0,
  })));
  assert.ok(list.type === "list" && leases.type === "leases");
  const access = decodeKvResult(gate.query(encodeKvQuery({ type: "access" })));
  const quota = decodeKvResult(gate.query(encodeKvQuery({ type: "quota" })));
  // Formats 1 and 2 have no access rules and no quota.
  const rules = access.type === "access" ? access.rules : undefined;
  const text = new TextDecoder();
  return {
    keys: list.items.map(({ key, value, revision }) =>
      `${text.decode(key)} at ${revision}: ${value.length} bytes, ${crc32(value).toString(16)}`
    ),
    leases: leases.leases,
    sessions: gate.sessionCount,
    answers: gate.resultCount,
    // Formats before 14 have no such table.
    chosenIds: gate.chosenIdCount || undefined,
    quotaBytes: quota.type === "quota" ? quota.quotaBytes : undefined,
    rules: rules?.map(({ name, may, prefix }) => `${name} may ${may} ${text.decode(prefix)}`),
  };
}
