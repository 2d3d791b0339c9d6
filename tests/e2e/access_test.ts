/** Access control by roles and rules, tested through the command line. */
import { deepEqual, equal, match } from "node:assert/strict";
import { readFileSync } from "node:fs";
import { request } from "node:https";
import { join } from "node:path";
import { describe } from "node:test";
import { findFreePorts } from "./kit/free_ports.ts";
import { assertExit, errorOf, runRaft, type RunResult } from "./kit/run_raft.ts";
import { itWithCluster } from "./kit/test_cluster.ts";

/** Posts to a node's etcd JSON gateway, and returns the status and the response body. */
function post(directory: string, port: number, path: string, body: unknown): Promise<unknown[]> {
  const read = (name: string): string => readFileSync(join(directory, name), "utf8");
  const tls = { ca: read("ca.crt"), cert: read("client.crt"), key: read("client.key") };
  return new Promise((resolve, reject) => {
    const options = { host: "127.0.0.1", port, path, method: "POST", ...tls };
    request(options, (answer) => {
      let text = "";
      answer.on("data", (chunk) => text += chunk);
      answer.on("end", () => {
        const { header: _, ...rest } = JSON.parse(text);
        resolve([answer.statusCode, rest]);
      });
    }).on("error", reject).end(JSON.stringify(body));
  });
}

describe("access", () => {
  itWithCluster({ name: "is controlled by roles and rules", nodeCount: 1 }, async (cluster) => {
    const { folder } = cluster;
    const directoryOf = (name: string) => join(folder, "tls", name);
    const words = ["ca", "client root --role operator", "client report --role reader"];
    for (const line of [...words, "client web --role writer", "issue 1 --san 127.0.0.1"]) {
      assertExit(await runRaft(["tls", ...line.split(" ")], { folder }), 0);
    }
    const [port = 0] = await findFreePorts(1);
    const etcd = ["--etcd", `127.0.0.1:${port}`];
    await cluster.node(1).start(["--tls-dir", directoryOf("node-1"), ...etcd]);
    const as = (name: string, line: string): Promise<RunResult> =>
      cluster.run([...line.split(" "), "--tls-dir", directoryOf(name)]);

    assertExit(await as("web", "put web/1 one"), 0);
    assertExit(await as("report", "get web/1"), 0);
    const written = errorOf(await as("report", "put web/1 two -o json"));
    deepEqual([written.code, written.exit, written.applied], ["denied", 8, "no"]);
    match(written.message, /the certificate belongs to "report" \(role reader\)/);

    assertExit(await as("web", "access allow web write web/"), 8);
    assertExit(await as("root", "access allow web write web/"), 0);
    match((await as("root", "access allow web read cfg/* -q")).stderr, /warning: .* literal/);
    assertExit(await as("root", "access forbid web cfg/*"), 0);
    assertExit(await as("web", "put web/1 two"), 0);
    for (const line of ["get other", "ls", "export", "export --prefix w"]) {
      assertExit(await as("web", line), 8);
    }
    for (const line of ["get web/1 --history", "ls web/ --one-level", "ls --match web/*"]) {
      match((await as("web", line)).stdout, /two|web\/1/, line);
    }
    for (const flags of ["", " --consistency stale"]) {
      equal((await as("web", `export --prefix web/ --field value${flags}`)).stdout, "two\n");
    }
    for (const line of ["get other --history", "ls --one-level", "ls --match *1"]) {
      assertExit(await as("web", line), 8);
    }
    const denied = errorOf(await as("report", "get web/1 -o json"));
    match(denied.fix.join(), /raft access allow report read PREFIX/);
    assertExit(await as("root", "get other"), 3);

    // The same rules apply to etcd clients. Requests that involve no key are open to all of them.
    const asked = async (path: string, body: unknown): Promise<unknown[]> =>
      await post(directoryOf("web"), port, `/v3/${path}`, body);
    deepEqual((await asked("kv/put", { key: btoa("web/1") }))[0], 200);
    deepEqual((await asked("kv/range", { key: btoa("other") }))[0], 403);
    deepEqual((await asked("kv/compaction", { revision: 5 }))[0], 403);
    deepEqual((await asked("cluster/member/list", { linearizable: true }))[0], 200);
    deepEqual(await asked("lease/timetolive", { ID: 77 }), [200, { ID: "77", TTL: "-1" }]);
    deepEqual((await asked("lock/lock", { name: btoa("web/"), lease: 77 }))[0], 404);
  });
});
