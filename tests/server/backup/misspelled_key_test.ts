import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { detectRuntime } from "../../../mod.ts";
import type { BackupKeys } from "../../../src/server/backup/encryption/backup_keys.ts";
import { openLocation } from "../../../src/server/backup/backup_location.ts";

const runtime = await detectRuntime();

async function keysWith(options: object): Promise<BackupKeys> {
  const destination = await openLocation(runtime, { destination: "backups", ...options });
  return destination.open(new AbortController().signal).keys;
}

describe("the library's backup options without a key", () => {
  it("have an unusable key only if another option was meant to set it", async () => {
    for (const name of ["keyFile", "key_path", "keys", "Key", "backupKey", "encryptionKey"]) {
      const keys = await keysWith({ [name]: "backup.key" });
      assert.ok(keys.isConfigured, name);
      assert.match((await keys.inspect()).problem ?? "", new RegExp(`"${name}"`));
    }
    const others = { archiveKeys: true, keys: true, keyPrefix: "shop/", keyFile: undefined };
    assert.equal((await keysWith(others)).isConfigured, false);
  });
});
