import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { getUint32BigEndian, isSameBytes, joinBytes } from "../../../../src/base/bytes.ts";
import { WATCH_UNREAD_BYTES_MAX } from "../../../../src/base/limits.ts";
import { Flag, FrameType } from "../../../../src/server/gateways/http/http2/frames.ts";
import { drainMicrotasks } from "../../../kit/microtask_drain.ts";
import {
  bytesOf,
  callHeaders,
  frameOf,
  Http2Peer,
  messageOf,
  numbers,
  setting,
} from "./http2_peer.ts";

const { data, settings, windowUpdate } = FrameType;
const START = "headers :status=200 content-type=application/grpc";

/** Sends WINDOW_UPDATE for a stream, or for the connection if `streamId` is 0. */
function increaseWindow(peer: Http2Peer, streamId: number, bytes: number): void {
  peer.send(frameOf(windowUpdate, streamId, numbers(bytes)));
}

describe("Http2Connection", () => {
  it("counts a partly received request message in heldBytes, even while it sends response messages on that call", () => {
    const peer = Http2Peer.opened();
    peer.request(1, callHeaders("/a"));
    const [{ call } = assert.fail("there is no call")] = peer.calls;
    const message = messageOf(new Uint8Array(20_000));
    const heldAfter = (part: Uint8Array): number => {
      peer.send(frameOf(data, 1, part));
      call.send(bytesOf("news"));
      return peer.connection.heldBytes;
    };
    assert.ok(heldAfter(message.subarray(0, 15_000)) >= 15_000);
    assert.ok(heldAfter(message.subarray(15_000)) < 15_000, "the message is complete");
    peer.stream.writeBufferedBytes = 1e6;
    assert.ok(peer.connection.heldBytes >= 1e6);
  });
});

describe("Http2Sender", () => {
  it("sends only what the window allows, and sends the status last", async () => {
    const peer = Http2Peer.opened(setting(4, 10));
    const { call } = peer.call(1, "/a", "");
    call.send(bytesOf("0123456789"));
    call.finish(0);
    assert.deepEqual(await peer.read(), [`1 ${START}`, "1 data 10"]);
    increaseWindow(peer, 1, 4);
    assert.deepEqual(await peer.read(), ["1 data 4"]);
    increaseWindow(peer, 1, 100);
    assert.deepEqual(await peer.read(), ["1 data 1", "1 headers grpc-status=0 end"]);
  });

  it("sends several buffers as one message, and counts the unsent bytes", async () => {
    const rest = [bytesOf("abc"), bytesOf(""), bytesOf("defgh")];
    for (const window of [100, 7]) {
      const peer = Http2Peer.opened(setting(4, window));
      const { call } = peer.call(1, "/a", "");
      call.send(bytesOf("01"), rest);
      await peer.read();
      assert.equal(peer.connection.unreadBytes, window === 100 ? 0 : 8);
      call.finish(0);
      await peer.read();
      assert.equal(peer.connection.unreadBytes, 0, "the response is complete");
    }
    const peer = Http2Peer.opened(setting(4, 7));
    const { call } = peer.call(1, "/a", "");
    call.send(bytesOf("01"), rest);
    await drainMicrotasks();
    increaseWindow(peer, 1, 100);
    await drainMicrotasks();
    const sent = new TextDecoder().decode(peer.stream.take());
    assert.match(sent, /\n01[^a-h]*abcdefgh$/s);
  });

  it("applies SETTINGS changes to open stream windows, even below zero", async () => {
    const peer = Http2Peer.opened(setting(4, 100));
    const { call } = peer.call(1, "/a", "");
    call.send(new Uint8Array(195));
    assert.deepEqual(await peer.read(), [`1 ${START}`, "1 data 100"]);
    peer.send(frameOf(settings, 0, setting(4, 40)));
    increaseWindow(peer, 1, 60);
    assert.deepEqual(await peer.read(), ["settings ack"], "the window is 0 again");
    peer.send(frameOf(settings, 0, setting(4, 70)));
    assert.deepEqual(await peer.read(), ["settings ack", "1 data 30"]);
    peer.send(frameOf(settings, 0, setting(4, 2 ** 20)));
    assert.deepEqual(await peer.read(), ["settings ack", "1 data 70"]);
  });

  it("shares the connection window among streams, one frame at a time", async () => {
    const peer = Http2Peer.opened(setting(4, 2 ** 20));
    for (const id of [1, 3]) {
      const { call } = peer.call(id, "/a", "");
      call.send(new Uint8Array(40_000));
      call.finish(0);
    }
    const first = await peer.read();
    assert.deepEqual(first, [
      ...[
        `1 ${START}`,
        "1 data 16384",
        "1 data 16384",
        "1 data 7237",
        "1 headers grpc-status=0 end",
      ],
      ...[`3 ${START}`, "3 data 16384", "3 data 9146"],
    ]);
    const { call } = peer.call(5, "/a", "");
    call.send(new Uint8Array(20_000));
    increaseWindow(peer, 0, 2 ** 20);
    assert.deepEqual(await peer.read(), [
      `5 ${START}`,
      ...["3 data 14475", "3 headers grpc-status=0 end", "5 data 16384", "5 data 3621"],
    ]);
  });

  it("sends all message bytes in order, however small the window updates", () => {
    const peer = Http2Peer.opened(setting(4, 0));
    const { call } = peer.call(1, "/a", "");
    const messages = [3, 0, 2_000, 1, 30_000].map((length, i) =>
      new Uint8Array(length).fill(i + 1)
    );
    for (const message of messages) call.send(message);
    peer.stream.take();
    const sent: Uint8Array[] = [];
    for (let step = 1; step < 30_000; step = Math.ceil(step * 1.7)) {
      increaseWindow(peer, 1, step);
      const written = peer.stream.take();
      for (let at = 0; at < written.length;) {
        const length = getUint32BigEndian(written, at) >>> 8;
        if (written[at + 3] === data) sent.push(written.subarray(at + 9, at + 9 + length));
        at += 9 + length;
      }
    }
    assert.ok(isSameBytes(joinBytes(sent), joinBytes(messages.map(messageOf))));
  });

  it("applies backpressure from both the window and the socket buffer", async () => {
    const peer = Http2Peer.opened(setting(4, 0));
    increaseWindow(peer, 0, 2 ** 30);
    peer.request(1, callHeaders("/watch"));
    const { call, events } = peer.calls[0]!;
    call.send(new Uint8Array(WATCH_UNREAD_BYTES_MAX));
    assert.equal(call.canAcceptMore, false);
    increaseWindow(peer, 1, 4);
    assert.deepEqual(events, []);
    increaseWindow(peer, 1, 2);
    assert.deepEqual(events, ["drained"]);
    assert.equal(call.canAcceptMore, true);

    peer.stream.writeBufferedBytes = 2 ** 21;
    increaseWindow(peer, 1, 2);
    assert.equal(call.canAcceptMore, false);
    assert.equal(peer.stream.isPaused, true, "the server stops reading requests");
    await peer.clock.pass(100);
    increaseWindow(peer, 1, 100);
    assert.deepEqual(events, ["drained"]);
    peer.stream.take();
    peer.stream.writeBufferedBytes = 0;
    await peer.clock.pass(5);
    assert.deepEqual(events, ["drained", "drained"]);
    assert.equal(peer.stream.isPaused, false);
    assert.deepEqual(await peer.read(), ["1 data 100"]);
  });
});

