/**
 * The port of a node in the hands of strangers: whatever they send, their connection alone ends,
 * with a log line, and the process lives on in bounded memory. Which reason is given for each kind
 * of bytes and of hellos that lie depends on time, and is tested on virtual time: tests/server/node/port.
 */
import assert from "node:assert/strict";
import { connect as connectTls } from "node:tls";
import { putUint32 } from "../../src/base/bytes.ts";
import { Fuzzer } from "../fuzz/fuzzer.ts";
import { targets } from "../fuzz/targets.ts";
import { clientHello, helloBytes, HostileConnection } from "./hostile_connection.ts";
import { eventually } from "./kit/eventually.ts";
import { describeCluster } from "./kit/test_cluster.ts";
import { assertServes, residentBytes } from "./kit/node_checks.ts";

/** What the memory of a node may grow by, all attacks together: garbage that waits for its end. */
const GROWTH_BYTES_MAX = 160 * 1024 * 1024;

const FUZZED_CONNECTIONS = 100;
const SILENT_CONNECTIONS = 300;

function frameHeader(segments: number, words: number): Uint8Array {
  const bytes = new Uint8Array(8);
  putUint32(bytes, 0, segments - 1);
  putUint32(bytes, 4, words);
  return bytes;
}

const attacks: readonly (readonly [name: string, Uint8Array | string])[] = [
  ["garbage", new Uint8Array(5_000).fill(0x5a)],
  ["an HTTP request", "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"],
  ["a length of 4 GiB", frameHeader(1, 0x1fffffff)],
  ["a hello with a flipped bit", helloBytes(clientHello).map((byte, i) => byte ^ Number(i === 40))],
];

describeCluster({ name: "a hostile port", nodeCount: 1, isPlain: true }, (clusterIt) => {
  let residentBefore = 0;

  clusterIt("serves before anything else", async (cluster) => {
    await assertServes(cluster);
    residentBefore = residentBytes(cluster.node(1));
  });

  for (const [name, bytes] of attacks) {
    clusterIt(`trap 55: survives ${name}`, async (cluster) => {
      const node = cluster.node(1);
      const connection = await HostileConnection.open(node.address);
      connection.write(bytes);
      await connection.closed;
      const who = connection.localAddress;
      await eventually({
        what: `a log line of ${who}`,
        look: () => node.log.includes(who) || null,
      });
      await assertServes(cluster);
    });
  }

  clusterIt("trap 55: survives a TLS handshake", async (cluster) => {
    const node = cluster.node(1);
    const port = Number(node.address.split(":")[1]);
    const socket = connectTls({ host: "127.0.0.1", port, rejectUnauthorized: false });
    await new Promise<void>((resolve) => {
      socket.once("error", () => {});
      socket.once("close", () => resolve());
    });
    await assertServes(cluster);
  });

  clusterIt("serves among hundreds who say nothing, or not all", async (cluster) => {
    const { address } = cluster.node(1);
    const hello = helloBytes(clientHello);
    const all = await Promise.all(
      Array.from({ length: SILENT_CONNECTIONS }, () => HostileConnection.open(address)),
    );
    for (const connection of all.slice(0, 20)) connection.write(hello.subarray(0, -1));
    await assertServes(cluster);
    for (const connection of all) connection.destroy();
    await assertServes(cluster);
  });

  clusterIt("bears requests that are nearly right", async (cluster) => {
    const fuzzer = await Fuzzer.create(targets.find(({ name }) => name === "node")!);
    const inputs = Array.from({ length: FUZZED_CONNECTIONS }, (_, i) => fuzzer.input(1, i));
    await Promise.all(inputs.map(async (input) => {
      const connection = await HostileConnection.open(cluster.node(1).address);
      connection.write(input);
      connection.end();
      await connection.closed;
    }));
    await assertServes(cluster);
  });

  clusterIt("lives in bounded memory, and as the process that it was", async (cluster) => {
    const node = cluster.node(1);
    const grown = residentBytes(node) - residentBefore;
    assert.ok(grown < GROWTH_BYTES_MAX, `it grew by ${Math.round(grown / 2 ** 20)} MiB`);
    assert.doesNotMatch(
      node.log,
      /Assertion failed|TypeError|Node is stopping because of an error/,
    );
  });
});
