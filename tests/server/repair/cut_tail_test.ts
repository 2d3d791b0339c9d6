/**
 * `cutTail` removes exactly the damaged tail, saves a copy, and restores the original segment size.
 * If that would not repair the log, it changes nothing.
 */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { describe, it } from "node:test";
import { recoverLog } from "../../../src/core/storage/log/log_recovery.ts";
import { type BadTail, cutTail, type TailFinding } from "../../../src/server/repair/cut_tail.ts";
import { printCounts } from "../../kit/counted.ts";
import {
  buildShapes,
  type BuiltShape,
  SHAPE_SEGMENT_BYTES,
} from "../../core/storage/log/log_shapes.ts";
import { MemoryFiles } from "../../core/storage/memory_files.ts";

/** Runs `cutTail`. Returns its finding and the name of the saved copy. */
async function repair(
  files: MemoryFiles,
  agrees = true,
): Promise<{ readonly finding: TailFinding; readonly name: string | null }> {
  let found: TailFinding | null = null;
  const name = await cutTail(files.runtime, "/data", {
    shouldCut: (finding) => {
      found = finding;
      return agrees;
    },
  });
  return { finding: found ?? assert.fail("nothing was decided"), name };
}

/** Returns the last index and the torn bytes that recovery finds. */
async function recover(files: MemoryFiles): Promise<[number, number]> {
  const found = await recoverLog(files.runtime, { directory: "/data/log", mode: "read" });
  return [found!.segments.at(-1)!.lastIndex, found!.recovery.tornTailBytes];
}

/** Faster than `deepEqual`, which matters because it is called often. */
function checkBytes(found: Uint8Array | undefined, wanted: Uint8Array, context: string): void {
  assert.ok(found !== undefined && Buffer.compare(found, wanted) === 0, context);
}

function checkUnchanged(files: MemoryFiles, before: MemoryFiles, context: string): void {
  assert.deepEqual([...files.contents.keys()], [...before.contents.keys()], context);
  for (const [path, bytes] of before.contents) {
    checkBytes(files.contents.get(path), bytes, context);
  }
}

function lastPath({ segments }: BuiltShape): string {
  return segments.at(-1)!.path;
}

/** Asserts that `tail` was removed and nothing else changed. */
async function checkCut(
  { before, after, path, tail, name, context }: {
    readonly before: MemoryFiles;
    readonly after: MemoryFiles;
    readonly path: string;
    readonly tail: BadTail;
    readonly name: string;
    readonly context: string;
  },
): Promise<void> {
  const { offset, bytes } = tail;
  const [old, now] = [before.contents.get(path)!, after.contents.get(path)!];
  assert.equal(now.length, SHAPE_SEGMENT_BYTES, `${context}: original size`);
  checkBytes(now.subarray(0, offset), old.subarray(0, offset), `${context}: good units`);
  assert.ok(now.subarray(offset).every((byte) => byte === 0), `${context}: zeroed tail`);
  const kept = after.contents.get(`/data/${name}`);
  checkBytes(kept, old.subarray(offset, offset + bytes), `${context}: what was cut`);
  assert.ok(old.subarray(offset + bytes).every((byte) => byte === 0), `${context}: full copy`);
  for (const [other, content] of before.contents) {
    if (other !== path) checkBytes(after.contents.get(other), content, `${context}: ${other}`);
  }
  assert.equal(after.contents.size, before.contents.size + 1, context);
  assert.deepEqual(await recover(after), [tail.lastIndexKept, 0], context);
  const again = await repair(after);
  assert.deepEqual(again.finding, { type: "clean", lastIndex: tail.lastIndexKept }, context);
}

/** Counts the outcomes of repairs. */
class Repairs {
  readonly counts = { "clean": 0, "torn": 0, "damaged": 0, "elsewhere": 0 };

  /** Repairs `files`, a copy of `shape` with a damaged last segment, and checks the result. */
  async check(shape: BuiltShape, files: MemoryFiles, context: string): Promise<TailFinding> {
    const before = new MemoryFiles(files);
    const refused = await repair(files, false);
    checkUnchanged(files, before, `${context}: nothing was agreed to`);
    assert.equal(refused.name, null);
    const { finding, name } = await repair(files);
    assert.deepEqual(finding, refused.finding, context);
    this.counts[finding.type === "bad tail" ? finding.tail.state : finding.type] += 1;
    if (finding.type !== "bad tail") {
      checkUnchanged(files, before, `${context}: nothing to cut`);
      assert.equal(name, null);
      return finding;
    }
    const { tail } = finding;
    assert.ok(name !== null, context);
    assert.ok(tail.lastIndexKept <= shape.lastIndex, context);
    await checkCut({ before, after: files, path: lastPath(shape), tail, name, context });
    return finding;
  }
}

