/**
 * A watchdog that closes accepted connections whose peer has stopped accepting data.
 *
 * TCP keepalive covers only idle connections. If data is pending, the kernel retransmits for about
 * 15 minutes to a dead host, and waits forever for a peer that has stopped reading. The process
 * does not notice, because a response usually fits into the kernel's send buffer.
 *
 * The watchdog periodically reads /proc/self/net/tcp. On systems other than Linux, it sees only the
 * data that the kernel has not accepted yet.
 *
 * @module
 */
import type { Socket } from "node:net";
import { clearInterval, setInterval } from "node:timers";
import { UNACKED_MS_MAX, UNREAD_MS_MAX } from "../../base/limits.ts";
import { fs } from "../../base/runtime/lazy_builtins.ts";
import type { ByteStream } from "../../base/runtime/runtime.ts";

/** A stalled connection may be closed up to this much later than its timeout. */
const CHECK_MS = UNACKED_MS_MAX / 3;

const TABLES = ["/proc/self/net/tcp", "/proc/self/net/tcp6"];

/**
 * Matches the table row of a connection with unacknowledged data. The groups are: local port,
 * remote address, remote port, unacknowledged bytes, retransmission count, and count of unanswered
 * zero-window probes. Any response from the peer resets both counts to 0.
 */
const UNACKNOWLEDGED =
  /^ *\d+: \S+:(\S{4}) (\S+):(\S{4}) \S\S (?!0{8}:)(\S{8}):\S{8} \S\S:\S{8} (\S{8}) +\d+ +(\d+)/gm;

export interface AcceptedConnection {
  readonly localPort: number;
  readonly remoteHost: string;
  readonly remotePort: number;
  /** Approximate. It is used only to detect whether more data has been written. */
  readonly writtenBytes: number;
  /** The bytes that the kernel has not accepted yet. */
  readonly unsentBytes: number;
  /** If true, the watchdog closes the connection after the peer has acknowledged all data. */
  isClosing: boolean;
  liftUnsentLimit(): void;
  destroy(): void;
}

/** The state of a connection with unacknowledged data in the latest check. */
interface ConnectionSample {
  readonly unacknowledgedBytes: number;
  readonly writtenBytes: number;
  /** Retransmissions and probes without a response. */
  readonly unacknowledgedTries: number;
  /** The time since which the connection has made no progress. */
  readonly sinceMs: number;
}

export class StalledConnections {
  readonly #connections = new Set<AcceptedConnection>();
  #samples = new Map<AcceptedConnection, ConnectionSample>();
  #timer: ReturnType<typeof setInterval> | null = null;

