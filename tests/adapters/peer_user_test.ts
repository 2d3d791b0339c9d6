/** Tests the cases that need no second user. See tests/e2e/local_access_test.ts for the others. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { describe, it } from "node:test";
import { detectRuntime } from "../../src/adapters/detect.ts";
import type { ByteStream } from "../../src/base/runtime/runtime.ts";
import { UserGate } from "../../src/adapters/peer_user.ts";
import { needsLinux } from "../kit/tools.ts";

const host = "127.0.0.1";
const { network } = await detectRuntime();

describe("a listener for its own user", () => {
  const skip = needsLinux("bash");

  it(
    "drops the request of a client that has closed its socket, and so has no owner",
    { skip },
    async () => {
      let onData = (_: Uint8Array): void => {};
      const firstRequest = new Promise<Uint8Array>((resolve) => onData = resolve);
      const listener = await network.listen({
        host,
        port: 0,
        ownUserOnly: { onUnsupported: () => assert.fail("the kernel lacks sock_diag") },
        onConnection: (stream) => stream.start({ data: onData, closed: () => {} }),
      });
      // This blocks the event loop, so the client has exited before its connection is accepted.
      const gone = spawnSync("bash", ["-c", `echo gone > /dev/tcp/${host}/${listener.port}`]);
      assert.equal(gone.status, 0);
      const client = await network.connect({ host, port: listener.port, timeoutMs: 60_000 });
      client.start({ data: () => {}, closed: () => {} });
      client.write(new TextEncoder().encode("present"));
      const request = new TextDecoder().decode(await firstRequest);
      client.destroy();
      await listener.close();
      assert.equal(request, "present");
    },
  );

  it("reports no refusal for a client that has reset its connection", { skip }, async () => {
    const first = Promise.withResolvers<ByteStream>();
    const ownUserOnly = { onUnsupported: () => assert.fail("the kernel lacks sock_diag") };
    const onConnection = (stream: ByteStream): void => {
      stream.start({ data: () => {}, closed: () => {} });
      first.resolve(stream);
    };
    const options = { host, port: 0, ownUserOnly, hearsRefused: true, onConnection };
    const { port, close } = await network.listen(options);
    // A load balancer ends its health checks like this.
    const reset = `const socket = net.connect(${port}, "${host}", () => socket.resetAndDestroy())`;
    assert.equal(spawnSync("node", ["-e", reset]).status, 0);
    const client = await network.connect({ host, port, timeoutMs: 60_000 });
    client.start({ data: () => {}, closed: () => {} });
    const accepted = await first.promise;
    for (const stream of [client, accepted]) stream.destroy();
    await close();
    assert.equal(accepted.refusal ?? null, null);
  });

  it("admits every client, and reports it, if the kernel does not name the owner of a listener", {
    skip,
  }, async () => {
    const { port, close } = await network.listen({ host, port: 0, onConnection: () => {} });
    await close();
    let reports = 0;
    const ownUserOnly = { onUnsupported: () => void (reports += 1) };
    const gate = new UserGate({ host, port, ownUserOnly, onConnection: () => {} });
    gate.probe(port);
    assert.deepEqual([gate.refusalOf({}), reports], [null, 1]);
  });
});
