/** Tests renewed certificates that would break the next connection, with real TLS. */
import "reflect-metadata";
import { Extension, KeyUsageFlags, KeyUsagesExtension } from "@peculiar/x509";
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { Raft } from "../../../../mod.ts";
import { detectRuntime } from "../../../../src/adapters/detect.ts";
import { sleep } from "../../../../src/base/runtime/next_turn.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import { trialHandshakeProblem } from "../../../../src/wire/security/trial_handshake.ts";
import { NodeCertificate } from "../../../../src/server/node/port/node_certificate.ts";
import { type CertificateSpec, TestAuthority } from "../../../e2e/kit/certificates.ts";
import { temporaryFolder } from "../../../kit/temporary_folder.ts";

const runtime = await detectRuntime();
const authority = await TestAuthority.create();

const NO_SIGNING = { extensions: [new KeyUsagesExtension(KeyUsageFlags.keyEncipherment, true)] };
const DER_NULL = Uint8Array.of(5, 0);

const faults: Readonly<Record<string, readonly [Partial<CertificateSpec>, RegExp]>> = {
  "lacks clientAuth": [{ isForClients: false }, /extended key usage/],
  "may not sign": [NO_SIGNING, /key usage/],
  "has no host": [{ hosts: [] }, /subject alternative name/],
  "has an unknown critical extension": [
    { extensions: [new Extension("1.2.3.4", true, DER_NULL)] },
    /trial handshake/,
  ],
};

async function openCertificate(directory: string): Promise<NodeCertificate & Disposable> {
  const options = { nodeId: 1, tls: { directory }, logger: silentLogger };
  const certificate = new NodeCertificate(runtime, options);
  await certificate.open();
  return Object.assign(certificate, { [Symbol.dispose]: () => certificate.close() });
}

async function until(condition: () => boolean): Promise<void> {
  const endMs = runtime.clock.nowMs() + 30_000;
  while (!condition()) {
    assert.ok(runtime.clock.nowMs() < endMs, `timed out waiting for ${condition}`);
    await sleep(runtime.clock, 10);
  }
}

describe("a renewed certificate", () => {
  for (const [fault, [spec, reason]] of Object.entries(faults)) {
    it(`is not loaded if it ${fault}`, async () => {
      using folder = temporaryFolder();
      using certificate = await openCertificate(await authority.node(folder.path, 1));
      const { facts } = certificate;
      await authority.node(folder.path, 1, spec);
      await assert.rejects(certificate.reload(), { code: "denied", message: reason });
      assert.equal(certificate.facts, facts);
      assert.deepEqual(certificate.notes.map(({ code }) => code), ["certificate"]);
      await authority.node(folder.path, 1);
      assert.equal(await certificate.reload(), true);
      assert.deepEqual(certificate.notes, []);
    });
  }

  it("is loaded if the certificate in use has the same fault", async () => {
    using folder = temporaryFolder();
    const issue = (): Promise<string> => authority.node(folder.path, 1, { isForClients: false });
    using certificate = await openCertificate(await issue());
    await issue();
    assert.equal(await certificate.reload(), true);
  });

  it("is reported while a connected peer does not trust its CA", { timeout: 60_000 }, async () => {
    using folder = temporaryFolder();
    const directoryOf = (id: number): string => join(folder.path, `tls-${id}`);
    const start = async (nodeId: number, endpoints: string[]): Promise<Raft> =>
      await Raft.start({
        nodeId,
        dataPath: join(folder.path, `data-${nodeId}`),
        listen: "127.0.0.1:0",
        segmentBytes: 65_536,
        formation: nodeId === 1
          ? { kind: "bootstrap" }
          : { kind: "join", endpoints, learner: true },
        tls: { directory: await authority.node(directoryOf(nodeId), nodeId) },
      });
    await using first = await start(1, []);
    await using second = await start(2, [first.address]);
    await second.ready("leader");
    const isConnected = (): boolean =>
      second.status().members.some(({ id, reachable }) => id === 1 && reachable);
    await until(isConnected);
    const hasNote = (): boolean => second.status().noteCodes?.includes("certificate") === true;

    const next = await TestAuthority.create({ name: "next CA" });
    const trustBoth = (id: number): void =>
      writeFileSync(join(directoryOf(id), "ca.crt"), `${authority.ca}\n${next.ca}`);
    await next.node(directoryOf(2), 2);
    trustBoth(2);
    await second.renewCertificate();
    await until(hasNote);
    assert.match(second.status().notes.join(), /node 1 .*"next CA"/);

    trustBoth(1);
    await first.renewCertificate();
    await until(() => !hasNote());
  });
});

it("a certificate that the runtime cannot use fails only its connection", async () => {
  const tls = await authority.issue({ name: "node-1", isForServers: true });
  const unusable = await authority.issue({ name: "node-1", isForServers: true, ...NO_SIGNING });
  // The listener presents the unusable certificate, and the dialer a good one.
  const network = {
    listen: (options: Parameters<typeof runtime.network.listen>[0]) =>
      runtime.network.listen({ ...options, tls: unusable }),
    connect: runtime.network.connect.bind(runtime.network),
  };
  const problem = await trialHandshakeProblem({ ...runtime, network }, tls, "localhost");
  // Only Bun checks the key usage of a server.
  if (runtime.name === "bun") assert.match(problem ?? "", /ECONNRESET/);
  assert.equal(await trialHandshakeProblem(runtime, tls, "localhost"), null);
});