const built = await buildShapes();

describe("cutTail", () => {
  it("repairs a truncated last segment by restoring its file size, unless the truncation cut into the segment header", async () => {
    const repairs = new Repairs();
    for (const shape of built) {
      const whole = shape.files.contents.get(lastPath(shape))!;
      const { end } = shape.segments.at(-1)!;
      const { start } = shape.lastUnit;
      const sizes = [0, 100, 511, 512, 513, start, start + 1, start + 63, start + 64, start + 65];
      for (const size of new Set([...sizes, end - 65, end - 1, end, end + 1, whole.length - 1])) {
        if (size < 0 || size >= whole.length) continue;
        const files = new MemoryFiles(shape.files);
        files.contents.set(lastPath(shape), whole.slice(0, size));
        const context = `${shape.name}, cut at ${size}`;
        const finding = await repairs.check(shape, files, context);
        if (size < 512) assert.equal(finding.type, "elsewhere", `${context}: its header is gone`);
      }
    }
    printCounts("repairs of files that were cut", repairs.counts);
    assert.ok(repairs.counts.damaged > 10 && repairs.counts.elsewhere > 10);
  });

  it("removes exactly the last unit if it has a flipped byte", async () => {
    const repairs = new Repairs();
    for (const shape of built) {
      const { end } = shape.segments.at(-1)!;
      const { start, lastIndexBefore } = shape.lastUnit;
      for (const offset of [0, 40, start, start + 40, start + 70, start + 100, end - 1]) {
        if (offset >= end) continue;
        const files = new MemoryFiles(shape.files);
        files.contents.get(lastPath(shape))![offset]! ^= 0x10;
        const context = `${shape.name}, byte ${offset}`;
        const finding = await repairs.check(shape, files, context);
        if (offset < 512) assert.equal(finding.type, "elsewhere", context);
        if (finding.type !== "bad tail" || offset < start) continue;
        const { tail } = finding;
        assert.deepEqual([tail.offset, tail.lastIndexKept], [start, lastIndexBefore], context);
      }
    }
    printCounts("repairs of flipped bytes", repairs.counts);
    assert.ok(repairs.counts.damaged > 10 && repairs.counts.elsewhere > 10);
  });

  it("removes nothing if valid data follows the damage (bug: corruption confused with a torn write)", async () => {
    const shape = built.find(({ name }) => name === "units of different sizes")!;
    const files = new MemoryFiles(shape.files);
    files.contents.get(lastPath(shape))![512 + 70]! ^= 1;
    const finding = await new Repairs().check(shape, files, "the first unit");
    assert.ok(finding.type === "elsewhere");
    assert.deepEqual(finding.problems.map(({ offset, index }) => [offset, index]), [[576, 1]]);
  });

  it("refuses if the last segment or all segments are missing", async () => {
    const shape = built.find(({ segments }) => segments.length > 1)!;
    const files = new MemoryFiles(shape.files);
    files.contents.delete(lastPath(shape));
    const finding = await new Repairs().check(shape, files, "the last segment is gone");
    assert.ok(finding.type === "elsewhere");
    assert.deepEqual(finding.problems.map(({ kind }) => kind), ["missing_segment"]);
    for (const { path } of shape.segments) files.contents.delete(path);
    assert.equal((await repair(files)).finding.type, "elsewhere");
  });

  it("saves each removed tail under a new name", async () => {
    const shape = built.find(({ name }) => name === "with a torn tail")!;
    const names = new Set<string | null>();
    const files = new MemoryFiles(shape.files);
    for (const fill of [9, 8, 7]) {
      files.contents.get(lastPath(shape))!.fill(fill, 1024, 1100);
      const { finding, name } = await repair(files);
      assert.ok(finding.type === "bad tail" && finding.tail.state === "torn");
      assert.ok(files.contents.get(`/data/${name}`)?.includes(fill));
      names.add(name);
    }
    assert.equal(names.size, 3);
  });
});