  add(connection: AcceptedConnection): void {
    this.#connections.add(connection);
    if (this.#timer !== null) return;
    this.#timer = setInterval(() => {
      readConnectionTables().then((tables) => this.closeStalled(tables, performance.now()));
    }, CHECK_MS);
    this.#timer.unref();
  }

  remove(connection: AcceptedConnection): void {
    this.#connections.delete(connection);
    this.#samples.delete(connection);
    if (this.#connections.size > 0 || this.#timer === null) return;
    clearInterval(this.#timer);
    this.#timer = null;
  }

  /**
   * Call this when a listener closes. The process may end soon, and the kernel can then deliver
   * only the data that it has accepted.
   */
  liftUnsentLimits(localPort: number): void {
    for (const connection of this.#connections) {
      if (connection.localPort === localPort) connection.liftUnsentLimit();
    }
  }

  /** Closes the connections that have been stalled for too long, and returns their number. */
  closeStalled(tables: string, nowMs: number): number {
    const before = this.#samples;
    this.#samples = new Map();
    const rows = parseTcpTables(tables);
    for (const connection of this.#connections) {
      const { writtenBytes, unsentBytes } = connection;
      // Fast path: usually all data is acknowledged.
      const row = rows.size === 0 ? undefined : rows.get(connectionKey(connection));
      if (row === undefined && unsentBytes === 0) {
        if (connection.isClosing) connection.destroy();
        continue;
      }
      const finding = {
        unacknowledgedBytes: unsentBytes,
        unacknowledgedTries: 0,
        ...row,
        writtenBytes,
      };
      const last = before.get(connection);
      const sinceMs = last !== undefined && isStalled(last, finding) ? last.sinceMs : nowMs;
      this.#samples.set(connection, { ...finding, sinceMs });
    }
    let endedCount = 0;
    for (const [connection, { unacknowledgedTries, sinceMs }] of this.#samples) {
      if (nowMs - sinceMs < (unacknowledgedTries > 0 ? UNACKED_MS_MAX : UNREAD_MS_MAX)) continue;
      endedCount += 1;
      connection.destroy();
    }
    return endedCount;
  }
}

export const acceptedConnections = new StalledConnections();

/**
 * Registers an accepted connection, so that it is closed if it stalls. The caller must remove the
 * result from `acceptedConnections` after the socket has closed.
 */
export function watchForStall(
  socket: Pick<Socket, "localPort" | "remoteAddress" | "remotePort" | "bytesWritten">,
  stream: Pick<ByteStream, "writeBufferedBytes" | "destroy"> & { liftUnsentLimit(): void },
): AcceptedConnection {
  const { localPort = 0, remoteAddress = "", remotePort = 0 } = socket;
  const connection: AcceptedConnection = {
    liftUnsentLimit: () => stream.liftUnsentLimit(),
    destroy: () => stream.destroy(),
    isClosing: false,
    localPort,
    remoteHost: remoteAddress,
    remotePort,
    get writtenBytes() {
      return socket.bytesWritten;
    },
    get unsentBytes() {
      return stream.writeBufferedBytes;
    },
  };
  acceptedConnections.add(connection);
  return connection;
}

/** Returns the connections with unacknowledged data, by {@linkcode connectionKey}. */
function parseTcpTables(
  tables: string,
): Map<string, Omit<ConnectionSample, "writtenBytes" | "sinceMs">> {
  return new Map([...tables.matchAll(UNACKNOWLEDGED)].map((row) => {
    const [, port = "", host = "", remotePort = "", bytes = "", again = "", probes] = row;
    return [
      `${Number.parseInt(port, 16)} ${Number.parseInt(remotePort, 16)} ${parseHexAddress(host)}`,
      {
        unacknowledgedBytes: Number.parseInt(bytes, 16),
        unacknowledgedTries: Number.parseInt(again, 16) + Number(probes),
      },
    ];
  }));
}

/** True if the host stayed unresponsive between two checks, or accepted no data. */
function isStalled(last: ConnectionSample, now: Omit<ConnectionSample, "sinceMs">): boolean {
  if (last.unacknowledgedTries > 0) return now.unacknowledgedTries >= last.unacknowledgedTries;
  return now.unacknowledgedTries === 0 && now.unacknowledgedBytes === last.unacknowledgedBytes &&
    now.writtenBytes === last.writtenBytes;
}

/**
 * Returns the text of the kernel's TCP connection tables, or an empty string on systems without
 * them.
 */
export async function readConnectionTables(): Promise<string> {
  const tables = await Promise.all(
    TABLES.map((path) => fs.promises.readFile(path, "utf8").catch(() => "")),
  );
  return tables.join("");
}

/** Matches a connection to its table row. The host has the format of {@linkcode parseHexAddress}. */
function connectionKey({ localPort, remoteHost, remotePort }: AcceptedConnection): string {
  const host = remoteHost.replace(/^::ffff:(?=.*\.)/i, "").replace(/%.*/, "");
  return `${localPort} ${remotePort} ${host.includes(":") ? canonicalIpv6(host) : host}`;
}

/** Converts an address in a table row, which uses hexadecimal little-endian 32-bit words. */
function parseHexAddress(digits: string): string {
  const bytes = (digits.match(/.{8}/g) ?? []).flatMap((word) =>
    (word.match(/../g) ?? []).reverse()
  );
  const isVersion4 = bytes.length === 4 || /^0{20}F{4}/i.test(bytes.join(""));
  if (isVersion4) return bytes.slice(-4).map((byte) => Number.parseInt(byte, 16)).join(".");
  return canonicalIpv6((bytes.join("").match(/.{4}/g) ?? []).join(":"));
}

function canonicalIpv6(host: string): string {
  return new URL(`http://[${host}]`).hostname;
}
