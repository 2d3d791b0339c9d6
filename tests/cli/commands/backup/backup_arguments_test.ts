import assert from "node:assert/strict";
import { it } from "node:test";
import { explainOutage } from "../../../../src/cli/commands/backup/backup_arguments.ts";
import { NetworkError } from "../../../../src/base/runtime/runtime.ts";

it("explainOutage keeps the suggested fix that an S3 error already has", () => {
  const fix = ["check the proxy"];
  assert.throws(() => explainOutage(new NetworkError("EIO", "Unreachable", { fix })), { fix });
});
