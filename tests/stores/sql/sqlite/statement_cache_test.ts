/** On Node.js and Deno, only the garbage collector frees a statement and its arguments. */
import assert from "node:assert/strict";
import { it } from "node:test";
import type { NativeStatement } from "../../../../src/adapters/process/node_sqlite.ts";
import { MIB } from "../../../../src/stores/sql/sqlite/child_limits.ts";
import { StatementCache } from "../../../../src/stores/sql/sqlite/statement_cache.ts";

it("StatementCache counts the arguments of an evicted statement as garbage", () => {
  const host = globalThis as { gc?: (() => void) | undefined };
  const { gc } = host;
  let collectionCount = 0;
  host.gc = () => collectionCount += 1;
  try {
    const cache = new StatementCache();
    for (let count = 0; count < 400; count += 1) {
      cache.add("INSERT INTO t VALUES (?)", {} as NativeStatement, MIB / 10);
      cache.shrink(0);
    }
    assert.ok(collectionCount > 0);
  } finally {
    host.gc = gc;
  }
});
