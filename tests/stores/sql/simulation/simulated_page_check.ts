/** The page check for the stand-in for SQLite. Its tables are ordinary arrays. */
import assert from "node:assert/strict";
import { PageCheck } from "../../../../src/stores/sql/pages/page_check.ts";
import type { ChecksumTable } from "../../../../src/stores/sql/protocol/block_checksums.ts";

function newTable(): ChecksumTable {
  const entries: number[] = [];
  let isClosed = false;
  return {
    descriptor: -1,
    get: (index) => entries[index] ?? 0,
    set: (first, checksums) => checksums.forEach((one, at) => entries[first + at] = one),
    close(): void {
      assert.ok(!isClosed, "a table was closed twice");
      isClosed = true;
    },
  };
}

export function simulatedPageCheck(): PageCheck {
  return new PageCheck(() => ({ database: newTable(), wal: newTable() }));
}
