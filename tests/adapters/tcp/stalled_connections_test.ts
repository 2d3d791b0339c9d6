import assert from "node:assert/strict";
import * as net from "node:net";
import { describe, it } from "node:test";
import { UNACKED_MS_MAX, UNREAD_MS_MAX } from "../../../src/base/limits.ts";
import {
  type AcceptedConnection,
  acceptedConnections,
  readConnectionTables,
  StalledConnections,
} from "../../../src/adapters/tcp/stalled_connections.ts";
import { createRealHarness } from "../real_harness.ts";
import { needsLinux } from "../../kit/tools.ts";

const HEAD = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid\n";

/** 127.0.0.1:7238 to 10.231.0.2:40000, as Linux shows it on little-endian processors. */
const IPV4 = { remoteHost: "10.231.0.2", ends: "0100007F:1C46 0200E70A:9C40" };
/** The same addresses on a dual-stack socket. */
const MAPPED = {
  remoteHost: "::ffff:10.231.0.2",
  ends: "0000000000000000FFFF00000100007F:1C46 0000000000000000FFFF00000200E70A:9C40",
};
const IPV6 = {
  remoteHost: "fd00::12:0:2",
  ends: "000000FD000000000000000001000000:1C46 000000FD000000001200000002000000:9C40",
};

/** Builds a /proc/net/tcp table with one connection. */
function line(ends: string, unacknowledgedBytes: number, retransmissions: number): string {
  const hexadecimal = (value: number): string => value.toString(16).toUpperCase().padStart(8, "0");
  const queues = `${hexadecimal(unacknowledgedBytes)}:00000000`;
  const rest = "    0        0 8123441 2 0000000000000000 20 4 30 10 -1";
  return `${HEAD}   7: ${ends} 01 ${queues} 01:0000003C ${hexadecimal(retransmissions)} ${rest}\n`;
}

function connection(
  remoteHost: string,
): AcceptedConnection & { writtenBytes: number; unsentBytes: number; ended: boolean } {
  return {
    localPort: 7238,
    remoteHost,
    remotePort: 40000,
    writtenBytes: 100,
    unsentBytes: 0,
    isClosing: false,
    ended: false,
    liftUnsentLimit() {},
    destroy() {
      this.ended = true;
    },
  };
}

describe("StalledConnections", () => {
  for (const { remoteHost, ends } of [IPV4, MAPPED, IPV6]) {
    it(`closes a connection to unreachable ${remoteHost} despite new writes`, () => {
      const one = connection(remoteHost);
      const connections = new StalledConnections();
      connections.add(one);
      connections.closeStalled(line(ends, 50, 3), 0);
      one.writtenBytes += 10;
      connections.closeStalled(line(ends, 60, 7), UNACKED_MS_MAX - 1);
      assert.equal(one.ended, false);
      connections.closeStalled(line(ends, 60, 7), UNACKED_MS_MAX);
      assert.equal(one.ended, true);
      connections.remove(one);
    });
  }

  it("closes a closing connection only after all its data is acknowledged", () => {
    const one = { ...connection(IPV4.remoteHost), isClosing: true, unsentBytes: 10 };
    const connections = new StalledConnections();
    connections.add(one);
    connections.closeStalled(HEAD, 0);
    one.unsentBytes = 0;
    connections.closeStalled(line(IPV4.ends, 50, 0), 1);
    assert.equal(one.ended, false);
    connections.closeStalled(HEAD, 2);
    assert.equal(one.ended, true);
    connections.remove(one);
  });

  it("closes a connection whose write buffer does not shrink, on a system without TCP connection tables", () => {
    const one = { ...connection(IPV4.remoteHost), unsentBytes: 10 };
    const connections = new StalledConnections();
    connections.add(one);
    connections.closeStalled("", 0);
    one.unsentBytes = 9;
    assert.equal(connections.closeStalled("", UNREAD_MS_MAX), 0);
    assert.equal(connections.closeStalled("", 2 * UNREAD_MS_MAX), 1);
    connections.remove(one);
  });

  it("keeps a slow connection open while data is acknowledged", () => {
    const one = connection(IPV4.remoteHost);
    const connections = new StalledConnections();
    connections.add(one);
    connections.closeStalled(line(IPV4.ends, 50, 2), 0);
    // The retransmission count went down, so the peer acknowledged some data.
    connections.closeStalled(line(IPV4.ends, 50, 1), UNACKED_MS_MAX);
    // Three more signs of progress: the queue shrinks, stays equal despite a write, and empties.
    connections.closeStalled(line(IPV4.ends, 50, 0), UNREAD_MS_MAX);
    connections.closeStalled(line(IPV4.ends, 40, 0), 2 * UNREAD_MS_MAX);
    one.writtenBytes += 10;
    connections.closeStalled(line(IPV4.ends, 40, 0), 3 * UNREAD_MS_MAX);
    connections.closeStalled(HEAD, 4 * UNREAD_MS_MAX - 1);
    connections.closeStalled(line(IPV4.ends, 40, 0), 4 * UNREAD_MS_MAX);
    assert.equal(one.ended, false);
    connections.remove(one);
  });

  it("uses a longer timeout for a paused process than for an unreachable host", () => {
    const one = connection(IPV4.remoteHost);
    const connections = new StalledConnections();
    connections.add(one);
    connections.closeStalled(line(IPV4.ends, 50, 0), 0);
    connections.closeStalled(line(IPV4.ends, 50, 0), UNREAD_MS_MAX - 1);
    assert.equal(one.ended, false);
    connections.closeStalled(line(IPV4.ends, 50, 0), UNREAD_MS_MAX);
    assert.equal(one.ended, true);
    connections.remove(one);
  });
});

describe("acceptedConnections", () => {
  const skip = needsLinux();

  /** Advances time until a connection is closed. It stalls once the kernel buffers are full. */
  async function passTime(): Promise<void> {
    let nowMs = performance.now();
    while (acceptedConnections.closeStalled(await readConnectionTables(), nowMs) === 0) {
      nowMs += UNREAD_MS_MAX;
    }
  }

  it("closes only the connection of a client that stopped reading", { skip }, async () => {
    const harness = await createRealHarness();
    let ended = (_: string): void => {};
    const firstEnded = new Promise<string>((resolve) => ended = resolve);
    let acknowledged = (): void => {};
    const isAcknowledged = new Promise<void>((resolve) => acknowledged = resolve);
    const listener = await harness.runtime.network.listen({
      host: "127.0.0.1",
      port: 0,
      onConnection(stream) {
        stream.start({
          data(request) {
            const word = new TextDecoder().decode(request);
            // "much" overflows the kernel buffers. The client's next request acknowledges "little".
            if (word === "much") stream.write(new Uint8Array(32 << 20));
            else if (word === "little") stream.write(new Uint8Array(100));
            else acknowledged();
          },
          closed: () => ended(stream.remoteAddress),
        });
      },
    });
    const dial = (word: string): net.Socket => {
      const socket = net.connect({ host: "127.0.0.1", port: listener.port });
      socket.on("error", () => {});
      socket.write(word);
      return socket;
    };
    const reading = dial("little");
    await new Promise((resolve) => reading.once("data", resolve));
    reading.write("thanks");
    await isAcknowledged;
    const stopped = dial("much");
    await new Promise((resolve) => stopped.once("readable", resolve));
    const address = `127.0.0.1:${stopped.localPort}`;
    await passTime();
    assert.equal(await firstEnded, address);
    for (const socket of [reading, stopped]) socket.destroy();
    await listener.close();
    await harness.dispose();
  });
});
