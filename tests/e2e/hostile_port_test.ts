/**
 * Sends hostile input to a node's port. The node must close only that connection, log a line and
 * keep its memory bounded. The exact reasons depend on timing, so tests/server/node/port checks
 * them on virtual time.
 */
import assert from "node:assert/strict";
import { connect as connectTls } from "node:tls";
import { Fuzzer } from "../fuzz/fuzzer.ts";
import { targets } from "../fuzz/targets.ts";
import { clientHello, helloBytes, HostileConnection } from "./hostile_connection.ts";
import { eventually } from "./kit/eventually.ts";
import { describeCluster } from "./kit/test_cluster.ts";
import { assertServes, residentBytes } from "./kit/node_checks.ts";
import { frameHeader } from "../wire/wire_samples.ts";

/** Limit on the node's memory growth over all attacks, including uncollected garbage. */
const GROWTH_BYTES_MAX = 160 * 1024 * 1024;

const FUZZED_CONNECTIONS = 100;
const SILENT_CONNECTIONS = 300;

const attacks: readonly (readonly [name: string, Uint8Array | string])[] = [
  ["garbage", new Uint8Array(5_000).fill(0x5a)],
  ["an HTTP request", "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"],
  ["a length of 4 GiB", frameHeader(1, 0x1fffffff)],
  ["a hello with a flipped bit", helloBytes(clientHello).map((byte, i) => byte ^ Number(i === 40))],
];

describeCluster({ name: "a hostile port", nodeCount: 1, isPlain: true }, (clusterIt) => {
  let residentBefore = 0;

  clusterIt("serves requests before the attacks", async (cluster) => {
    await assertServes(cluster);
    residentBefore = residentBytes(cluster.node(1));
  });

  for (const [name, bytes] of attacks) {
    clusterIt(`survives ${name}`, async (cluster) => {
      const node = cluster.node(1);
      const connection = await HostileConnection.open(node.address);
      connection.expectsFrames = false;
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

  clusterIt("survives a TLS handshake", async (cluster) => {
    const node = cluster.node(1);
    const port = Number(node.address.split(":")[1]);
    const socket = connectTls({ host: "127.0.0.1", port, rejectUnauthorized: false });
    await new Promise<void>((resolve) => {
      socket.once("error", () => {});
      socket.once("close", () => resolve());
    });
    await assertServes(cluster);
  });

  clusterIt("serves despite hundreds of idle or partial handshakes", async (cluster) => {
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

  clusterIt("survives fuzzed requests", async (cluster) => {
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

  clusterIt("keeps its memory bounded and logs no internal error", async (cluster) => {
    const node = cluster.node(1);
    const grown = residentBytes(node) - residentBefore;
    assert.ok(grown < GROWTH_BYTES_MAX, `it grew by ${Math.round(grown / 2 ** 20)} MiB`);
    assert.doesNotMatch(
      node.log,
      /Assertion failed|TypeError|Node is stopping because of an error/,
    );
  });
});