describe("FlowControl", () => {
  it("extends the window before the client uses it up", async () => {
    const peer = Http2Peer.opened();
    peer.request(1, callHeaders("/a"));
    const message = messageOf(new Uint8Array(12 * 2 ** 20));
    for (let at = 0; at < message.length; at += 16_384) {
      peer.send(frameOf(data, 1, message.subarray(at, at + 16_384)));
    }
    peer.send(frameOf(data, 1, undefined, Flag.endStream));
    assert.deepEqual(peer.calls[0]!.events, [`message of ${12 * 2 ** 20}`, "ended"]);
    const windows = await peer.read();
    assert.equal(windows[0], "1 window 1048576", "the window grows when half of it is used");
    assert.equal(windows.filter((line) => line === "1 window 540672").length, 23);
    assert.equal(windows.filter((line) => line === "0 window 8388608").length, 1);
  });

  it("grants a larger receive window to the next waiting upload each time another request has been received completely", async () => {
    const peer = Http2Peer.opened();
    const first = messageOf(new Uint8Array(40_000));
    for (let id = 1; id < 100; id += 2) {
      peer.request(id, callHeaders("/put"));
      for (const at of [0, 16_000]) peer.send(frameOf(data, id, first.subarray(at, at + 16_000)));
    }
    const windowOf = /^\d+ window 10\d+$/;
    const opened = (await peer.read()).filter((line) => windowOf.test(line));
    assert.equal(opened.length, 32);
    peer.send(...[1, 3, 5].map((id) => frameOf(data, id, first.subarray(32_000), Flag.endStream)));
    const next = (await peer.read()).filter((line) => windowOf.test(line));
    assert.deepEqual(next.map((line) => line.split(" ")[0]), ["65", "67", "69"]);
  });

  it("completes many concurrent large requests without exceeding a limit", async () => {
    const peer = Http2Peer.opened();
    const count = 800;
    const message = messageOf(new Uint8Array(100_000));
    const windows = new Map<number, number>();
    const sent = new Map<number, number>();
    for (let i = 0; i < count; i += 1) peer.request(2 * i + 1, callHeaders("/put"));
    // Like a real client, each stream sends one frame at a time, within its window.
    for (let isMoving = true; isMoving;) {
      isMoving = false;
      for (let id = 1; id < 2 * count; id += 2) {
        const at = sent.get(id) ?? 0;
        const end = Math.min(message.length, at + 16_384, windows.get(id) ?? 32_768);
        if (end === at) continue;
        isMoving = true;
        const flags = end === message.length ? Flag.endStream : 0;
        peer.send(frameOf(data, id, message.subarray(at, end), flags));
        sent.set(id, end);
        if (flags !== 0) peer.calls[(id - 1) / 2]!.call.finish(0);
      }
      for (const line of await peer.read()) {
        const [, id, more] = /^(\d+) window (\d+)$/.exec(line) ?? [];
        if (id !== undefined) {
          windows.set(Number(id), (windows.get(Number(id)) ?? 32_768) + Number(more));
        }
      }
    }
    assert.equal(peer.calls.filter(({ events }) => events.at(-1) === "ended").length, count);
    assert.deepEqual(peer.logged, []);
  });
});
