import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { SnapshotDownload } from "../../../src/client/administration/snapshot_download.ts";
import {
  AbortedError,
  DeniedError,
  NoQuorumError,
  OverloadedError,
  RefusedError,
  ShutdownError,
  UnreachableError,
} from "../../../src/base/errors.ts";
import { BACKUP_READS_AHEAD, SNAPSHOT_SEND_BYTES_MAX } from "../../../src/base/limits.ts";
import type { ReadSnapshotRequest } from "../../../src/wire/messages/client_messages.ts";
import { addressOf, CLUSTER_ID, type Exchange, ScriptedCluster } from "../scripted_node.ts";

const CHUNKS = 7;
const TOTAL_BYTES = (CHUNKS - 1) * SNAPSHOT_SEND_BYTES_MAX + 10;

function chunkAt(offset: number): Uint8Array {
  const length = Math.min(SNAPSHOT_SEND_BYTES_MAX, TOTAL_BYTES - offset);
  return new Uint8Array(length).fill(1 + offset / SNAPSHOT_SEND_BYTES_MAX);
}

function offsetOf({ request }: Exchange): number {
  return (request as ReadSnapshotRequest).offset;
}

/** Responds to a chunk request as a healthy node does. */
function respond(exchange: Exchange): boolean {
  const offset = offsetOf(exchange);
  exchange.reply({ type: "snapshotData", offset, data: chunkAt(offset) });
  return true;
}

/** Node 1 with a snapshot. Tests replace `onRead` and `onOpen` to change its responses. */
class Source {
  readonly cluster: ScriptedCluster;
  onRead: (exchange: Exchange) => boolean = respond;
  onOpen: (exchange: Exchange) => void = (exchange) =>
    exchange.reply({
      type: "snapshotOpened",
      nodeId: 1,
      snapshotId: "5".repeat(32),
      clusterId: CLUSTER_ID,
      index: 90,
      term: 4,
      totalBytes: TOTAL_BYTES,
    });

  private constructor(cluster: ScriptedCluster) {
    this.cluster = cluster;
    cluster.node(1).script = (exchange) => {
      if (exchange.request.type === "readSnapshot") return this.onRead(exchange);
      if (exchange.request.type === "openSnapshot") this.onOpen(exchange);
      return exchange.request.type === "openSnapshot";
    };
  }

  static async start(): Promise<Source> {
    return new Source(await ScriptedCluster.start(1));
  }

  /** The indexes of the chunks that were requested. */
  get requested(): number[] {
    const reads = this.cluster.received("readSnapshot");
    return reads.map((exchange) => offsetOf(exchange) / SNAPSHOT_SEND_BYTES_MAX);
  }

  open(address = addressOf(1), signal: AbortSignal | null = null): Promise<SnapshotDownload> {
    return SnapshotDownload.open(this.cluster.runtime, {
      address,
      signal: signal ?? undefined,
      clusterId: CLUSTER_ID,
      clusterName: "test",
      consistency: "stale",
    });
  }

  /** Opens the snapshot and reads it until it ends or fails. */
  async readAll(): Promise<{ readonly chunks: Uint8Array[]; readonly error: unknown }> {
    const download = await this.cluster.settle(this.open());
    const chunks: Uint8Array[] = [];
    const all = (async () => {
      for await (const chunk of download.chunks()) chunks.push(chunk);
    })();
    const error = await this.cluster.settle(all.then(() => null, (reason: unknown) => reason));
    download.close();
    return { chunks, error };
  }
}

