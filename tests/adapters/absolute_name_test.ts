import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { detectRuntime } from "../../src/adapters/detect.ts";
import { TestAuthority } from "../e2e/kit/certificates.ts";

describe("Network.connect", () => {
  it("verifies a name with a final dot against a certificate without the dot", async () => {
    const tls = await (await TestAuthority.create()).issue({ name: "node-1", isForServers: true });
    const { network } = await detectRuntime();
    const ignore = { data: () => {}, closed: () => {} };
    const listener = await network.listen({
      host: "127.0.0.1",
      port: 0,
      tls,
      onConnection: (stream) => stream.start(ignore),
    });
    try {
      const { port } = listener;
      const stream = await network.connect({ host: "localhost.", port, tls, timeoutMs: 60_000 });
      stream.start(ignore);
      stream.destroy();
      assert.equal(stream.certificate?.commonName, "node-1");
    } finally {
      await listener.close();
    }
  });
});
