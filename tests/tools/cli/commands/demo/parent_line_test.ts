import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  attachParent,
  blockCommand,
} from "../../../../../src/tools/cli/commands/demo/parent_line.ts";
import { detectRuntime } from "../../../../../src/base/runtime/detect.ts";
import type { ByteStream, NetworkError } from "../../../../../src/base/runtime/runtime.ts";
import { FakeInput } from "../../fake_host.ts";

describe("heedParent", () => {
  it("blocks the addresses that the parent sends, until it clears the list", async () => {
    const input = new FakeInput();
    let hear: (words: string) => void = () => {};
    let end: () => void = () => {};
    input.onEnd = (callback, data) => {
      end = callback;
      hear = (words) => data!(new TextEncoder().encode(words));
    };
    const { runtime: { network }, released } = attachParent(input, await detectRuntime());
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
    const words = blockCommand(["127.0.0.1:1", address]);
    hear(`hello\n${words.slice(0, 7)}`);
    hear(words.slice(7));
    await ended;
    await assert.rejects(dial(), ({ code }: NetworkError) => code === "EHOSTUNREACH");

    hear(blockCommand([]));
    (await dial()).destroy();
    await peer.close();
    end();
    await released;
  });
});
