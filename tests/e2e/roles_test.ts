/** Tests with the binary what a certificate from `raft tls ca` opens, and how it is revoked. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { temporaryFolder } from "../kit/temporary_folder.ts";
import { TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import { findFreePorts } from "./kit/free_ports.ts";
import { assertExit, documentOf, runRaft } from "./kit/run_raft.ts";
import { TestNode } from "./kit/test_node.ts";
import { plainVariables } from "./kit/tls_everywhere.ts";

describe("a cluster with its own CA", () => {
  it("refuses the certificates of another cluster, and those that an operator has revoked", {
    timeout: TEST_TIMEOUT_MS,
  }, async () => {
    using folder = temporaryFolder();
    const address = `127.0.0.1:${(await findFreePorts(1))[0]}`;
    const run = async (line: string, exit = 0, holder = "") => {
      const cluster = holder === "" ? [] : ["-e", address, "--tls-dir", `tls/${holder}`];
      const options = { environment: plainVariables, folder: folder.path };
      const result = await runRaft([...line.split(" "), ...cluster], options);
      assertExit(result, exit);
      return result;
    };
    await run("tls ca --cluster prod");
    await run("tls issue 1 --san 127.0.0.1");
    await run("tls issue 1 --san 127.0.0.1 --cluster staging --out tls/staging-node");
    await run("tls client alice --role operator");
    await run("tls client web --role writer");
    await run("tls client dev --role operator --cluster staging");
    // The name of the cluster, here the default, need not be the one in the certificates.
    const flags = ["--bootstrap", "--tls-dir", join(folder.path, "tls/node-1")];
    const node = new TestNode({
      id: 1,
      address,
      folder: folder.path,
      flags,
      variables: plainVariables,
    });
    try {
      await node.start();
      await run("put key value", 0, "web");
      for (const holder of ["dev", "staging-node"]) await run("get key", 8, holder);
      await run("status", 8, "dev");

      const list = join(folder.path, "tls/revoked.txt");
      await run("tls revoke node-1", 10, "alice");
      await run("tls revoke alice", 8, "web");
      assert.throws(() => readFileSync(list), { code: "ENOENT" });
      assert.equal(documentOf(await run("tls revoke web -o json", 0, "alice")).onCluster, true);
      await run("get key", 8, "web");
      assert.match(readFileSync(list, "utf8"), /^key:/m);
      await run("tls revoke --undo web", 0, "alice");
      await run("get key", 0, "web");
      assert.doesNotMatch(readFileSync(list, "utf8"), /^key:/m);

      // Without credentials, the command changes only the files, which the node then loads.
      assert.equal(documentOf(await run("tls revoke web -o json")).onCluster, false);
      await node.stop();
      await node.start();
      await run("get key", 8, "web");
      await node.stop();
      writeFileSync(join(folder.path, "tls/node-1/revoked.txt"), "end\n");
      await node.start();
      await run("get key", 0, "web");
    } finally {
      await node.kill();
    }
  });
});
