import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { startDistantCluster } from "./distant_cluster.ts";

/** One part per round trip of 20 ms. An import needs a second round trip, to its client. */
const SERIAL_MIB_PER_SECOND = { commit: 50, import: 25 };

for (const change of ["commit", "import"] as const) {
  describe(`a large ${change} in a distant cluster`, () => {
    it("has several parts in flight", async () => {
      const options = { mebibytes: 16, mibPerSecond: 1_000, changedBytes: 4 };
      const { mibPerSecond } = await (await startDistantCluster(options))[change]();
      assert.ok(mibPerSecond > 2 * SERIAL_MIB_PER_SECOND[change], `${mibPerSecond} MiB/s`);
    });

    it("delays a put by only one part on a slow link", async () => {
      // Each part has 64 KiB, and needs 500 ms.
      const options = { mebibytes: 6, mibPerSecond: 1 / 8, changedBytes: 240 };
      const { longestPutMs } = await (await startDistantCluster(options))[change]();
      assert.ok(longestPutMs < 750, `${longestPutMs} ms`);
    });
  });
}
