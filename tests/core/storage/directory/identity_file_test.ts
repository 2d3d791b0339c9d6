import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { MEMBERS_MAX } from "../../../../src/base/limits.ts";
import {
  readIdentity,
  writeIdentity,
} from "../../../../src/core/storage/directory/identity_file.ts";
import { SAMPLE_IDENTITY } from "../sample_identity.ts";
import { createRealDirectory } from "../real_log_directory.ts";

describe("readIdentity", () => {
  it("returns all members of a large cluster", async () => {
    const temp = await createRealDirectory();
    try {
      const members = Array.from({ length: MEMBERS_MAX }, (_, i) => ({
        id: i + 1,
        instanceId: "1".repeat(32),
        address: `${"a".repeat(60)}.example:${7000 + i}`,
      }));
      const identity = { ...SAMPLE_IDENTITY, members };
      await writeIdentity(temp.runtime, temp.path, identity);
      assert.deepEqual(await readIdentity(temp.runtime, temp.path), identity);
    } finally {
      await temp.dispose();
    }
  });
});
