/**
 * Fuzz targets for files, which may be corrupt or come from an untrusted source. Checksums are
 * repaired so that the input also reaches the code after the checksum tests.
 */
import { getUint32, putUint32, putUint64 } from "../../src/base/bytes.ts";
import { decodeEntry } from "../../src/cli/commands/log/command_decoding.ts";
import { BadDataError, ProtocolError } from "../../src/base/errors.ts";
import { crc32 } from "../../src/base/crypto/checksum.ts";
import { encodeCommandPayload } from "../../src/core/state_machine/exactly_once/command_gate.ts";
import { CHECKED_HEADER_BYTES } from "../../src/core/storage/checked_message.ts";
import { HardStateFile } from "../../src/core/storage/directory/hard_state_file.ts";
import { readIdentity, writeIdentity } from "../../src/core/storage/directory/identity_file.ts";
import { readBootstrap, writeBootstrap } from "../../src/core/storage/directory/bootstrap_file.ts";
import { verifyDirectory } from "../../src/server/inspection/verify_directory.ts";
import { recoverLog } from "../../src/core/storage/log/log_recovery.ts";
import { recordBytes, verifyRecords } from "../../src/core/storage/log/record.ts";
import { SEGMENT_HEADER_BYTES } from "../../src/core/storage/log/segment.ts";
import { segmentSeed, UNIT_HEADER_BYTES, unitBytes } from "../../src/core/storage/log/unit.ts";
import { readBackup, readBackupInfo } from "../../src/core/storage/snapshots/snapshot_file.ts";
import {
  PART_HEADER_BYTES,
  partChecksum,
  TRAILER_BYTES,
} from "../../src/core/storage/snapshots/snapshot_format.ts";
import { EntryKind } from "../../src/base/types.ts";
import { encodeKvCommand } from "../../src/wire/key_value/kv_codec.ts";
import { decodeConfiguration, encodeConfiguration } from "../../src/wire/messages/storage_codec.ts";
import {
  buildShapes,
  type BuiltShape,
  SHAPE_SEGMENT_BYTES,
} from "../core/storage/log/log_shapes.ts";
import { MemoryFiles } from "../core/storage/memory_files.ts";
import { fileOf, openStore, writeSnapshot } from "../core/storage/snapshots/snapshot_world.ts";
import {
  bytesOf,
  configuration,
  identity,
  kvCommands,
  laterConfiguration,
  newcomer,
  records,
  spareConfiguration,
  witnessConfiguration,
} from "../wire/wire_samples.ts";
import type { Target } from "./fuzzer.ts";

const DATA_PATH = "/data";
const HARD_STATE_PATH = `${DATA_PATH}/hard-state`;
const SEGMENT_PATH = `${DATA_PATH}/log/${"1".padStart(20, "0")}.segment`;
const BACKUP_PATH = "backup.snapshot";

function diskWith(path: string, bytes: Uint8Array): MemoryFiles {
  const files = new MemoryFiles();
  files.contents.set(path, bytes.slice());
  return files;
}

/** Repairs the length and checksums of a checked message. Returns its end offset. */
function repairChecked(file: Uint8Array, start = 0): number {
  const messageStart = start + CHECKED_HEADER_BYTES;
  if (file.length < messageStart) return file.length;
  const length = Math.min(getUint32(file, start + 12), file.length - messageStart);
  const end = messageStart + length;
  putUint32(file, start + 12, length);
  putUint32(file, start + 24, crc32(file.subarray(messageStart, end)));
  putUint32(file, start + 28, crc32(file.subarray(start, start + 28)));
  return end;
}

/** Repairs the part numbers, trailer and checksum chain of a snapshot file. */
function repairBackup(input: Uint8Array): Uint8Array {
  const file = input.slice();
  let start = repairChecked(file);
  let checksum = crc32(file.subarray(0, start));
  for (let number = 0; start + PART_HEADER_BYTES < file.length; number += 1) {
    const isLast = start + TRAILER_BYTES === file.length;
    const end = Math.min(file.length, start + PART_HEADER_BYTES + getUint32(file, start + 4));
    const part = file.subarray(start, end);
    putUint32(file, start + 8, number);
    if (isLast) {
      putUint64(file, start + 16, number);
      putUint64(file, start + 32, file.length);
      putUint32(file, start + 40, checksum);
    }
    checksum = partChecksum(part, checksum);
    putUint32(part, 0, checksum);
    start = end;
  }
  return file;
}

function repairRecords(input: Uint8Array): Uint8Array {
  const bytes = input.slice();
  for (let start = 0; start + recordBytes(0) <= bytes.length;) {
    const length = getUint32(bytes, start);
    putUint32(bytes, start + 4, crc32(bytes.subarray(start + 8, start + length)));
    start += Math.max(8, recordBytes(length - recordBytes(0)));
  }
  return bytes;
}

