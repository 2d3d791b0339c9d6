import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { keyFileReader } from "../../../../src/cli/commands/backup/key_file.ts";
import { FakeHost } from "../../fake_host.ts";

function readerWith(environment: Record<string, string>) {
  return keyFileReader(Object.assign(new FakeHost(), { environment }), undefined);
}

describe("a backup without a key setting", () => {
  it("has an unusable key if a variable resembles RAFT_BACKUP_KEY, and names it", async () => {
    const suffixes = [
      "BACKUP_KEY_FILE",
      "BACKUP_KEYFILE",
      "BACKUP_KEY_FLIE",
      "BACKUP_KEY_FILE_NAME",
      "BACKUP_KEY_PATH",
      "BACKUP_KEYS_FILE",
      "BACKUP_KEYS",
      "BACKUPKEY",
      "BACKUP_KYE",
      "BAKUPS_KEY",
      "BAKUP_KEY_FILE",
      "BACKUP_ENCRYPTION_KEY",
      "BACKUP_AGE_KEY_FILE",
    ];
    for (const name of [...suffixes.map((suffix) => `RAFT_${suffix}`), "raft_backup_key"]) {
      const read = readerWith({ [name]: "backup.key" }) ?? assert.fail(name);
      await assert.rejects(read, new RegExp(name));
    }
  });

  it("has an unusable key if a variable with a longer name contains a secret key", async () => {
    const read = readerWith({ RAFT_BACKUP_KEY_TEXT: "AGE-SECRET-KEY-1ABC" }) ?? assert.fail();
    await assert.rejects(read, /RAFT_BACKUP_KEY_TEXT/);
  });

  it("ignores other variables, and those of a Kubernetes service", () => {
    for (
      const suffix of [
        "KEEP",
        "KEP",
        "KEE",
        "KEEPS",
        "KEPE",
        "DAY",
        "DIR",
        "KEY_PREFIX",
        "KEY_PATH_PREFIX",
        "KEY_ID",
        "KEY_COUNT",
        "KEYSPACE",
        "ENCRYPTION_KEY_ARN",
        "SSH_KEY",
        "S3_KEY",
        "ACCESS_KEY_ID",
      ]
    ) {
      assert.equal(readerWith({ [`RAFT_BACKUP_${suffix}`]: "7d" }), undefined, suffix);
    }
    assert.equal(readerWith({ LAST_BACKUP_KEY: "shop/monday" }), undefined);
    const service = {
      RAFT_BACKUP_KEYS_SERVICE_HOST: "10.0.0.1",
      RAFT_BACKUP_KEYS_PORT: "tcp://10.0.0.1:80",
      RAFT_BACKUP_KEYS_PORT_80_TCP_ADDR: "10.0.0.1",
    };
    assert.equal(readerWith(service), undefined);
  });
});
