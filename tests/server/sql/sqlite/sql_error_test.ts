import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { codeOf } from "../../../../src/server/sql/sqlite/sql_error.ts";

describe("codeOf", () => {
  it("reports a WAL index that cannot grow as a full disk, unlike other I/O errors", () => {
    assert.equal(codeOf({ errcode: 4874 }), "SQLITE_FULL");
    assert.equal(codeOf({ errcode: 778 }), "SQLITE_IOERR");
  });
});
