import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { findFreeAddresses } from "../../../../src/cli/commands/demo/local_cluster.ts";
import { detectRuntime } from "../../../../src/adapters/detect.ts";
import { NetworkError } from "../../../../src/base/runtime/runtime.ts";

describe("findFreeAddresses", () => {
  it("fails with EADDRINUSE if the requested port is in use, and picks free ports if no port was requested", async () => {
    const runtime = await detectRuntime();
    const onConnection = (): void => {};
    const taken = await runtime.network.listen({ host: "127.0.0.1", port: 0, onConnection });
    await assert.rejects(
      findFreeAddresses(runtime, 1, taken.port),
      (error: NetworkError) => error instanceof NetworkError && error.code === "EADDRINUSE",
    );
    assert.equal((await findFreeAddresses(runtime, 4)).length, 4);
    await taken.close();
    assert.deepEqual(await findFreeAddresses(runtime, 1, taken.port), [`127.0.0.1:${taken.port}`]);
  });
});
