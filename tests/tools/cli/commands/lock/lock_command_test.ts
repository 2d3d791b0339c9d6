import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { NoQuorumError } from "../../../../../src/base/errors.ts";
import { FakeCluster } from "../../fake_cluster.ts";
import { runLine } from "../../run_line.ts";

describe("raft lock and raft elect", () => {
  it("do not suggest stale reads if there is no quorum", async () => {
    const cluster = new FakeCluster();
    cluster.leases.query = () => Promise.reject(new NoQuorumError("x"));
    for (const name of ["lock", "elect"]) {
      const { exit, errors } = await runLine([name, "backup", "--", "true"], { cluster });
      assert.equal(exit, 125);
      assert.doesNotMatch(errors, /stale/);
    }
  });

  it("`raft elect observe` passes --timeout and --consistency to the watch", async () => {
    const cluster = new FakeCluster();
    const flags = ["--timeout", "1s", "--consistency", "stale"];
    await runLine(["elect", "observe", "primary", ...flags], { cluster });
    const { timeoutMs = Infinity, consistency } = cluster.watches.asked[0]!.options;
    assert.deepEqual([timeoutMs <= 1_000, consistency], [true, "stale"]);
  });
});
