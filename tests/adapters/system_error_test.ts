import assert from "node:assert/strict";
import { constants } from "node:os";
import { describe, it } from "node:test";
import { fileError, systemErrorCode } from "../../src/adapters/system_error.ts";
import { isDiskFull } from "../../src/core/storage/storage_errors.ts";
import { needsLinux } from "../kit/tools.ts";

const { EDQUOT } = constants.errno;

describe("An exceeded quota", () => {
  /** The fields that each runtime sets under a real quota. */
  const errors = {
    "Bun": { code: "EDQUOT", errno: -EDQUOT },
    "a synchronous write on Node, and an open on Deno": { code: "UNKNOWN", errno: -EDQUOT },
    "other calls on Node": { code: `Unknown system error -${EDQUOT}`, errno: -EDQUOT },
    "a write on Deno": { message: `Disk quota exceeded (os error ${EDQUOT})` },
  };
  for (const [source, fields] of Object.entries(errors)) {
    it(`is a full disk with the code EDQUOT for ${source}`, { skip: needsLinux() }, () => {
      const error = fileError({ verb: "write", path: "log", error: fields });
      assert.equal(error.code, "EDQUOT");
      assert.ok(isDiskFull(error));
      assert.match(error.message, /quota/);
    });
  }

  it("is not assumed for other errors without a name", () => {
    assert.equal(systemErrorCode({ code: "UNKNOWN", errno: -4094 }), "UNKNOWN");
    assert.equal(systemErrorCode(new Error("Structure needs cleaning (os error 117)")), "UNKNOWN");
    assert.equal(systemErrorCode(null), "UNKNOWN");
  });
});
