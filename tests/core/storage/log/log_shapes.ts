/** Logs of many shapes, as in-memory files, for damage tests. */
import { recoverLog } from "../../../../src/core/storage/log/log_recovery.ts";
import { sealRecord } from "../../../../src/core/storage/log/record.ts";
import { SegmentedLog } from "../../../../src/core/storage/log/segmented_log.ts";
import { createBatch } from "../../../../src/tools/testing/log_batches.ts";
import { syncLog } from "../../../../src/tools/testing/log_contract.ts";
import { MemoryFiles } from "../memory_files.ts";

export const SHAPE_SEGMENT_BYTES = 64 * 1024;

interface Shape {
  readonly name: string;
  readonly build: (log: SegmentedLog) => Promise<void>;
  /** Simulates a torn write in the last segment, whose valid units end at `end`. */
  readonly tear?: (segment: Uint8Array, end: number) => void;
}

export interface BuiltShape {
  readonly name: string;
  readonly files: MemoryFiles;
  readonly firstIndex: number;
  readonly lastIndex: number;
  /** The live segments in ascending order, each with the end offset of its valid units. */
  readonly segments: readonly { readonly path: string; readonly end: number }[];
  /** The offset of the last unit (512 if there is none) and the last index before it. */
  readonly lastUnit: { readonly start: number; readonly lastIndexBefore: number };
}

/** Appends entries and syncs them as one unit. */
async function write(log: SegmentedLog, count: number, payloadBytes = 100): Promise<void> {
  log.append(createBatch({ firstIndex: log.lastIndex + 1, count, term: 1, payloadBytes }));
  await syncLog(log);
}

/** Appends one entry whose payload is zero, but for one byte in some of its sectors. */
async function writeZeros(log: SegmentedLog, payloadBytes: number): Promise<void> {
  const index = log.lastIndex + 1;
  const batch = createBatch({ firstIndex: index, count: 1, term: 1, payloadBytes });
  batch.bytes.fill(0, 40, 40 + payloadBytes);
  for (let at = 900; at < payloadBytes; at += 1024) batch.bytes[at] = 7;
  sealRecord(batch.bytes, 0, { index, term: 1, timestampMs: index * 10, kind: 2, payloadBytes });
  log.append(batch);
  await syncLog(log);
}

const shapes: readonly Shape[] = [
  { name: "an empty log", build: async () => {} },
  { name: "one tiny unit", build: (log) => write(log, 1, 0) },
  {
    name: "units of different sizes",
    build: async (log) => {
      for (const count of [1, 2, 3]) await write(log, count);
    },
  },
  {
    name: "an entry of zeros",
    build: async (log) => {
      await write(log, 1);
      await writeZeros(log, 3_000);
    },
  },
  {
    name: "a unit over several sectors",
    build: async (log) => {
      await write(log, 1);
      await write(log, 12);
    },
  },
  {
    name: "a segment that is full to the last byte but the seal's",
    build: async (log) => {
      await write(log, 1, 1_000);
      // After the header (512 bytes) and the first unit (1,152), leave space only for a seal.
      await write(log, 1, SHAPE_SEGMENT_BYTES - 512 - 1_152 - 128 - 64 - 40 - 256);
    },
  },
  {
    name: "several segments",
    build: async (log) => {
      for (let round = 0; round < 5; round += 1) await write(log, 1, 30_000);
      await write(log, 2);
    },
  },
  {
    name: "after a suffix was cut",
    build: async (log) => {
      for (let round = 0; round < 4; round += 1) await write(log, 2, 300);
      await log.truncateSuffix(5);
      await write(log, 1);
    },
  },
  {
    name: "after a prefix was cut",
    build: async (log) => {
      for (let round = 0; round < 5; round += 1) await write(log, 1, 30_000);
      await log.truncatePrefix(5);
      await write(log, 1);
    },
  },
  {
    name: "a log that starts elsewhere",
    build: async (log) => {
      await write(log, 2);
      await log.truncatePrefix(100);
      await write(log, 2);
    },
  },
  {
    name: "with a torn tail",
    build: (log) => write(log, 2),
    tear: (segment, end) => segment.fill(9, 1024, 1024 + Math.max(100, end - 1024)),
  },
];

export async function buildShapes(): Promise<readonly BuiltShape[]> {
  const built: BuiltShape[] = [];
  for (const shape of shapes) built.push(await buildShape(shape));
  return built;
}

async function buildShape({ name, build, tear }: Shape): Promise<BuiltShape> {
  const files = new MemoryFiles();
  const options = { path: "/data", segmentBytes: SHAPE_SEGMENT_BYTES, create: true };
  const log = await SegmentedLog.open(files.runtime, options);
  await build(log);
  await log.close();
  const found = await recoverLog(files.runtime, { directory: "/data/log", mode: "read" });
  const last = found!.segments.at(-1)!;
  const segments = found!.segments.map((segment) => ({
    path: `/data/log/${segment.name}`,
    end: segment.end,
  }));
  const bytes = files.contents.get(segments.at(-1)!.path)!;
  const lastUnit = findLastUnit(bytes, last);
  tear?.(bytes, last.end);
  const { firstIndex } = found!.segments[0]!;
  return { name, files, firstIndex, lastIndex: last.lastIndex, segments, lastUnit };
}

/** Walks the unit headers without validating them. */
function findLastUnit(
  segment: Uint8Array,
  { end, firstIndex }: { readonly end: number; readonly firstIndex: number },
): BuiltShape["lastUnit"] {
  const view = new DataView(segment.buffer, segment.byteOffset, segment.length);
  let start = 512;
  let lastIndexBefore = firstIndex - 1;
  for (let at = 512; at < end;) {
    start = at;
    lastIndexBefore = Number(view.getBigUint64(at + 24, true)) - 1;
    const map = Math.ceil(view.getUint32(at + 48, true) / 8) * 8;
    at += Math.ceil((64 + view.getUint32(at + 32, true) + map + 8) / 64) * 64;
  }
  return { start, lastIndexBefore };
}
