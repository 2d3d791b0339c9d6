import assert from "node:assert/strict";
import { describe } from "node:test";
import { assertExit } from "../kit/run_raft.ts";
import { itWithKeys } from "../kit/shared_cluster.ts";

describe("raft lease", () => {
  itWithKeys("grant prints an id; revoke deletes the lease's keys", async ({ cluster, prefix }) => {
    const answer = await cluster.shell(`
      set -e
      id=$(raft lease grant 1h -q)
      raft -q put ${prefix}mine a --lease "$id"
      raft -q put ${prefix}freed a --lease "$id"
      raft -q put ${prefix}freed b
      raft lease keep "$id" --field remainingMs
      raft lease revoke "$id" --field deleted
      raft ls ${prefix} --values
      raft put ${prefix}late a --lease "$id"
    `);
    assertExit(answer, 3);
    assert.match(answer.stdout, /^3600000\n1\n\S+\/freed +b\n$/);
    assert.match(answer.stderr, /lease \d+ does not exist/);
  });
});
