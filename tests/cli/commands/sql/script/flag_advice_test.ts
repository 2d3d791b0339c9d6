import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { withServerFlagAdvice } from "../../../../../src/cli/commands/sql/script/flag_advice.ts";
import { sqlFailure } from "../../../../../src/cli/commands/sql/sql_failure.ts";

describe("a SQL error that names a flag of the server", () => {
  const fixOf = (code: string) =>
    withServerFlagAdvice(sqlFailure({ code, message: "raise --sql-timeout" })).fix;

  it("names raft start", () => {
    assert.match(fixOf("STATEMENT_TIMEOUT").join(), /--sql-timeout.*raft start/);
  });

  it("has no advice if it only quotes the statement", () => {
    assert.deepEqual(fixOf("SQLITE_ERROR"), []);
  });
});
