import assert from "node:assert/strict";
import {
  appendFileSync,
  chmodSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { HISTORY_LINES_MAX, HistoryFile } from "../../../../src/cli/host/terminal/history_file.ts";

const folder = mkdtempSync(join(tmpdir(), "raft-history-"));
const modeOf = (path: string): number => statSync(path).mode & 0o777;

describe("HistoryFile", () => {
  after(() => rmSync(folder, { recursive: true }));

  it("saves lines in a private file and loads them newest first", () => {
    const path = join(folder, "lines");
    const [one, other] = [new HistoryFile(path), new HistoryFile(path)];
    one.add("put a 1");
    other.add("get a");
    for (const line of [" put token secret", "", "x".repeat(10_000)]) one.add(line);
    assert.deepEqual(new HistoryFile(path).lines, ["get a", "put a 1"]);
    assert.equal(modeOf(path), 0o600);
    chmodSync(path, 0o644);
    assert.equal(new HistoryFile(path).lines.length, 2);
    assert.equal(modeOf(path), 0o600);
  });

  it("trims a file that exceeds twice the line limit", () => {
    const path = join(folder, "long");
    const lines = Array.from({ length: 2 * HISTORY_LINES_MAX }, (_, i) => `get ${i}`);
    writeFileSync(path, `${lines.join("\n")}\n`);
    new HistoryFile(path);
    assert.equal(readFileSync(path, "utf8").length, lines.join("\n").length + 1);
    appendFileSync(path, "get last\n");
    const { lines: kept } = new HistoryFile(path);
    assert.deepEqual([kept.length, kept[0]], [HISTORY_LINES_MAX, "get last"]);
    assert.deepEqual(new HistoryFile(path).lines, kept);
    assert.equal(readFileSync(path, "utf8").trimEnd().split("\n").length, HISTORY_LINES_MAX);
    assert.deepEqual([modeOf(path), readdirSync(folder).includes("long")], [0o600, true]);
  });

  it("does not throw if the file cannot be created", () => {
    const history = new HistoryFile(join(folder, "no", "such", "home"));
    history.add("get a");
    assert.deepEqual(history.lines, []);
  });
});
