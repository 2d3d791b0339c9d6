/** The incident file of a killed leader must contain no identifying data, and must replay. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { hostname } from "node:os";
import { basename, join } from "node:path";
import { describe } from "node:test";
import { gunzipSync } from "node:zlib";
import { readIdentity } from "../../src/core/storage/directory/identity_file.ts";
import { detectRuntime } from "../../mod.ts";
import { TestAuthority } from "./kit/certificates.ts";
import { eventually } from "./kit/eventually.ts";
import { documentOf, type Json, runRaft, timeoutVariables } from "./kit/run_raft.ts";
import { itWithCluster } from "./kit/test_cluster.ts";

const CLUSTER = "planted-cluster";

describe("an incident", () => {
  const name = "contains no private data and replays exactly";
  itWithCluster({ name, isPlain: true }, async ({ nodes, folder }) => {
    const ports = nodes.map(({ address }) => address.split(":")[1]!);
    const addresses = ports.map((port, at) => `${at === 0 ? "127.0.0.1" : "localhost"}:${port}`);
    const peers = addresses.map((address, at) => `${at + 1}=${address}`).join(",");
    const authority = await TestAuthority.create();
    await authority.client(join(folder, "person"), "planted-person");
    await Promise.all(nodes.map(async (node) => {
      const tls = join(folder, `planted-path-${node.id}`);
      const hosts = ["localhost", "127.0.0.1"];
      await authority.node(tls, node.id, { hosts, organization: CLUSTER });
      const flags = ["--peers", peers, "--cluster", CLUSTER, "--tls-dir", tls];
      await node.startAgain(["--listen", node.address, ...flags]);
    }));
    const environment = {
      RAFT_ENDPOINTS: addresses.join(","),
      RAFT_TLS_DIR: join(folder, "person"),
      ...timeoutVariables,
    };
    const run = async (...words: string[]): Promise<Json> =>
      documentOf(await runRaft(["--json", ...words], { environment, folder }));
    const unpacked = (file: string): string => `${gunzipSync(readFileSync(join(folder, file)))}`;

    await run("put", "planted-key", "planted-value", "--ttl", "1h");
    await runRaft(["lock", "planted-lock", "--ttl", "1h", "--", "true"], { environment })
      .then(({ exit, stderr }) => assert.equal(exit, 0, stderr));
    const { clusterId, leader } = await eventually({
      what: "a leader",
      look: () => run("status").then((status) => status.leader && status),
    });
    const killed = nodes[leader.id - 1]!;
    const rawPath = join(killed.dataPath, "black_box");
    // Wait until the flight recorder contains the name. Otherwise the test would prove nothing.
    await eventually({
      what: "the cluster's name in the black box",
      look: () => readFileSync(rawPath).includes(CLUSTER) || null,
    });
    await killed.kill();
    await run("put", "planted-key", "planted-again");

    const raw = readFileSync(rawPath);
    assert.ok(raw.includes(clusterId) && raw.includes("localhost"));
    assert.doesNotMatch(raw.toString("latin1"), /planted-(?!cluster)/);
    const saved = await run("incident", "save", "plain", "--data", killed.dataPath);
    assert.deepEqual([saved.nodes, saved.missing], [[1, 2, 3], []]);
    assert.deepEqual(readFileSync(rawPath), raw);
    const runtime = await detectRuntime();
    const identities = await Promise.all(nodes.map((one) => readIdentity(runtime, one.dataPath)));
    const ids = [clusterId, ...identities.map(({ instanceId }) => instanceId)];
    const assertClean = (text: string): void => {
      for (const secret of ["planted", "localhost", "127.0.0.1", basename(folder), ...ids]) {
        assert.ok(!text.includes(secret), `leaks ${secret}`);
      }
      // Search only strings, because a number may equal a port by chance. The host name may be an
      // ordinary word, so match it only as part of an address.
      const texts = new Set(text.match(/"[^"]*"/g));
      const words = [...texts].filter((one) => !/^"0{24}/.test(one)).join();
      for (const secret of [...ports, `"${hostname()}:`]) {
        assert.ok(!words.includes(secret), secret);
      }
    };
    assertClean(unpacked("plain"));

    const named = await run("incident", "save", "named", "--names");
    assert.deepEqual(named.missing.map(({ nodeId }: Json) => nodeId), [killed.id]);
    const [first, ...turns] = unpacked("named").split("\n");
    const { names, ...header } = JSON.parse(first!);
    assert.deepEqual(Object.values(names), addresses);
    assertClean([JSON.stringify(header), ...turns].join("\n"));

    const replay = await run("simulate", "--incident", "plain");
    assert.deepEqual([replay.ok, replay.findings], [true, []]);
    assert.ok(replay.inputs > 20, `${replay.inputs} inputs`);
  });
});
