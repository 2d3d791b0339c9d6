/** Runs the network contract over mutual TLS and tests which peers are rejected. */
import "reflect-metadata";
import {
  BasicConstraintsExtension,
  ExtendedKeyUsage,
  ExtendedKeyUsageExtension,
} from "@peculiar/x509";
import assert from "node:assert/strict";
import { test } from "node:test";
import { connect } from "node:tls";
import type { ReasonCode } from "../../../src/base/reason_codes.ts";
import { detectRuntime } from "../../../src/adapters/detect.ts";
import {
  type ByteStream,
  type ListenOptions,
  type Network,
  NetworkError,
  type TlsOptions,
} from "../../../src/base/runtime/runtime.ts";
import { runtimeContract } from "../../../src/tools/testing/runtime_contract.ts";
import { foreignCertificates } from "../../cli/commands/tls/foreign_certificates.ts";
import { type CertificateTexts, TestAuthority } from "../../e2e/kit/certificates.ts";
import { platformGaps } from "../platform_gaps.ts";
import { createRealHarness } from "../real_harness.ts";
import { needsOpenSsl } from "../../kit/tools.ts";
import { makeCertificates } from "../test_certificates.ts";
import { temporaryFolder } from "../../kit/temporary_folder.ts";

const missing = needsOpenSsl();
const skip = { skip: missing };
const host = "127.0.0.1";

const NO_CERTIFICATE: TlsOptions = { ca: "", certificate: "", key: "" };
const [server = NO_CERTIFICATE, client = NO_CERTIFICATE, second = NO_CERTIFICATE] =
  missing === false ? makeCertificates(["server", "client", "second"]) : [];

/** `network` with TLS on every connection. */
function encrypted(network: Network): Network {
  return {
    listen: (options) => network.listen({ ...options, tls: server }),
    connect: (options) => network.connect({ ...options, tls: { ...client, serverName: "server" } }),
  };
}

runtimeContract({
  name: "TLS",
  networkOnly: true,
  knownGaps: platformGaps(),
  transferBytes: 16 * 1024 * 1024,
  createHarness: async () => {
    const harness = await createRealHarness();
    const runtime = { ...harness.runtime, network: encrypted(harness.runtime.network) };
    return { ...harness, runtime };
  },
  ...missing === false ? {} : { skip: missing },
});

/** The data that each side received, followed by its error, if any. */
interface Outcome {
  readonly dialer: string;
  readonly listener: string;
}

/** The reason code of a refusal, as reported in three ways. */
interface RefusalCodes {
  /** The code that is sent to the other side with the refusal. */
  sent?: ReasonCode | undefined;
  /** The code that a version without reason codes derives from the refusal text. */
  legacy?: ReasonCode | undefined;
  /** The code on the error of the side that refuses. */
  thrown?: ReasonCode | undefined;
}

const text = new TextDecoder();
const bytesOf = (what: string): Uint8Array => new TextEncoder().encode(what);
const refusal = (reason: string): Uint8Array => bytesOf(`refused: ${reason}`);
const endOf = (error: Error | null): string =>
  error instanceof NetworkError ? ` ${error.code}: ${error.message}` : "";

function assertCode(codes: RefusalCodes, code: ReasonCode | undefined): void {
  assert.deepEqual([codes.sent, codes.legacy, codes.thrown], [code, code, code]);
}

