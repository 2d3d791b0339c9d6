import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { toErrorReport } from "../../../src/cli/errors/error_report.ts";
import {
  DeniedError,
  NoQuorumError,
  RefusedError,
  UnreachableError,
} from "../../../src/base/errors.ts";

describe("the report of a write with a chosen request id", () => {
  const command = { isWrite: true, requestId: "order-17" };

  it("has the same exit code as without a request id, and advises a retry with the same id", () => {
    const errors = [
      new UnreachableError(),
      new NoQuorumError(),
      new DeniedError(),
      new RefusedError("Full", []),
    ];
    for (const error of errors) {
      const { exit, applied, requestId, fix } = toErrorReport(error, command);
      const plain = toErrorReport(error, { isWrite: true });
      assert.deepEqual([exit, applied, requestId], [plain.exit, "no", "order-17"]);
      assert.ok(fix.at(-1)!.includes("--request-id order-17"));
    }
  });

  it("does not suggest retrying with the same request id if that id was already used for a different command", () => {
    const error = new RefusedError("Used", [], { reasonCode: "request_id_reused" });
    assert.deepEqual(toErrorReport(error, command), toErrorReport(error, { isWrite: true }));
  });
});
