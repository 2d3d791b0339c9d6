import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { sqlErrorCode } from "../../../../src/stores/sql/text/sql_error.ts";

describe("sqlErrorCode", () => {
  it("reports a WAL index that cannot grow as a full disk, unlike other I/O errors", () => {
    assert.equal(sqlErrorCode({ errcode: 4874 }), "SQLITE_FULL");
    assert.equal(sqlErrorCode({ errcode: 778 }), "SQLITE_IOERR");
  });
});