/** Dials a listener that replies to the first message with a welcome and then closes. */
async function dial(
  listenTls: TlsOptions | undefined,
  connectTls: TlsOptions | undefined,
  { codes = {}, ...options }: Partial<ListenOptions> & { readonly codes?: RefusalCodes } = {},
): Promise<Outcome> {
  const recordingRefusal = (reason: string, reasonCode?: ReasonCode): Uint8Array => {
    codes.sent = reasonCode;
    codes.legacy = reasonCode;
    return refusal(reason);
  };
  const { network } = await detectRuntime();
  let received = "";
  let ended = (_: string): void => {};
  const listener = new Promise<string>((resolve) => ended = resolve);
  const { port, close } = await network.listen({
    host,
    port: 0,
    refusal: recordingRefusal,
    ...listenTls === undefined ? {} : { tls: listenTls },
    ...options,
    onConnection: (stream) =>
      stream.start({
        data: (chunk) => {
          received += text.decode(chunk);
          stream.write(bytesOf(`welcome, ${stream.certificate?.commonName ?? "whoever you are"}`));
          stream.close();
        },
        closed: (error) => {
          if (error instanceof NetworkError) codes.thrown ??= error.reasonCode;
          ended(received + endOf(error));
        },
      }),
  });
  try {
    const tls = connectTls === undefined ? {} : { tls: connectTls };
    const stream = await network.connect({
      host,
      port,
      timeoutMs: 10_000,
      refusal: recordingRefusal,
      ...tls,
    });
    const dialer = await new Promise<string>((resolve) => {
      let answer = "";
      stream.start({
        data: (chunk) => void (answer += text.decode(chunk)),
        closed: (error) => resolve(answer + endOf(error)),
      });
      stream.write(bytesOf("hello"));
    });
    return { dialer, listener: await listener };
  } catch (error) {
    if (error instanceof NetworkError) codes.thrown ??= error.reasonCode;
    return {
      dialer: endOf(error as Error).replace(/ Cannot .*?": /, " "),
      listener: await listener,
    };
  } finally {
    await close();
  }
}

test("tls lets a listener close a connection stuck in the handshake", skip, async () => {
  const { network } = await detectRuntime();
  const streams: ByteStream[] = [];
  const { port, close } = await network.listen({
    host,
    port: 0,
    tls: server,
    onConnection: (stream) => {
      streams.push(stream);
      stream.start({ data: () => {}, closed: () => {} });
    },
  });
  const target = { host, port, timeoutMs: 10_000 };
  const hanging = await network.connect(target);
  const ended = new Promise<void>((resolve) => {
    hanging.start({ data: () => {}, closed: () => resolve() });
  });
  hanging.write(Uint8Array.of(0x16, 3, 1));
  // After a later handshake has completed, the listener has also read those bytes.
  const whole = await network.connect({ ...target, tls: { ...client, serverName: "server" } });
  streams[0]!.destroy();
  await ended;
  whole.destroy();
  await close();
});

test("tls exposes the peer's identity", skip, async () => {
  assert.deepEqual(await dial(server, client), { dialer: "welcome, client", listener: "hello" });
});

test(
  "tls accepts chains with intermediates, RSA and ECDSA, and several CAs",
  skip,
  async () => {
    using folder = temporaryFolder();
    const made = foreignCertificates(folder.path, [1, 2, 3]);
    const ca = made.map(({ root }) => root).join("");
    for (const [position, { certificate, key }] of made.entries()) {
      const other = made[(position + 1) % made.length]!;
      const { listener } = await dial({ ca, certificate, key }, { ...other, ca });
      assert.equal(listener, "hello");
    }
  },
);

/** Sets up a node that trusts only the intermediate CA that issued its certificate. */
async function setUpCa() {
  const root = await TestAuthority.create({ name: "root" });
  const servers = await root.intermediate(30, { name: "servers" });
  const node = { ...await servers.issue(NODE), ca: servers.ca };
  /**
   * Connects a peer with `texts` to a node that trusts `ca`, first as dialer and then as listener.
   * Returns the node's two outcomes.
   */
  const dialBoth = async (texts: CertificateTexts, ca = node.ca): Promise<string[]> => {
    const [other, own] = [{ ...texts, ca: root.ca }, { ...node, ca }];
    return [(await dial(own, other)).listener, (await dial(other, own)).dialer];
  };
  return { root, servers, node, meet: dialBoth };
}

const NODE = { name: "node-1", isForServers: true };
const ACCEPTED = ["hello", "welcome, node-1"];

/** Appends the certificates of the CAs in `above` to the chain. */
function chainOf(texts: CertificateTexts, ...above: readonly TestAuthority[]): CertificateTexts {
  return { ...texts, certificate: [texts.certificate, ...above.map(({ ca }) => ca)].join("\n") };
}

test("tls trusts an intermediate CA without its root", async () => {
  const { root, servers, node, meet: dialBoth } = await setUpCa();
  const alone = { ...node, certificate: node.certificate.replace(servers.ca, "") };
  assert.deepEqual(await dial(alone, alone), { listener: ACCEPTED[0], dialer: ACCEPTED[1] });
  const below = await servers.intermediate(30, { name: "below" });
  for (const texts of [node, chainOf(node, root), chainOf(await below.issue(NODE), servers)]) {
    assert.deepEqual(await dialBoth(texts), ACCEPTED);
  }
  const { network } = await detectRuntime();
  const { isTrusted, authority, signers } = await network.examineTls!(chainOf(node, root));
  const names = [authority, ...signers!].map(({ commonName }) => commonName);
  assert.deepEqual([isTrusted, ...names], [true, "servers", "servers"]);
});

test("tls that trusts an intermediate CA rejects certificates issued by a sibling CA, the parent CA or a forged CA", async () => {
  const { root, servers, node, meet: dialBoth } = await setUpCa();
  const sibling = await root.intermediate(30, { name: "sibling" });
  const falseRoot = await TestAuthority.create({ name: "root" });
  const impostors = [
    await root.intermediate(30, { name: "servers" }),
    await falseRoot.intermediate(30, { name: "servers" }),
    await TestAuthority.create({ name: "servers" }),
  ];
  const leaves = await Promise.all(
    [[], [new BasicConstraintsExtension(false)]].map((extensions) =>
      servers.intermediate(30, { name: "leaf", extensions })
    ),
  );
  // If a signature is invalid, Node may abort the handshake with its own error.
  const refusal = /^ (?:ETLSCERTIFICATE|ERR_SSL_\w+):/;
  const refused = async (texts: CertificateTexts, ca = node.ca, why = refusal) => {
    for (const outcome of await dialBoth(texts, ca)) assert.match(outcome, why);
  };
  await refused(await sibling.issue(NODE), node.ca, /"sibling".*its root CA "root" is not trusted/);
  for (const signer of [root, sibling, ...impostors, ...leaves]) {
    const texts = await signer.issue(NODE);
    await refused(texts);
    await refused(chainOf(texts, servers, root));
  }
  // A leaf certificate cannot sign others, even if it is listed among the trusted CAs.
  for (const leaf of leaves) {
    const texts = chainOf(await leaf.issue(NODE), servers);
    for (const ca of [leaf.ca, `${sibling.ca}\n${leaf.ca}`]) await refused(texts, ca);
  }
});

test("tls checks the dates of an intermediate CA that is trusted without its root", async () => {
  const { root, node, meet: dialBoth } = await setUpCa();
  const cases = [[-9, -1, /own certificate has expired/, "authority_expired"], [
    1,
    9,
    /is not valid yet/,
    "certificate_not_yet_valid",
  ]] as const;
  for (const [fromDays, toDays, why, code] of cases) {
    const untimely = await root.intermediate(toDays, { fromDays });
    const texts = await untimely.issue(NODE);
    for (const ca of [untimely.ca, root.ca]) {
      // The dialer trusts the listener, so only the listener can refuse.
      const own = { ...node, ca: `${node.ca}\n${ca}` };
      const codes: RefusalCodes = {};
      const { listener } = await dial(own, { ...texts, ca: node.ca }, { codes });
      assert.match(listener, why);
      assertCode(codes, code);
    }
    assert.match((await dialBoth(texts, untimely.ca))[1]!, why);
  }
});

test("tls checks the key usage of an intermediate CA trusted without its root", {
  skip: "Deno" in globalThis && "Deno looks at the uses of no authority that it is given",
}, async () => {
  const { root, meet: dialBoth } = await setUpCa();
  const extensions = [
    new BasicConstraintsExtension(true, undefined, true),
    new ExtendedKeyUsageExtension([ExtendedKeyUsage.serverAuth]),
  ];
  const forServers = await root.intermediate(30, { extensions });
  const [asDialer, asListener] = await dialBoth(await forServers.issue(NODE), forServers.ca);
  assert.match(asDialer!, /ETLSCERTIFICATE/);
  assert.equal(asListener, ACCEPTED[1]);
});

test("tls rejects an invalid certificate and reports the reason to both sides", async () => {
  const [ours, theirs] = await Promise.all([TestAuthority.create(), TestAuthority.create()]);
  const node = await ours.issue({ name: "node-1", isForServers: true });
  const alice = await ours.issue({ name: "alice" });
  const late = { fromDays: -9, toDays: -1 };
  const early = { fromDays: 1, toDays: 9 };
  const foreign = /comes from "test CA", which is none of the trusted authorities/;
  const dialers: readonly (readonly [CertificateTexts, RegExp, ReasonCode])[] = [
    [
      await ours.issue({ name: "late", ...late }),
      /the certificate of "late" expired at 2/,
      "certificate_expired",
    ],
    [
      await ours.issue({ name: "early", ...early }),
      /of "early" is not valid before 2.*clock/,
      "certificate_not_yet_valid",
    ],
    [{ ...await theirs.issue({ name: "mallory" }), ca: node.ca }, foreign, "untrusted_authority"],
  ];
  for (const [tls, reason, code] of dialers) {
    const codes: RefusalCodes = {};
    const { dialer, listener } = await dial(node, tls, { codes });
    assert.match(dialer, reason);
    assert.equal(listener, ` ETLSCERTIFICATE: ${dialer.replace("refused: ", "")}`);
    assertCode(codes, code);
  }
  const isForServers = true;
  const listeners: readonly (readonly [CertificateTexts, RegExp, ReasonCode?])[] = [
    [
      await ours.issue({ name: "node-2", isForServers, ...late }),
      /of "node-2" expired at 2/,
      "certificate_expired",
    ],
    [
      await ours.issue({ name: "node-2", isForServers, ...early }),
      /is not valid before 2/,
      "certificate_not_yet_valid",
    ],
    [
      { ...await theirs.issue({ name: "node-2", isForServers }), ca: node.ca },
      foreign,
      "untrusted_authority",
    ],
    [
      await ours.issue({ name: "node-2", isForServers, hosts: ["a.b"] }),
      /not valid for "127.*lists a.b/,
    ],
    [alice, /of "alice" is not valid for a listener: its extended key usage lacks serverAuth/],
  ];
  for (const [tls, reason, code] of listeners) {
    const codes: RefusalCodes = {};
    const { dialer, listener } = await dial(tls, alice, { codes });
    assertCode(codes, code);
    assert.match(dialer, reason);
    assert.equal(` ETLSCERTIFICATE: ${listener.replace("refused: ", "")}`, dialer);
  }
});

test(
  "tls rejects a plaintext dialer with a reason, unless TLS is optional",
  skip,
  async () => {
    const refused = await dial(server, undefined);
    assert.match(refused.dialer, /^refused: this node takes encrypted connections only/);
    assert.match(refused.listener, /^ ETLSPLAIN: this node takes encrypted connections only/);
    const options = { isTlsOptional: true };
    const { dialer } = await dial(server, undefined, options);
    assert.equal(dialer, "welcome, whoever you are");
    assert.equal((await dial(server, client, options)).dialer, "welcome, client");
  },
);

test("tls reports that a plaintext listener does not use TLS", skip, async () => {
  const { dialer } = await dial(undefined, client);
  assert.match(dialer, /^ ETLSPLAIN: the other side does not use TLS/);
});

test("tls rejects a client without a certificate", skip, async () => {
  const { network } = await detectRuntime();
  let end = (_: Error | null): void => {};
  const ended = new Promise<Error | null>((resolve) => end = resolve);
  const onConnection = (stream: ByteStream): void => {
    stream.start({ data: () => assert.fail("it was let in"), closed: end });
  };
  const listener = await network.listen({ host, port: 0, tls: server, refusal, onConnection });
  const socket = connect({ host, port: listener.port, ca: server.ca }, () => socket.write("hello"));
  const answer = new Promise((resolve) => socket.once("data", (data) => resolve(String(data))));
  assert.equal(await answer, "refused: the client presented no certificate");
  socket.destroy();
  assert.equal((await ended as NetworkError).code, "ETLSCERTIFICATE");
  await listener.close();
});

test(
  "tls passes data from a client with a rejected certificate to the listener, with the reason, if hearsRefused is set",
  skip,
  async () => {
    const { network } = await detectRuntime();
    const onConnection = (stream: ByteStream): void => {
      const data = (chunk: Uint8Array): void => {
        stream.write(
          new TextEncoder().encode(`${new TextDecoder().decode(chunk)}: ${stream.refusal}`),
        );
        stream.close();
      };
      stream.start({ data, closed: () => {} });
    };
    const hearing = { tls: server, hearsRefused: true, onConnection };
    const listener = await network.listen({ host, port: 0, ...hearing });
    const received = async (
      own: { readonly key?: string; readonly cert?: string },
    ): Promise<string> => {
      const socket = connect({ host, port: listener.port, ca: server.ca, ...own }, () => {
        socket.write("hello");
      });
      const answer = await new Promise((resolve) => socket.once("data", resolve));
      socket.destroy();
      return String(answer);
    };
    assert.equal(await received({}), "hello: the client presented no certificate");
    assert.equal(await received({ key: client.key, cert: client.certificate }), "hello: null");
    await listener.close();
  },
);

test("tls uses a new certificate for new connections and keeps old ones open", skip, async () => {
  const { network } = await detectRuntime();
  const listener = await network.listen({
    host,
    port: 0,
    tls: server,
    onConnection: (stream) =>
      stream.start({ data: (chunk) => void stream.write(chunk), closed: () => {} }),
  });
  const open = () => network.connect({ host, port: listener.port, timeoutMs: 10_000, tls: client });
  const before = await open();
  assert.equal(before.certificate?.commonName, "server");
  const key = "no key";
  assert.throws(() => listener.setTls!({ ...server, key }), { code: "ERR_TLS_OPTIONS" });
  listener.setTls!(second);
  const after = await open();
  assert.equal(after.certificate?.commonName, "second");
  for (const stream of [before, after]) {
    const echo = new Promise((resolve) =>
      stream.start({ data: (chunk) => resolve(text.decode(chunk)), closed: resolve })
    );
    stream.write(bytesOf("still here"));
    assert.equal(await echo, "still here");
    stream.destroy();
  }
  await listener.close();
});

test("tls rejects an unusable key or certificate", skip, async () => {
  const { network } = await detectRuntime();
  const unusable: readonly (readonly [TlsOptions, RegExp])[] = [
    [{ ...server, key: "no key" }, /the private key is not valid PEM/],
    [{ ...server, certificate: "none" }, /the certificate is not valid PEM/],
    [{ ...server, ca: "none" }, /the certificate authority is not valid PEM/],
    [{ ...server, key: client.key }, /the private key does not match the certificate/],
  ];
  for (const [tls, message] of unusable) {
    const expected = { name: "NetworkError", code: "ERR_TLS_OPTIONS", message };
    const listening = network.listen({ host, port: 0, tls, onConnection: () => {} });
    await assert.rejects(listening, expected);
    await assert.rejects(network.connect({ host, port: 1, timeoutMs: 1000, tls }), expected);
  }
});

test("tls negotiates a protocol that both sides support", skip, async () => {
  const { network } = await detectRuntime();
  let protocols = ["h2", "http/1.1"];
  const listener = await network.listen({
    host,
    port: 0,
    tls: server,
    protocols: () => protocols,
    onConnection: (stream) => stream.start({ data: () => {}, closed: () => {} }),
  });
  const agreed = (ALPNProtocols: string[]) =>
    new Promise((resolve, reject) => {
      const { ca, certificate: cert, key } = client;
      const { port } = listener;
      const socket = connect({ host, port, ca, cert, key, ALPNProtocols }, () => {
        resolve(socket.alpnProtocol);
        socket.destroy();
      });
      socket.on("error", reject);
    });
  assert.equal(await agreed(["http/1.1", "h2"]), "h2");
  listener.setTls!(second);
  assert.equal(await agreed(["http/1.1"]), "http/1.1");
  protocols = ["http/1.1", "h2"];
  assert.equal(await agreed(["h2", "http/1.1"]), "http/1.1");
  assert.equal(await agreed(["h2"]), "h2");
  await listener.close();
});
