import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FakeHost } from "../fake_host.ts";
import { runLine } from "../run_line.ts";
import {
  refuseMisspelledProtection,
  unknownVariableWarnings,
} from "../../../src/cli/settings/variable_warnings.ts";

describe("an unknown RAFT_ variable", () => {
  it("is reported despite --quiet only if it concerns TLS, access or backups", async () => {
    const reported = [
      ...["RAFT_TSL_DIR", "RAFT_TLS_CERTIFICATE_PATH", "RAFT_SSL_MODE", "RAFT_API_TOKEN"],
      ...["RAFT_API_ALOW_HOST", "RAFT_BAKUP", "RAFT_ARCHIVE_KEY", "RAFT_S3_ENDPOINT_URL"],
    ];
    const hidden = ["RAFT_TIMOUT", "RAFT_BIN", "RAFT_LOCK_TOKEN", "RAFT_TLS_SERVICE_HOST"];
    const host = new FakeHost();
    host.environment = Object.fromEntries([...reported, ...hidden].map((name) => [name, "1"]));
    const { exit, errors } = await runLine("put a 1 -q", { host });
    assert.deepEqual([exit, errors.match(/(?<=^warning: )\w+/gm)], [0, reported]);
  });

  it("stops raft start if it would have protected data", async () => {
    const names = ["RAFT_BACKUP_DIR", "RAFT_BAKUP", "RAFT_SECERT", "RAFT_TSL_DIR", "RAFT_DATA_DIR"];
    for (const name of [...names, "RAFT_CONFIG_FILE", "RAFT_CONFG", "RAFT_ENCRYPTION_KEY"]) {
      const host = new FakeHost();
      host.environment = { [name]: "hidden-value" };
      // Without the check, the missing --id would be the error.
      const { exit, errors } = await runLine("start", { host });
      assert.equal(exit, 2);
      assert.match(errors, new RegExp(`^error: .*${name}`));
      assert.doesNotMatch(errors, /hidden-value/);
    }
  });

  it("gets the hint to drop a suffix such as _DIR", () => {
    assert.match(unknownVariableWarnings({ RAFT_BACKUP_DIR: "b" })[0]!, /RAFT_BACKUP\?/);
  });

  it("does not stop raft start if it is empty, harmless or set by Kubernetes", () => {
    assert.doesNotThrow(() =>
      refuseMisspelledProtection({
        RAFT_BACKUP_DIR: "",
        RAFT_TIMOUT: "1s",
        RAFT_SERVER: "a",
        RAFT_CONFIG_CHECKSUM: "c",
        RAFT_DATABASE_URL: "b",
        RAFT_LOCK_TOKEN: "7",
        RAFT_SERVICE_HOST: "10.0.0.1",
        RAFT_SERVICE_PORT_TLS: "7238",
        RAFT_BACKUP_SERVICE_HOST: "10.0.0.2",
        RAFT_BACKUP_PORT_9000_TCP_ADDR: "10.0.0.2",
      })
    );
  });
});
