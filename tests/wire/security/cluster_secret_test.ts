import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createPrivateKey, X509Certificate } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import type { RaftError } from "../../../src/base/errors.ts";
import { detectRuntime } from "../../../src/adapters/detect.ts";
import { newSecret, openSecrets } from "../../../src/wire/security/cluster_secret.ts";
import {
  checkTlsSource,
  Credentials,
  type TlsSource,
} from "../../../src/wire/security/credentials.ts";
import { dialerProblem } from "../../../src/wire/security/node_identity.ts";
import { securedNetwork } from "../../../src/wire/security/secured_network.ts";
import { type Certificate, parseCertificates } from "../../../src/server/x509/certificate.ts";
import { roleOf } from "../../../src/server/node/clients/caller.ts";
import { serverIssuer } from "../../../src/server/node/port/server_issuer.ts";
import { temporaryFolder } from "../../kit/temporary_folder.ts";

/** The secret of the bytes 0 to 31, which protects nothing. */
const SECRET =
  "raft_secret_1_000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f5d410169";

const runtime = await detectRuntime();

function scalarOf(pem: string) {
  return Buffer.from(createPrivateKey(pem).export({ format: "jwk" }).d!, "base64url").toString(
    "hex",
  );
}

function nodeCredentials(source: TlsSource, hosts = (): string[] => []) {
  return new Credentials(source, {
    ...runtime,
    holder: "node",
    issuer: serverIssuer(hosts, undefined),
  });
}

/** Connects through a host that the node's certificate does not list, like a balancer. */
async function connect(nodeSecret: string, clientSecret: string) {
  const listener = await securedNetwork(runtime.network, nodeCredentials({ secret: nodeSecret }))
    .listen({
      host: "127.0.0.1",
      port: 0,
      onConnection: (stream) => stream.start({ data: () => {}, closed: () => {} }),
    });
  try {
    const client = new Credentials({ secret: clientSecret }, { ...runtime, holder: "client" });
    const stream = await securedNetwork(runtime.network, client).connect({
      host: "127.0.0.1",
      resolvedFrom: "balancer.example",
      port: listener.port,
      timeoutMs: 60_000,
    });
    stream.start({ data: () => {}, closed: () => {} });
    stream.destroy();
    return stream.certificate!;
  } finally {
    await listener.close();
  }
}

