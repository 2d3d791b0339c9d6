import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { UnknownOutcomeError } from "../../../src/base/errors.ts";
import { deliverCall } from "../../../src/server/sql/send_call.ts";
import { withStaleReads } from "../../../src/server/sql/stale_reads.ts";
import { NOT_A_PIPELINE } from "../../../src/stores/sql/leader/service_advice.ts";
import { readPipeline } from "../../../src/stores/sql/protocol/pipeline.ts";
import { decodeFailure, encodeFailure } from "../../../src/stores/sql/protocol/sql_call.ts";
import { pipelineOf } from "../../stores/sql/simulation/stand_in.ts";

describe("a stale request to a leader of release 0.5", () => {
  const sender = withStaleReads({
    call: (request) =>
      Promise.resolve(readPipeline(request) ? request : encodeFailure(NOT_A_PIPELINE)),
  }, 0);

  it("is sent again as an ordinary request if it only reads", async () => {
    const request = pipelineOf(["SELECT 1", "PRAGMA table_info(t)", "EXPLAIN DELETE FROM t"]);
    assert.equal(await sender.call(request), request);
  });

  for (
    const sql of [
      "DELETE FROM t",
      "BEGIN",
      "COMMIT",
      "PRAGMA user_version = 1",
      "SELECT * FROM pragma_optimize",
    ]
  ) {
    it(`is refused if it contains ${sql}`, async () => {
      assert.equal(decodeFailure(await sender.call(pipelineOf(["SELECT 1", sql])))?.code, "DENIED");
    });
  }
});

describe("a stale request whose reply is lost", () => {
  const deliver = (request: Uint8Array): Promise<Uint8Array> => {
    let attempts = 0;
    const call = () =>
      ++attempts === 1
        ? Promise.reject(new UnknownOutcomeError("the connection closed"))
        : Promise.resolve(request);
    return deliverCall(withStaleReads({ call }, 0), request);
  };

  it("is sent again, whatever its first word is", async () => {
    for (const sql of ["WITH a AS (VALUES (1)) SELECT * FROM a", "PRAGMA table_info(t)"]) {
      assert.equal(decodeFailure(await deliver(pipelineOf([sql]))), null);
    }
  });

  it("loses its transaction, and has no unknown outcome", async () => {
    const reply = await deliver(pipelineOf(["COMMIT"], "ab.1.0,0,0,0,0.t"));
    assert.equal(decodeFailure(reply)?.code, "STREAM_EXPIRED");
  });
});
