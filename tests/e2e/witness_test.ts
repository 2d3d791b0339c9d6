/** Two servers and a witness as processes. The rest is tested on virtual time. */
import assert from "node:assert/strict";
import { readFileSync, rmSync } from "node:fs";
import process from "node:process";
import { assertExit } from "./kit/run_raft.ts";
import { itWithCluster } from "./kit/test_cluster.ts";

// A server that has just started waits one election timeout before it campaigns.
const variables = { RAFT_ELECTION_TIMEOUT: "500ms", RAFT_HEARTBEAT: "50ms" };

itWithCluster(
  { name: "a witness preserves writes that only the lost server had stored", variables },
  async (cluster) => {
    const [first, second, witness] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    const joining = ["--join", first.address];
    await first.startAgain(["--listen", first.address, "--bootstrap"]);
    await Promise.all([
      second.startAgain(["--listen", second.address, ...joining]),
      witness.startAgain(["--listen", witness.address, ...joining, "--witness"]),
    ]);
    assertExit(await cluster.run(["wait", "healthy", "--voters", "3"]), 0);
    if (process.platform === "linux") {
      // Servers tune the allocator to retain freed memory. A witness must not, to stay small.
      assert.doesNotMatch(readFileSync(`/proc/${witness.process.pid}/environ`, "utf8"), /MIMALLOC/);
    }
    const { store } = await cluster.client();
    await store.put("by", "both");

    await second.kill();
    await store.put("by one", "and the witness");
    await first.kill();
    rmSync(first.dataPath, { recursive: true });

    await second.startAgain();
    const found = [];
    for await (const { value } of store.items("by")) found.push(new TextDecoder().decode(value));
    assert.deepEqual(found, ["both", "and the witness"]);
    await store.put("by the other", "and the witness");
  },
);
