/** Exit codes for a missing key, invalid usage and an unreachable cluster. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createServer } from "node:net";
import { describe, it } from "node:test";
import { findFreePorts } from "../kit/free_ports.ts";
import { assertExit, documentOf, errorOf, runRaft } from "../kit/run_raft.ts";
import { itWithKeys } from "../kit/shared_cluster.ts";

/** A local address with no listener. */
async function deadAddress(): Promise<string> {
  return `127.0.0.1:${(await findFreePorts(1))[0]}`;
}

describe("outcome: a missing key", () => {
  itWithKeys("exits with 3 and leaves standard output empty", async ({ cluster, prefix }) => {
    const asked = (format: string) => cluster.run(["get", `${prefix}none`, "-o", format]);
    for (const format of ["text", "table"]) {
      const answer = await asked(format);
      assertExit(answer, 3);
      assert.equal(answer.stdout, "");
    }
    const { exit, code, retryable } = errorOf(await asked("json"));
    assert.deepEqual([exit, code, retryable], [3, "not_found", false]);
  });

  itWithKeys("is distinct from a key with an empty value", async ({ cluster, prefix }) => {
    assertExit(await cluster.run(["put", `${prefix}empty`, ""]), 0);
    const answer = await cluster.run(["get", `${prefix}empty`]);
    assertExit(answer, 0);
    assert.equal(answer.stdout, "");
  });
});

describe("outcome: an invalid command line", () => {
  it("exits with 2 and sends nothing", async () => {
    let connections = 0;
    const server = createServer((socket) => {
      connections += 1;
      socket.destroy();
    });
    const address = await deadAddress();
    const [host, port] = address.split(":");
    await new Promise<void>((resolve) => server.listen({ host, port: Number(port) }, resolve));
    try {
      for (const line of ["put key value --no-such-flag", "put key", "no-such-command"]) {
        const answer = await runRaft([...line.split(" "), "-o", "json", "-e", address]);
        assertExit(answer, 2);
        const { code, applied } = errorOf(answer);
        assert.deepEqual([code, applied], ["usage", "no"], line);
      }
      assert.equal(connections, 0, "A connection was made");
    } finally {
      server.close();
    }
  });
});

describe("outcome: a cluster that cannot be reached", () => {
  it("exits with 5 and reports that nothing was applied", async () => {
    const address = await deadAddress();
    // Each endpoint is tried once, however short the timeout is.
    const words = ["-o", "json", "-t", "100ms", "-e", address];
    for (const line of ["put key value", "get key", "status", "member ls"]) {
      const answer = await runRaft([...line.split(" "), ...words]);
      assertExit(answer, 5);
      const { code, applied, retryable, why } = errorOf(answer);
      assert.deepEqual([code, applied, retryable], ["unreachable", "no", true], line);
      assert.ok(why.some((one: string) => one.includes(address)), answer.stderr);
    }
    assertExit(await runRaft(["health", ...words]), 5);
    assertExit(await runRaft(["wait", "healthy", ...words]), 4);
  });
});

describe("raft version", () => {
  it("prints the version from package.json", async () => {
    const { version } = JSON.parse(readFileSync("package.json", "utf8"));
    assert.equal(documentOf(await runRaft(["version", "-o", "json"])).version, version);
  });
});
