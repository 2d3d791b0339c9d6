/** Creates real data directories on disk for tests of the offline commands. */
import { cp, mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { detectRuntime } from "../../../../src/adapters/detect.ts";
import type { Runtime } from "../../../../src/base/runtime/runtime.ts";
import { makeRequestId } from "../../../../src/wire/messages/command_id.ts";
import { openDataDirectory } from "../../../../src/core/storage/directory/data_directory.ts";
import {
  RECORD_HEADER_BYTES,
  recordBytes,
  sealRecord,
} from "../../../../src/core/storage/log/record.ts";
import { segmentName } from "../../../../src/core/storage/log/segment.ts";
import { syncLog } from "../../../../src/tools/testing/log_contract.ts";
import { type Configuration, EntryKind } from "../../../../src/base/types.ts";
import { encodeConfiguration } from "../../../../src/wire/messages/storage_codec.ts";
import { encodePut } from "../../../kit/plain_put.ts";

export const CLUSTER_ID = "0c".repeat(16);
const SEGMENT_BYTES = 64 * 1024;

export interface TestEntry {
  readonly kind: EntryKind;
  readonly payload: Uint8Array;
}

/** Returns a log entry with a request id and a put command. */
export function putEntry(key: Uint8Array | string, value: Uint8Array | string): TestEntry {
  const command = encodePut(key, value);
  const id = makeRequestId(1000, new Uint8Array(10).fill(7));
  return { kind: EntryKind.command, payload: Uint8Array.of(...id, ...command) };
}

/** Returns a cluster configuration in which this directory's node is member 1. */
export function configurationOf(instanceId: string, voterCount = 1): Configuration {
  const others = Array.from({ length: voterCount - 1 }, (_, at) => at + 2);
  const voters = [1, ...others].map((id) => {
    const own = id === 1 ? instanceId : String(id).repeat(32);
    return { id, address: `127.0.0.1:${7237 + id}`, instanceId: own };
  });
  return { voters, votersOld: [], learners: [], promotions: [], drained: [], format: 1 };
}

export function configurationEntry(instanceId: string, voterCount = 1): TestEntry {
  const payload = encodeConfiguration(configurationOf(instanceId, voterCount));
  return { kind: EntryKind.configuration, payload };
}

/** Encodes `entries` as log records of term 1, starting at `firstIndex`. */
function encode(firstIndex: number, entries: readonly TestEntry[]): Uint8Array {
  const sizes = entries.map(({ payload }) => recordBytes(payload.length));
  const bytes = new Uint8Array(sizes.reduce((sum, size) => sum + size, 0));
  let offset = 0;
  for (const [at, { kind, payload }] of entries.entries()) {
    bytes.set(payload, offset + RECORD_HEADER_BYTES);
    const index = firstIndex + at;
    const header = { index, term: 1, timestampMs: index * 10, kind, payloadBytes: payload.length };
    offset = sealRecord(bytes, offset, header);
  }
  return bytes;
}

/** The data directory of a stopped node. */
export class DataWorld {
  readonly path: string;
  readonly runtime: Runtime;

  readonly #voterCount: number;

  private constructor(path: string, runtime: Runtime, voterCount: number) {
    this.path = path;
    this.runtime = runtime;
    this.#voterCount = voterCount;
  }

  /** The log starts with a configuration entry. Each list in `units` is one synced append. */
  static async create(
    units: readonly (readonly TestEntry[])[] = [],
    voterCount = 1,
  ): Promise<DataWorld> {
    const runtime = await detectRuntime();
    const path = await mkdtemp(join(tmpdir(), "raft-offline-"));
    const world = new DataWorld(path, runtime, voterCount);
    const directory = await openDataDirectory(runtime, {
      path: world.path,
      nodeId: 1,
      clusterName: "test",
      segmentBytes: SEGMENT_BYTES,
    });
    const { identity } = directory;
    await directory.saveIdentity({ ...identity, clusterId: CLUSTER_ID, born: true });
    const hardState = await directory.openHardState();
    await hardState.save({ currentTerm: 1, votedFor: 1 });
    await hardState.close();
    const log = await directory.openLog({ segmentBytes: SEGMENT_BYTES });
    const first = [configurationEntry(identity.instanceId, voterCount)];
    for (const entries of [first, ...units]) {
      const firstIndex = log.lastIndex + 1;
      const lastIndex = log.lastIndex + entries.length;
      log.append({ firstIndex, lastIndex, bytes: encode(firstIndex, entries) });
      await syncLog(log);
    }
    await log.close();
    await directory.close();
    return world;
  }

  /** Copies the directory, which is much faster than creating one with fsync. */
  async copy(): Promise<DataWorld> {
    const path = await mkdtemp(join(tmpdir(), "raft-offline-"));
    const world = new DataWorld(path, this.runtime, this.#voterCount);
    await cp(this.path, world.path, { recursive: true });
    return world;
  }

  segment(): string {
    return `${this.path}/log/${segmentName(1)}`;
  }

  /** Writes a snapshot of `index`, and returns its path. */
  async writeSnapshot(index: number, chunks: readonly Uint8Array[]): Promise<string> {
    const directory = await openDataDirectory(this.runtime, { path: this.path, nodeId: 1 });
    const snapshots = await directory.openSnapshots();
    const { instanceId } = directory.identity;
    const { meta } = await snapshots.write({
      snapshotId: "5".repeat(32),
      clusterId: CLUSTER_ID,
      lastIncludedIndex: index,
      lastIncludedTerm: 1,
      logTimeMs: index * 10,
      configurationIndex: 1,
      configuration: configurationOf(instanceId, this.#voterCount),
    }, chunks.values());
    await snapshots.close();
    await directory.close();
    const name = `${String(index).padStart(20, "0")}-${meta.snapshotId}.snapshot`;
    return `${this.path}/snapshots/${name}`;
  }

  async change(path: string, body: (bytes: Uint8Array) => Uint8Array | void): Promise<void> {
    const bytes = new Uint8Array(await readFile(path));
    await writeFile(path, body(bytes) ?? bytes);
  }

  /** Flips one bit of the byte at `offset`. */
  flip(path: string, offset: number): Promise<void> {
    return this.change(path, (bytes) => void (bytes[offset]! ^= 0x10));
  }

  dispose(): Promise<void> {
    return rm(this.path, { recursive: true, force: true });
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.dispose();
  }
}
