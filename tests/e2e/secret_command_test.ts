/**
 * A command with a secret leaves the server's chain to Bun, and loads few modules. These tests run
 * the binary, so that they notice a change in Bun.
 */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { describe, it } from "node:test";
import { createServer } from "node:tls";
import { fileURLToPath } from "node:url";
import { revocationIds } from "../../src/adapters/tls/peer_certificate.ts";
import { readPrivateKey } from "../../src/adapters/tls/private_key.ts";
import { ANY_NODE_HOST } from "../../src/base/secret_names.ts";
import { newSecret, openSecrets } from "../../src/wire/security/cluster_secret.ts";
import {
  issueCertificate,
  newPrivateKey,
  UNLIMITED,
} from "../../src/server/x509/issue_certificate.ts";
import { authorityOfSecret } from "../../src/server/x509/secret_issuer.ts";
import { temporaryFolder } from "../kit/temporary_folder.ts";
import { eventually, TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import { assertExit, resultOf, runRaft, startRaft } from "./kit/run_raft.ts";
import { itWithCluster } from "./kit/test_cluster.ts";
import { plainVariables } from "./kit/tls_everywhere.ts";

const DAY_MS = 86_400_000;
const DENIED = 8;
const SECRET = newSecret();
const PRELOAD = fileURLToPath(new URL("loaded_builtins.js", import.meta.url));

/** Issues the certificate of a node, apart from the `changes`. */
async function serverCredentials(secret: string, changes = {}) {
  const opened = await openSecrets(secret, "the test");
  const key = await newPrivateKey();
  const { pem } = await issueCertificate(authorityOfSecret(opened), {
    ...UNLIMITED,
    name: "raft node",
    cluster: "",
    organizationalUnits: [],
    hosts: [ANY_NODE_HOST, "127.0.0.1"],
    isForServers: true,
    publicKey: readPrivateKey(key).publicKey,
    ...changes,
  });
  return { ca: opened.ca, cert: pem, key };
}

/** Returns "trusted" if `raft get` sends its handshake to this server, or else its exit code. */
async function outcomeWith({ cert, key }: { cert: string; key: string }, variables = {}) {
  const trusted = Promise.withResolvers<"trusted">();
  const server = createServer({ cert, key }, (socket) => {
    // A refusal names the certificate. The handshake of a client does not.
    socket.on("error", () => {}).on("data", (chunk) => {
      if (!chunk.includes("certificate")) trusted.resolve("trusted");
    });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const command = startRaft(["get", "key"], {
    environment: { ...plainVariables, RAFT_SECRET: SECRET, RAFT_ENDPOINTS: address, ...variables },
  });
  try {
    return await Promise.race([trusted.promise, command.ended.then(({ code }) => code)]);
  } finally {
    await command.kill();
    server.close();
  }
}

describe("a command with a secret", () => {
  const options = { timeout: TEST_TIMEOUT_MS };

  it("trusts a node of that secret", options, async () => {
    assert.equal(await outcomeWith(await serverCredentials(SECRET)), "trusted");
  });

  const faults = {
    "a client's certificate": { isForServers: false },
    "a certificate without the name of the nodes": { hosts: ["127.0.0.1"] },
    "an expired certificate": { nowMs: Date.now() - 9 * DAY_MS, validMs: DAY_MS },
    "a certificate that is not valid yet": { nowMs: Date.now() + 9 * DAY_MS, validMs: DAY_MS },
  };
  for (const [fault, changes] of Object.entries(faults)) {
    it(`refuses a server with ${fault}`, options, async () => {
      assert.equal(await outcomeWith(await serverCredentials(SECRET, changes)), DENIED);
    });
  }

  it("refuses another secret, even if the system trusts its CA", options, async () => {
    using folder = temporaryFolder();
    const other = await serverCredentials(newSecret());
    const path = join(folder.path, "ca.crt");
    writeFileSync(path, other.ca);
    assert.equal(await outcomeWith(other), DENIED);
    const trust = { NODE_EXTRA_CA_CERTS: path, SSL_CERT_FILE: path, NODE_USE_SYSTEM_CA: "1" };
    assert.equal(await outcomeWith(other, trust), DENIED);
  });

  it("refuses a server whose key is revoked", options, async () => {
    using folder = temporaryFolder();
    const server = await serverCredentials(SECRET);
    const path = join(folder.path, "revoked.txt");
    writeFileSync(path, `${revocationIds(new X509Certificate(server.cert).raw)[0]}\nend\n`);
    assert.equal(await outcomeWith(server, { RAFT_TLS_REVOKED: path }), DENIED);
  });

  itWithCluster(
    { name: "ends a watch after the node's secret has left its file", nodeCount: 1, isPlain: true },
    async (cluster) => {
      const [nodeFile, ownFile] = [join(cluster.folder, "node"), join(cluster.folder, "own")];
      const other = newSecret();
      writeFileSync(nodeFile, `${other} ${SECRET}`);
      writeFileSync(ownFile, `${SECRET} ${other}`);
      await cluster.node(1).start(["--secret-file", nodeFile]);
      const environment = { ...plainVariables, RAFT_ENDPOINTS: cluster.endpoints.join() };
      const flags = ["--secret-file", ownFile, "--json"];
      assertExit(await runRaft(["put", "key", "value", ...flags], { environment }), 0);
      const args = ["watch", "key", "--initial", ...flags];
      const watch = startRaft(args, { environment });
      await eventually({ what: "the watch to start", look: () => watch.output.stdout[0] ?? null });
      writeFileSync(ownFile, SECRET);
      assertExit(await resultOf(watch, args), DENIED);
    },
  );

  itWithCluster(
    {
      name: "loads no slow built-in module for raft get and raft lock",
      nodeCount: 1,
      isPlain: true,
    },
    async (cluster) => {
      const path = join(cluster.folder, "secret");
      writeFileSync(path, SECRET);
      await cluster.node(1).start(["--secret-file", path]);
      const environment = {
        ...plainVariables,
        RAFT_SECRET: SECRET,
        RAFT_ENDPOINTS: cluster.endpoints.join(),
      };
      assertExit(await runRaft(["put", "key", "value"], { environment }), 0);
      const modulesOf = async (...flags: string[]) => {
        const { stderr } = await runRaft(["get", "key", ...flags], {
          environment: { ...environment, BUN_OPTIONS: `--preload ${PRELOAD}` },
        });
        return JSON.parse(/^built-in modules: (.*)$/m.exec(stderr)![1]!);
      };
      assert.deepEqual(await modulesOf(), ["timers", "tty"]);
      assert.deepEqual(await modulesOf("--json"), ["timers", "tty", "util", "util/types"]);
      const { stderr } = await runRaft(["lock", "job", "--", "true"], {
        environment: { ...environment, BUN_OPTIONS: `--preload ${PRELOAD}` },
      });
      assert.match(stderr, /^built-in modules: /m);
      assert.doesNotMatch(stderr, /"net"/);
    },
  );
});
