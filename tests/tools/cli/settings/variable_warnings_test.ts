import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FakeHost } from "../fake_host.ts";
import { runLine } from "../run_line.ts";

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
});
