/**
 * Sends hostile HTTP/2 traffic to the etcd port. The node must keep its memory bounded, serve other
 * clients and log why it refused.
 */
import assert from "node:assert/strict";
import { connect, type Socket } from "node:net";
import { joinBytes } from "../../src/base/bytes.ts";
import { Flag, FrameType, PREFACE } from "../../src/server/gateways/http/http2/frames.ts";
import {
  blockOf,
  callHeaders,
  frameOf,
  messageOf,
  numbers,
  setting,
} from "../server/gateways/http/http2_peer.ts";
import { eventually } from "./kit/eventually.ts";
import { findFreePorts } from "./kit/free_ports.ts";
import { describeCluster } from "./kit/test_cluster.ts";
import { assertServes, residentBytes } from "./kit/node_checks.ts";

/** Limit on the node's memory growth over all attacks. */
const GROWTH_BYTES_MAX = 300 * 2 ** 20;
/** More than the node accepts before it disconnects. */
const ATTACK_BYTES = 32 * 2 ** 20;

const [port] = await findFreePorts(1) as [number];
const { headers, continuation, data, ping, settings, resetStream } = FrameType;
const request = blockOf(callHeaders("/etcdserverpb.KV/Range"));
const begin = (id: number) => frameOf(headers, id, request, Flag.endHeaders);

/** Connects and sends the HTTP/2 preface with these settings. */
async function open(...settingsOfClient: Uint8Array[]): Promise<Socket> {
  const socket = connect({ host: "127.0.0.1", port });
  // A reset counts as a normal close.
  socket.on("error", () => {});
  await new Promise((resolve) => socket.once("connect", resolve));
  socket.write(joinBytes([PREFACE, frameOf(settings, 0, joinBytes(settingsOfClient))]));
  return socket;
}

/** Repeatedly sends the result of `next` until the node closes the connection. */
async function flood(socket: Socket, next: (round: number) => Uint8Array): Promise<void> {
  let isOver = false;
  const over = new Promise<void>((resolve) => {
    for (const event of ["end", "error", "close"]) socket.once(event, () => resolve());
  }).then(() => isOver = true);
  socket.resume();
  let sent = 0;
  for (let round = 0; sent < ATTACK_BYTES && !isOver; round += 1) {
    const bytes = next(round);
    sent += bytes.length;
    await new Promise<void>((resolve) => socket.write(bytes, () => resolve()));
  }
  await over;
  socket.destroy();
}

function repeat(frame: Uint8Array): Uint8Array {
  return joinBytes(new Array<Uint8Array>(500).fill(frame));
}

const options = {
  name: "a node with a hostile HTTP/2 client",
  nodeCount: 1,
  isPlain: true,
  flags: ["--etcd", `127.0.0.1:${port}`],
};
describeCluster(options, (clusterIt) => {
  let residentBefore = 0;

  clusterIt("serves requests before the attacks", async (cluster) => {
    await assertServes(cluster);
    residentBefore = residentBytes(cluster.node(1));
  });

  const floods: Readonly<Record<string, (round: number) => Uint8Array>> = {
    "an endless header block": (round) =>
      round === 0 ? frameOf(headers, 1, request) : frameOf(continuation, 1, new Uint8Array(9_000)),
    "a flood of RST_STREAM frames": (round) =>
      joinBytes(Array.from({ length: 500 }, (_, i) => {
        const id = 2 * (500 * round + i) + 1;
        return joinBytes([begin(id), frameOf(resetStream, id, numbers(8))]);
      })),
    "a flood of PING frames": () => repeat(frameOf(ping, 0, new Uint8Array(8))),
    "a flood of SETTINGS frames": () => repeat(frameOf(settings, 0, setting(4, 1))),
  };
  for (const [what, next] of Object.entries(floods)) {
    clusterIt(`closes a connection that sends ${what}`, async (cluster) => {
      await flood(await open(), next);
      await assertServes(cluster);
    });
  }

  clusterIt("survives clients that hoard streams, never read or stall", async (cluster) => {
    const { store, raft } = await cluster.client();
    await store.put("large", new Uint8Array(2 ** 20));
    raft.close();
    const sockets: Socket[] = [];
    // Request more data than the node buffers for one client, and leave streams unfinished.
    const range = frameOf(
      data,
      0,
      messageOf(Uint8Array.of(10, 5, ...new TextEncoder().encode("large"))),
      Flag.endStream,
    );
    const greedy = await open(setting(4, 0));
    greedy.pause();
    for (let id = 1; id < 160; id += 2) {
      const asked = range.slice();
      asked.set(numbers(id), 5);
      greedy.write(joinBytes([begin(id), asked]));
    }
    sockets.push(greedy);
    for (let i = 0; i < 3; i += 1) {
      const halfOpen = await open();
      for (let id = 1; id < 30_000; id += 2) halfOpen.write(begin(id));
      sockets.push(halfOpen);
    }
    for (let i = 0; i < 50; i += 1) {
      const socket = await open();
      socket.write(begin(1).subarray(0, 20));
      sockets.push(socket);
    }
    await assertServes(cluster);
    for (const socket of sockets) socket.destroy();
    await assertServes(cluster);
  });

  clusterIt("logs each reason once and keeps its memory bounded", async (cluster) => {
    for (const limit of ["http_headers", "http_idle_frames"]) {
      const logged = await eventually({
        what: `a line of the log about ${limit}`,
        look: () => {
          const lines = cluster.node(1).log.split("\n").filter((line) => line.includes(limit));
          return lines.length === 0 ? null : lines;
        },
      });
      assert.equal(logged.length, 1, logged.join("\n"));
    }
    const grown = residentBytes(cluster.node(1)) - residentBefore;
    assert.ok(grown < GROWTH_BYTES_MAX, `memory grew by ${Math.round(grown / 2 ** 20)} MiB`);
  });
});
