import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { UnknownOutcomeError } from "../../src/base/errors.ts";
import { FakeCluster } from "./fake_cluster.ts";
import { runLine } from "./run_line.ts";
import { runVirtualLine } from "./virtual_line.ts";

describe("Ctrl-C in the shell", () => {
  it("stops a wait immediately and prints nothing", async () => {
    const stop = new AbortController();
    const cluster = new FakeCluster({ onAsk: () => stop.abort() });
    const ran = await runLine("wait key never -t 1h", {
      cluster,
      signal: stop.signal,
    });
    assert.equal(ran.exit, 1);
    assert.equal(ran.output + ran.errors, "");
  });

  it("stops a polling command and keeps the connection open", async () => {
    const stop = new AbortController();
    const { exit, cluster } = await runVirtualLine("top --interval 1h", {
      signal: stop.signal,
      action: { atMs: 50, act: () => stop.abort() },
    });
    assert.deepEqual([exit, cluster.isClosed], [0, false]);
  });

  it("reports an unknown outcome for a pending write", async () => {
    const stop = new AbortController();
    const cluster = new FakeCluster();
    // The write stays pending until its connection is closed.
    let close = (): void => {};
    const closed = new Promise<void>((resolve) => close = resolve);
    cluster.close = () => close();
    cluster.keyValue.put = async () => {
      stop.abort();
      await closed;
      throw new UnknownOutcomeError("The client was closed");
    };
    const { exit, errors } = await runLine("put k v", { cluster, signal: stop.signal });
    assert.equal(exit, 7);
    assert.match(errors, /may have been applied/);
  });

  it("returns to the prompt even if the command hangs", async () => {
    const stop = new AbortController();
    const cluster = new FakeCluster();
    cluster.keyValue.get = () => {
      stop.abort();
      return new Promise(() => {});
    };
    const { exit, host } = await runVirtualLine("get k", { cluster, signal: stop.signal });
    assert.deepEqual([exit, host.endsOnceWritten], [1, false]);
  });
});
