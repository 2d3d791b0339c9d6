import assert from "node:assert/strict";
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { connect } from "node:net";
import { it } from "node:test";
import { KERNEL_UNSENT_BYTES_MAX } from "../../src/base/limits.ts";
import type { ByteStream } from "../../src/base/runtime/runtime.ts";
import { StreamRecorder } from "../../src/tools/testing/_runtime_harness.ts";
import { needsLinux } from "../kit/tools.ts";
import { createRealHarness } from "./real_harness.ts";

const RESPONSE_BYTES = 16 * 1024 * 1024;
/** The queue also has the data in flight. Without the limit, it grows to megabytes. */
const QUEUE_BYTES_MAX = 8 * KERNEL_UNSENT_BYTES_MAX;

/** The kernel's send queue of the connection that was accepted on a port. */
async function sendQueueBytes(port: number): Promise<number> {
  const hexPort = port.toString(16).toUpperCase().padStart(4, "0");
  const row = new RegExp(`^ *\\d+: \\S+:${hexPort} \\S+ 01 (\\S{8}):`, "m");
  return Number.parseInt(row.exec(await readFile("/proc/net/tcp", "utf8"))![1]!, 16);
}

const skip = needsLinux();

it("the kernel queues little data for a client that does not read", { skip }, async () => {
  const harness = await createRealHarness();
  const { runtime: { network }, host } = harness;
  const accepted = Promise.withResolvers<ByteStream>();
  const listener = await network.listen({ host, port: 0, onConnection: accepted.resolve });
  const client = connect({ host, port: listener.port });
  try {
    const { stream } = new StreamRecorder(await accepted.promise);
    stream.write(new Uint8Array(RESPONSE_BYTES));
    // An HTTP server closes the connection if the client does not keep it alive.
    stream.close();
    await once(client, "readable");
    const queuedBytes = await sendQueueBytes(listener.port);
    assert.ok(queuedBytes <= QUEUE_BYTES_MAX, `${queuedBytes} bytes`);
    let receivedBytes = 0;
    for await (const chunk of client) {
      receivedBytes += chunk.length;
      if (receivedBytes === RESPONSE_BYTES) break;
    }
    assert.equal(receivedBytes, RESPONSE_BYTES);
  } finally {
    client.destroy();
    await listener.close();
    await harness.dispose();
  }
});