/** Repairs the checksum chain of a segment and its units. */
function repairSegment(input: Uint8Array): Uint8Array {
  const file = input.slice();
  if (file.length < SEGMENT_HEADER_BYTES) return file;
  const checksumOf = () =>
    crc32(file.subarray(16, SEGMENT_HEADER_BYTES), crc32(file.subarray(0, 12)));
  putUint32(file, 12, checksumOf());
  const seed = segmentSeed(file.subarray(16, 32), 1);
  let previous = getUint32(file, 12);
  for (let start = SEGMENT_HEADER_BYTES; start + UNIT_HEADER_BYTES <= file.length;) {
    const header = file.subarray(start, start + UNIT_HEADER_BYTES);
    const recordsStart = start + UNIT_HEADER_BYTES;
    const sizes = { recordBytes: getUint32(header, 32), mapBytes: getUint32(header, 48) };
    const recordsEnd = recordsStart + sizes.recordBytes;
    if (Math.max(recordsEnd, sizes.mapBytes) > file.length) break;
    const end = start + unitBytes(sizes);
    if (end > file.length) break;
    file.set(repairRecords(file.subarray(recordsStart, recordsEnd)), recordsStart);
    putUint64(header, 16, start);
    putUint32(header, 40, crc32(file.subarray(recordsStart, recordsEnd)));
    putUint32(header, 44, previous);
    previous = crc32(header.subarray(8), seed);
    putUint32(header, 4, previous);
    putUint32(file, end - 8, previous);
    putUint32(file, end - 4, ~previous);
    start = end;
  }
  return file;
}

/** Segments of small logs of many shapes, without most of their trailing zeros. */
async function sampleSegments(): Promise<Uint8Array[]> {
  const shapes = await buildShapes();
  return shapes.flatMap(({ files, segments }) => {
    const [{ path, end }, ...others] = segments as readonly [BuiltShape["segments"][number]];
    if (path !== SEGMENT_PATH || others.length > 0 || end > 8_000) return [];
    return [files.contents.get(path)!.slice(0, end + 64)];
  });
}

async function sampleBackups(): Promise<Uint8Array[]> {
  const store = await openStore(new MemoryFiles().runtime);
  return [await fileOf(store, await writeSnapshot(store, 5))];
}

const payloads = kvCommands.map((command) =>
  encodeCommandPayload(new Uint8Array(16).fill(1), encodeKvCommand(command))
);

export const storageTargets: readonly Target[] = [
  {
    name: "records",
    samples: () => [records(42, [bytesOf("a"), bytesOf("some more"), bytesOf("")])],
    repair: repairRecords,
    read: (input) => verifyRecords(input, 42),
    refusals: [ProtocolError],
  },
  {
    name: "log-segment",
    samples: sampleSegments,
    repair: repairSegment,
    read: async (input) => {
      const file = new Uint8Array(SHAPE_SEGMENT_BYTES);
      file.set(input.subarray(0, file.length));
      const { runtime } = diskWith(SEGMENT_PATH, file);
      // Verification must report damage in its result and must not throw.
      await verifyDirectory(runtime, DATA_PATH, { isThorough: true });
      await recoverLog(runtime, { directory: `${DATA_PATH}/log`, mode: "read" });
    },
    refusals: [BadDataError],
    fixedBytes: 8 * 1024 * 1024,
  },
  {
    name: "hard-state",
    samples: async () => {
      const files = new MemoryFiles();
      await HardStateFile.create(files.runtime, HARD_STATE_PATH);
      return [files.contents.get(HARD_STATE_PATH)!];
    },
    repair: (input) => {
      const file = input.slice();
      for (const start of [0, file.length / 2]) repairChecked(file, start & ~511);
      return file;
    },
    read: async (input) => {
      const file = await HardStateFile.open(
        diskWith(HARD_STATE_PATH, input).runtime,
        HARD_STATE_PATH,
      );
      return file.state;
    },
    refusals: [BadDataError],
  },
  {
    name: "identity",
    samples: async () => {
      const files = new MemoryFiles();
      await writeIdentity(files.runtime, DATA_PATH, identity);
      return [files.contents.get(`${DATA_PATH}/identity`)!];
    },
    repair: (input) => {
      const file = input.slice();
      repairChecked(file);
      return file;
    },
    read: (input) => readIdentity(diskWith(`${DATA_PATH}/identity`, input).runtime, DATA_PATH),
    refusals: [BadDataError],
    fixedBytes: 1024 * 1024,
  },
  {
    name: "newcomer",
    samples: async () => {
      const files = new MemoryFiles();
      await writeBootstrap(files.runtime.files, DATA_PATH, newcomer);
      return [files.contents.get(`${DATA_PATH}/newcomer`)!];
    },
    repair: (input) => {
      const file = input.slice();
      repairChecked(file);
      return file;
    },
    read: (input) => readBootstrap(diskWith(`${DATA_PATH}/newcomer`, input).runtime, DATA_PATH),
    refusals: [BadDataError],
  },
  {
    name: "configuration-entry",
    samples: () =>
      [configuration, laterConfiguration, witnessConfiguration, spareConfiguration].map(
        (configuration) => encodeConfiguration(configuration),
      ),
    read: decodeConfiguration,
    write: encodeConfiguration,
    refusals: [ProtocolError],
  },
  {
    name: "backup",
    samples: sampleBackups,
    repair: repairBackup,
    read: async (input) => {
      const { runtime } = diskWith(BACKUP_PATH, input);
      await readBackupInfo(runtime, BACKUP_PATH);
      for await (const _ of readBackup(runtime, BACKUP_PATH));
    },
    refusals: [BadDataError],
    fixedBytes: 1024 * 1024,
  },
  {
    name: "log-decode",
    samples: () => payloads,
    read: (payload) => {
      const entry = { index: 7, term: 1, timestampMs: 9, kind: EntryKind.command, payload };
      const place = { segment: "1.segment", offset: 512, recordBytes: payload.length };
      return JSON.stringify(decodeEntry({ ...entry, ...place }, { isFull: true }));
    },
    refusals: [],
  },
];
