import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { attachParent, blockCommand } from "../../../../src/cli/commands/demo/control_channel.ts";
import { detectRuntime } from "../../../../src/adapters/detect.ts";
import type { ByteStream, NetworkError } from "../../../../src/base/runtime/runtime.ts";
import { FakeInput } from "../../fake_host.ts";

describe("attachParent", () => {
  it("blocks the addresses that the parent sends, until it clears the list", async () => {
    const input = new FakeInput();
    let receive: (text: string) => void = () => {};
    let end: () => void = () => {};
    input.onEnd = (callback, data) => {
      end = callback;
      receive = (text) => data!(new TextEncoder().encode(text));
    };
    const { runtime: { network }, stopRequested } = attachParent(input, await detectRuntime());
    const peer = await network.listen({
      host: "127.0.0.1",
      port: 0,
      onConnection: (stream) => stream.start({ data: () => {}, closed: () => {} }),
    });
    const address = `127.0.0.1:${peer.port}`;
    const dial = (): Promise<ByteStream> =>
      network.connect({ host: "127.0.0.1", port: peer.port, timeoutMs: 10_000 });

    const stream = await dial();
    const ended = new Promise((closed) => stream.start({ data: () => {}, closed }));
    const text = blockCommand(["127.0.0.1:1", address]);
    receive(`hello\n${text.slice(0, 7)}`);
    receive(text.slice(7));
    await ended;
    await assert.rejects(dial(), ({ code }: NetworkError) => code === "EHOSTUNREACH");

    receive(blockCommand([]));
    (await dial()).destroy();
    await peer.close();
    end();
    await stopRequested;
  });
});