describe("a cluster secret", () => {
  it("gives the keys and names that OpenSSL derives, which no release may change", async () => {
    const { ca, caKey, key, certificate, operatorIds } = await openSecrets(SECRET, "the text");
    assert.deepEqual([scalarOf(caKey), scalarOf(key)], [
      "6967fb43b4395c56972fd4cb551383ffa2cc77a78c3e8ded5e0405e47b0d44d0",
      "72a56d0db9a3eb890d162b90bba6792106f440088e7a91d30cb88b19a2471f58",
    ]);
    const [authority, operator] = parseCertificates(ca + certificate) as [Certificate, Certificate];
    assert.equal(authority.subject, "CN=raft secret 39597eda");
    assert.equal(authority.keyId, "39597edaa58919d9343fd5b57d2ef742a2b1f7d3");
    const id = "key:bde91389965ea637a996e158b7a97998c437569a51bc513c744b1bef55830703";
    assert.deepEqual([operator.id, ...operatorIds], [id, id]);
  });

  it("gives an operator a valid client certificate, whatever the length of its signature", async () => {
    for (let round = 0; round < 20; round += 1) {
      const { ca, certificate } = await openSecrets(newSecret(), "the text");
      const { publicKey } = new X509Certificate(ca);
      assert(new X509Certificate(ca).verify(publicKey));
      assert(new X509Certificate(certificate).verify(publicKey));
    }
    const { ca, certificate } = await openSecrets(SECRET, "the text");
    const [authority, operator] = parseCertificates(ca + certificate) as [Certificate, Certificate];
    assert.deepEqual([...authority.rfcViolations, ...operator.rfcViolations], []);
    assert.deepEqual([roleOf(operator), operator.isForServers, operator.hosts], [
      "operator",
      false,
      [],
    ]);
    const years = [operator.startsAtMs, operator.expiresAtMs]
      .map((ms) => new Date(ms).getUTCFullYear());
    assert.deepEqual(years, [2000, 9999]);
  });

  it("gives a node that listens on all interfaces a certificate for their addresses", () => {
    const routes = { ownAddresses: () => ["10.0.0.2", "fd00::2"] };
    const listed = (...hosts: string[]) => serverIssuer(() => hosts, routes).hosts();
    assert.deepEqual(listed("b", "", "10.0.0.2"), ["b", "10.0.0.2"]);
    assert.deepEqual(listed("b", "0.0.0.0", "::"), ["b", "10.0.0.2", "fd00::2"]);
  });

  it("is refused after any change of a character, by an error that does not quote it", async () => {
    const changed = [...SECRET].flatMap((character, at) =>
      ["", character === "0" ? "1" : "0", `${character}0`]
        .map((other) => SECRET.slice(0, at) + other + SECRET.slice(at + 1))
    );
    const others = ["", " \n", "hunter2", SECRET.toUpperCase(), `"${SECRET}"`, `${SECRET} hunter2`];
    for (const text of [...changed, ...others]) {
      await assert.rejects(openSecrets(text, "the text"), (error: RaftError) => {
        assert.doesNotMatch(`${error.message} ${error.fix}`, /[\da-f]{8}|hunter2/i);
        return error.code === "invalid_request";
      }, text);
    }
  });

  it("is refused in the wrong option, by an error that does not quote it", () => {
    const sources = [
      SECRET,
      { secretFile: SECRET },
      { secret: undefined },
      { secret: SECRET, directory: "tls" },
      { secret: SECRET, secretFile: "secret" },
      { secret: SECRET, ca: "", certificate: "", key: "" },
    ];
    for (const source of sources) {
      assert.throws(() => checkTlsSource(source as TlsSource), (error: RaftError) => {
        assert.doesNotMatch(error.message, /[\da-f]{8}/);
        return error.code === "invalid_request";
      });
    }
  });

  it("lets a client verify a node under any host, as any node id", async () => {
    const shown = await connect(SECRET, SECRET);
    assert.equal(dialerProblem(shown, { id: 7, address: "10.0.0.7:7238" }), null);
  });

  it("is trusted in any position of a list, and otherwise refused", async () => {
    const other = newSecret();
    assert((await connect(`${SECRET} ${other}`, `${other}\n${SECRET}`)).isForServers);
    await assert.rejects(connect(SECRET, other), { reasonCode: "wrong_secret" });
  });

  it("gives a node a new certificate only after the secrets or its hosts change", async () => {
    using folder = temporaryFolder();
    const secretFile = join(folder.path, "secret");
    const hosts = ["0.0.0.0"];
    const credentials = nodeCredentials({ secretFile }, () => hosts);
    // Windows PowerShell writes this for `raft secret new > secret`.
    writeFileSync(secretFile, Buffer.from(`\ufeff${SECRET}\r\n`, "utf16le"));
    assert.deepEqual([await credentials.read(), await credentials.read()], [true, false]);

    hosts.push("fe80::1%eth0", "a.example.");
    assert.equal(await credentials.read(), true);
    assert.deepEqual(credentials.certificateFacts!.own.hosts.slice(-2), ["fe80::1", "a.example"]);

    const before = credentials.current;
    writeFileSync(secretFile, SECRET.slice(0, 40));
    await assert.rejects(credentials.read(), { code: "invalid_request" });
    assert.equal(credentials.current, before);

    writeFileSync(secretFile, `${newSecret()} ${SECRET}`);
    assert.equal(await credentials.read(), true);
    assert.notEqual(credentials.certificateFacts!.authority.commonName, "raft secret 39597eda");
    assert.equal(credentials.sharedOperatorIds.length, 2);
  });
});
