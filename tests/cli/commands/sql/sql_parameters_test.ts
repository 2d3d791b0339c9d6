import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { UsageError } from "../../../../src/base/usage_error.ts";
import { argumentsFor } from "../../../../src/cli/commands/sql/sql_parameters.ts";

describe("argumentsFor", () => {
  it("leaves an invalid number or count of parameters to the server", () => {
    for (const list of ["?0", "?32767", `${"?, ".repeat(32_766)}?`]) {
      assert.deepEqual(argumentsFor(`SELECT 1 IN (${list})`, new Map()), []);
    }
  });

  it("requires a value for the highest valid number", () => {
    assert.throws(() => argumentsFor("SELECT ?32766", new Map()), UsageError);
  });
});
