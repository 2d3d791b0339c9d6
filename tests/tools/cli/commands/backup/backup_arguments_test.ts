import assert from "node:assert/strict";
import { it } from "node:test";
import { explainOutage } from "../../../../../src/tools/cli/commands/backup/backup_arguments.ts";
import { NetworkError } from "../../../../../src/base/runtime/runtime.ts";

it("explainOutage keeps the specific fix of an S3 error", () => {
  const fix = ["check the proxy"];
  assert.throws(() => explainOutage(new NetworkError("EIO", "Unreachable", { fix })), { fix });
});
