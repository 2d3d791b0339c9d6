/** Commands pass binary data unchanged, and handle a closed output pipe. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe } from "node:test";
import { assertExit, runRaft } from "../kit/run_raft.ts";
import { itWithKeys } from "../kit/shared_cluster.ts";

/** Larger than the buffers of pipes and sockets. */
const LARGE = Uint8Array.from({ length: 1 << 20 }, (_, n) => (n * 7919) >>> 3);

describe("raft put, get, incr", () => {
  itWithKeys("return exactly the stored bytes", async ({ cluster, prefix, folder }) => {
    assertExit(await cluster.feed(LARGE, ["put", `${prefix}pipe`, "-"]), 0);
    const piped = await cluster.run(["get", `${prefix}pipe`]);
    assert.equal(Buffer.compare(piped.stdoutBytes, LARGE), 0);
    const file = join(folder, "value");
    writeFileSync(file, LARGE);
    assertExit(await cluster.run(["put", `${prefix}file`, "--file", file]), 0);
    const { value } = await (await cluster.client()).store.get(`${prefix}file`);
    assert.equal(Buffer.compare(value, LARGE), 0);
  });

  itWithKeys("preserve arguments and input lines that are not UTF-8", async (context) => {
    const { cluster, prefix } = context;
    // The argument "start" makes the binary re-execute itself. Other arguments must not change.
    const answer = await cluster.shell(
      `e=$(printf '${prefix}caf\\351') && raft -q put "$e" "$e" && ` +
        `raft put "$(printf '${prefix}caf\\350')" start && raft get "$e" && ` +
        `printf 'put ${prefix}shell caf\\351\\nget ${prefix}shell\\n' | raft shell`,
    );
    const printed = Buffer.from(answer.stdoutBytes).toString("latin1");
    assert.match(printed, /\/cafécreated .*\ncafé\n$/);
    const { items } = await cluster.document(["ls", `${prefix}caf`]);
    const keys = items.map(({ key }: { key: string }) => Buffer.from(key, "base64").at(-1));
    assert.deepEqual(keys, [0xe8, 0xe9]);
  });

  itWithKeys(
    "deduplicate requests whose --request-id is a hash value",
    async ({ cluster, prefix }) => {
      const words = ["incr", `${prefix}n`, "--request-id", "5d41402abc4b2a76b9719d911017c592"];
      for (const time of ["first", "again"]) {
        assert.equal((await cluster.run(words)).stdout, "1\n", time);
      }
      assert.equal((await cluster.run(["get", `${prefix}n`])).stdout, "1");
    },
  );

  itWithKeys("fail for a wrong --cluster or $RAFT_CLUSTER", async (context) => {
    const { cluster, prefix } = context;
    const key = `${prefix}name`;
    for (
      const words of [`put ${key} first`, "status", "bench put --count 1", "snapshot save no"]
    ) {
      const refused = await cluster.run([
        ...words.split(" "),
        "--cluster",
        "other",
        "-o",
        "json",
      ]);
      assertExit(refused, 8);
      const output = refused.stdout + refused.stderr;
      assert.match(output, /belongs to cluster \\"e2e\\", not \\"other\\"/);
    }
    const environment = { ...cluster.variables, RAFT_CLUSTER: "other" };
    const words = ["put", key, "second", "--if-absent", "-e", cluster.endpoints.join(",")];
    assertExit(await runRaft(words, { environment }), 8);
  });
});

describe("a command whose output pipe is closed", () => {
  itWithKeys("exits without an error message", async ({ cluster, prefix }) => {
    assertExit(await cluster.feed(LARGE, ["put", `${prefix}large`, "-"]), 0);
    const { stdoutBytes, stderr } = await cluster.shell(`raft get ${prefix}large | head -c 10`);
    assert.deepEqual([...stdoutBytes], [...LARGE.subarray(0, 10)]);
    assert.equal(stderr, "");
  });

  itWithKeys(
    "exits without waiting for the next change if it is watching keys, events or the status",
    async ({ cluster, prefix }) => {
      assertExit(await cluster.run(["put", `${prefix}followed`, "1"]), 0);
      const followers = [
        `raft watch ${prefix}followed --initial --count 2 | head -c 1`,
        "raft events --follow | head -c 1",
        "raft status --watch --interval 1h | head -c 1",
      ];
      const { stdout, stderr } = await cluster.shell(
        `set -o pipefail; ${followers.join(" & ")} & wait -n %1; echo $?; wait`,
      );
      // The watch ends before it reaches its count, so it exits with 141 (SIGPIPE).
      assert.match(stdout, /141/);
      assert.equal(stderr, "");
    },
  );
});
