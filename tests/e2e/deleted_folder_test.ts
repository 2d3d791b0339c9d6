import assert from "node:assert/strict";
import process from "node:process";
import { describe } from "node:test";
import { needsTool } from "../kit/tools.ts";
import { assertExit } from "./kit/run_raft.ts";
import { itWithCluster } from "./kit/test_cluster.ts";

describe("raft in a deleted folder", () => {
  itWithCluster(
    { name: "runs commands, and refuses relative paths", nodeCount: 1, skip: needsTool("bash") },
    async (cluster) => {
      await cluster.start();
      const inDeleted = (line: string) =>
        cluster.shell(`mkdir gone && cd gone && rmdir ../gone && ${line}`, cluster.folder);
      const locked = await inDeleted("raft lock deploy -- raft put version 2 && raft get version");
      assertExit(locked, 0);
      assert.match(locked.stdout, /2$/);
      // These paths would exist if they were resolved against the binary's directory.
      for (
        const line of [
          "raft put key --file raft",
          "raft log info .",
          "raft start --id 1 --bootstrap",
        ]
      ) {
        const refused = await inDeleted(line);
        assertExit(refused, 3);
        assert.match(refused.stderr, /relative, and the working directory was deleted/);
      }
    },
  );

  const skip = process.platform === "linux"
    ? needsTool("bash", "script")
    : "needs script(1) of Linux";
  itWithCluster({ name: "reads a terminal", nodeCount: 1, skip }, async (cluster) => {
    const typed = "printf 'version\\nexit\\n'";
    const inner = "mkdir gone && cd gone && rmdir ../gone && raft shell";
    const line = `${typed} | HOME=$PWD script -qec '${inner}' /dev/null`;
    const answer = await cluster.shell(line, cluster.folder);
    assertExit(answer, 0);
    assert.match(answer.stdout, /raft \d+\.\d+/);
  });
});