describe("SnapshotDownload", () => {
  it("yields every chunk in order and reports the source node", async () => {
    const source = await Source.start();
    const { chunks, error } = await source.readAll();
    assert.equal(error, null);
    assert.deepEqual(chunks.map((chunk) => [chunk.length, chunk[0]]), [
      ...Array.from({ length: CHUNKS - 1 }, (_, i) => [SNAPSHOT_SEND_BYTES_MAX, i + 1]),
      [10, CHUNKS],
    ]);
    const { source: from } = await source.cluster.settle(source.open());
    assert.deepEqual([from.nodeId, from.index, from.term, from.totalBytes], [
      ...[1, 90, 4, TOTAL_BYTES],
    ]);
    assert.equal(from.address, addressOf(1));
    const [opening] = source.cluster.received("openSnapshot");
    assert.equal(opening?.request.type === "openSnapshot" && opening.request.consistency, "stale");
  });

  it("prefetches a limited number of chunks ahead of the consumer", async () => {
    const source = await Source.start();
    const download = await source.cluster.settle(source.open());
    const chunks = download.chunks();
    await source.cluster.settle(chunks.next());
    await source.cluster.run(1_000);
    assert.deepEqual(source.requested, [0, 1, 2, 3].slice(0, BACKUP_READS_AHEAD));
    await source.cluster.settle(chunks.next());
    await source.cluster.run(1_000);
    assert.equal(source.requested.length, BACKUP_READS_AHEAD + 1);
    download.close();
  });

  it("stops at the next chunk if its signal is aborted", async () => {
    const source = await Source.start();
    const abort = new AbortController();
    const download = await source.cluster.settle(source.open(addressOf(1), abort.signal));
    const chunks = download.chunks();
    await source.cluster.settle(chunks.next());
    await source.cluster.run(1_000);
    abort.abort();
    await source.cluster.rejectionOf(chunks.next(), AbortedError);
    await source.cluster.run(5_000);
    assert.equal(source.cluster.world.network.connectionCount, 0);
  });

  it("rejects a chunk with the wrong offset or length", async () => {
    for (
      const wrong of [
        (at: number) => ({ offset: at + 1, data: chunkAt(at) }),
        (at: number) => ({ offset: at, data: chunkAt(at).subarray(1) }),
      ]
    ) {
      const source = await Source.start();
      source.onRead = (exchange) => {
        const at = offsetOf(exchange);
        if (at !== 2 * SNAPSHOT_SEND_BYTES_MAX) return respond(exchange);
        exchange.reply({ type: "snapshotData", ...wrong(at) });
        return true;
      };
      const { chunks, error } = await source.readAll();
      assert.equal(chunks.length, 2);
      assert.match(
        `${error}`,
        /Received a snapshot chunk of \d+ bytes at offset \d+: expected \d+ bytes at offset 262144/,
      );
    }
  });

  it("fails if the node dies during the download", async () => {
    const source = await Source.start();
    source.onRead = (exchange) => {
      const chunk = offsetOf(exchange) / SNAPSHOT_SEND_BYTES_MAX;
      if (chunk < 2) return respond(exchange);
      // The client requests this chunk after the first two were consumed.
      if (chunk === 1 + BACKUP_READS_AHEAD) source.cluster.node(1).kill();
      return true;
    };
    const { chunks, error } = await source.readAll();
    assert.equal(chunks.length, 2);
    assert.ok(error instanceof UnreachableError);
    assert.match(error.message, /Lost the connection to n1:7238/);
  });

  it("fails if the node is alive but sends no chunk", async () => {
    const source = await Source.start();
    source.onRead = () => true;
    const { chunks, error } = await source.readAll();
    assert.equal(chunks.length, 0);
    assert.ok(error instanceof UnreachableError, `${error}`);
  });

  it("maps a refusal to its error class and message", async () => {
    const cases = [
      ["overloaded", OverloadedError],
      ["shutdown", ShutdownError],
      ["noQuorum", NoQuorumError],
    ] as const;
    for (const [code, kind] of cases) {
      const source = await Source.start();
      source.onOpen = (exchange) => exchange.refuse(code);
      const error = await source.cluster.rejection(source.open());
      assert.ok(error instanceof kind, `${code}: ${error}`);
      assert.match(error.message, new RegExp(`refused: ${code}`));
      await source.cluster.run(10);
      assert.equal(source.cluster.node(1).streams.size, 0, "the connection is closed");
    }
  });

  it("distinguishes an unreachable node from one that refuses the client", async () => {
    const source = await Source.start();
    const denied = source.cluster.node(1);
    denied.helloReply = { refusal: "wrongCluster", reason: "another cluster" };
    const refused = await source.cluster.rejectionOf(source.open(), DeniedError);
    assert.match(refused.message, /Refused by n1:7238: another cluster/);
    const unreachable = await source.cluster.rejection(source.open("n1:9"));
    assert.match(unreachable.message, /Cannot reach n1:9/);
  });

  it("rejects a response of the wrong type", async () => {
    const source = await Source.start();
    source.onOpen = (exchange) =>
      exchange.reply({ type: "snapshotData", offset: 0, data: new Uint8Array(1) });
    const error = await source.cluster.rejection(source.open());
    assert.match(error.message, /Unexpected response of type "snapshotData"/);
  });
});

describe("a stale download from a node that does not check whether its state is complete", () => {
  it("is refused if the node restarted without a quorum and has a longer log", async () => {
    const source = await Source.start();
    const restarted = { leaderId: 0, leaderContactAgeMs: 4_000, uptimeMs: 4_001, lastIndex: 95 };
    source.cluster.node(1).status = { ...restarted, commitIndex: 90, appliedIndex: 90 };
    await source.cluster.rejectionOf(source.open(), RefusedError);
    source.cluster.node(1).status = { ...restarted, commitIndex: 0, appliedIndex: 0 };
    source.onOpen = (exchange) => exchange.refuse("invalidRequest");
    await source.cluster.rejectionOf(source.open(), RefusedError);
  });

  it("waits while the node replays its log, and is refused if the replay stalls", async () => {
    const source = await Source.start();
    source.cluster.node(1).status = { commitIndex: 92, appliedIndex: 90, lastIndex: 92 };
    await source.cluster.rejectionOf(source.open(), RefusedError);
    const ids = { nodeId: 1, snapshotId: "5".repeat(32), clusterId: CLUSTER_ID };
    let index = 90;
    source.onOpen = (exchange) =>
      exchange.reply({ type: "snapshotOpened", ...ids, index: index++, term: 4, totalBytes: 1 });
    assert.equal((await source.cluster.settle(source.open())).source.index, 92);
  });
});
