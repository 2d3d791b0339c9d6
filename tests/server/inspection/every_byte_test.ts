/**
 * `raft log verify` must report the file, offset and entry of any flipped byte. The exception is
 * the zeroed space after the last unit of the log, where a flip is reported as a torn write.
 */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { HardStateFile } from "../../../src/core/storage/directory/hard_state_file.ts";
import { verifyDirectory } from "../../../src/server/inspection/verify_directory.ts";
import { printCounts } from "../../kit/counted.ts";
import { sliceOf } from "../../kit/slice.ts";
import { FIXTURES } from "../../core/storage/format_fixture.ts";
import { MemoryFiles } from "../../core/storage/memory_files.ts";

const root = dirname(dirname(dirname(dirname(fileURLToPath(import.meta.url)))));

/** The directory of the fixture: two segments, a snapshot, identity and hard state. */
function readFixture(): MemoryFiles {
  const files = new MemoryFiles();
  const from = join(root, FIXTURES, "v1", "data");
  for (const entry of readdirSync(from, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile()) continue;
    const path = join(entry.parentPath, entry.name);
    const name = relative(from, path).replaceAll("\\", "/");
    files.contents.set(`/data/${name}`, new Uint8Array(readFileSync(path)));
  }
  return files;
}

function verify(files: MemoryFiles) {
  return verifyDirectory(files.runtime, "/data", { isThorough: true });
}

/** All offsets near the start and the end of the used bytes, and a sample of the others. */
function* offsetsOf(bytes: Uint8Array): Generator<number> {
  const used = bytes.findLastIndex((byte) => byte !== 0);
  for (let at = 0; at < bytes.length; at += 1) {
    const isDense = at < 70 || Math.abs(at - used) < 80 || (at >= 4090 && at < 4170);
    if (isDense || at % 1009 === 0) yield at;
  }
}

describe("a data directory with one byte flipped", () => {
  it("is never reported as intact, and the file, offset and index are given", async () => {
    const files = readFixture();
    const { log, problems } = await verify(files);
    assert.deepEqual(problems, []);
    const counts = { named: 0, torn: 0, harmless: 0 };
    for (const [path, bytes] of files.contents) {
      const segment = log.segments.find(({ name }) => path.endsWith(name));
      for (const at of sliceOf([...offsetsOf(bytes)], { oneIn: 7 })) {
        bytes[at]! ^= [0x01, 0x80, 0xff][at % 3]!;
        const report = await verify(files);
        bytes[at]! ^= [0x01, 0x80, 0xff][at % 3]!;
        const place = `byte ${at} of ${path}`;
        const isTail = segment?.isSealed === false && at >= segment.usedBytes;
        if (isTail && report.problems.length === 0) {
          assert.ok(report.tornTail, place);
          counts.torn += 1;
          continue;
        }
        const found = report.problems.find((one) => path.endsWith(one.segment));
        assert.ok(found !== undefined && found.offset <= at, `${place}: ${found?.offset}`);
        const holdsEntries = segment !== undefined && at < segment.usedBytes;
        assert.ok(!holdsEntries || found.index !== undefined, `${place}: ${found.message}`);
        counts[found.isHarmless ? "harmless" : "named"] += 1;
      }
    }
    printCounts("flipped bytes of a data directory", counts);
    const isMuch = counts.named > 70 && counts.harmless > 10;
    assert.ok(isMuch, JSON.stringify(counts));
  });

  it("is repaired on open if the damage is in the padding of the hard state", async () => {
    const files = readFixture();
    const bytes = files.contents.get("/data/hard_state")!;
    const whole = bytes.slice();
    for (const at of [200, 1_000, 8_000]) bytes[at] = 7;
    assert.deepEqual((await verify(files)).problems.map(({ offset }) => offset), [200, 8_000]);
    const opened = await HardStateFile.open(files.runtime, "/data/hard_state");
    assert.match(opened.note ?? "", /Cleared .* copy A .*; Cleared .* copy B/);
    await opened.close();
    assert.deepEqual(files.contents.get("/data/hard_state"), whole);
  });
});
