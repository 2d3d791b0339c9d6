/**
 * A watchdog that closes accepted connections whose peer has stopped accepting data.
 *
 * TCP keepalive covers only idle connections. If data is pending, the kernel retransmits for about
 * 15 minutes to a dead host, and waits forever for a peer that has stopped reading. The process
 * does not notice, because a response usually fits into the kernel's send buffer.
 *
 * Linux exposes this state in /proc/self/net/tcp, which the watchdog reads periodically for all
 * connections at once. On other systems, a stalled connection stays open until the kernel times it
 * out.
 *
 * @module
 */
import { readFile } from "node:fs/promises";
import type { Socket } from "node:net";
import { clearInterval, setInterval } from "node:timers";
import { UNANSWERED_MS_MAX, UNREAD_MS_MAX } from "../../limits.ts";

/**
 * How often the kernel's connection tables are read. A stalled connection may be closed up to this
 * much later than its timeout.
 */
const CHECK_MS = UNANSWERED_MS_MAX / 3;

/** The kernel's connection tables for IPv4 and IPv6. */
const TABLES = ["/proc/self/net/tcp", "/proc/self/net/tcp6"];

/**
 * Matches the table row of a connection with unacknowledged data. The groups are: local port,
 * remote address, remote port, unacknowledged bytes, retransmission count, and count of unanswered
 * zero-window probes. Any response from the peer resets both counts to 0.
 */
const UNACKNOWLEDGED =
  /^ *\d+: \S+:(\S{4}) (\S+):(\S{4}) \S\S (?!0{8}:)(\S{8}):\S{8} \S\S:\S{8} (\S{8}) +\d+ +(\d+)/gm;

/** An accepted connection that the watchdog monitors. */
export interface AcceptedConnection {
  readonly localPort: number;
  /** The remote IP address, as formatted by the runtime. */
  readonly remoteHost: string;
  readonly remotePort: number;
  /**
   * The approximate total of bytes written. It is used only to detect whether more data has been
   * written.
   */
  readonly writtenBytes: number;
  /** Closes the connection immediately. */
  destroy(): void;
}

/** The state of a connection with unacknowledged data, as seen in the latest check. */
interface Finding {
  readonly unacknowledgedBytes: number;
  readonly writtenBytes: number;
  /** The number of retransmissions and probes to which the remote host has not responded. */
  readonly unansweredTries: number;
  /** The time since which the connection has made no progress. */
  readonly sinceMs: number;
}

/** Monitors a set of connections with one shared timer. */
export class StalledConnections {
  readonly #connections = new Set<AcceptedConnection>();
  #findings = new Map<AcceptedConnection, Finding>();
  #timer: ReturnType<typeof setInterval> | null = null;

  add(connection: AcceptedConnection): void {
    this.#connections.add(connection);
    if (this.#timer !== null) return;
    this.#timer = setInterval(() => {
      readConnectionTables().then((tables) => this.check(tables, performance.now()));
    }, CHECK_MS);
    this.#timer.unref();
  }

  remove(connection: AcceptedConnection): void {
    this.#connections.delete(connection);
    this.#findings.delete(connection);
    if (this.#connections.size > 0 || this.#timer === null) return;
    clearInterval(this.#timer);
    this.#timer = null;
  }

  /**
   * Closes the connections that have been stalled for too long, according to the content of the
   * kernel's `tables`. Returns the number of closed connections.
   */
  check(tables: string, nowMs: number): number {
    const lines = [...tables.matchAll(UNACKNOWLEDGED)];
    const before = this.#findings;
    this.#findings = new Map();
    // Fast path: usually all data is acknowledged, so no addresses need to be compared.
    if (lines.length === 0) return 0;
    const connections = new Map<string, AcceptedConnection>();
    for (const connection of this.#connections) connections.set(keyOf(connection), connection);
    for (const [, port = "", host = "", remotePort = "", bytes = "", again = "", asked] of lines) {
      const ports = `${Number.parseInt(port, 16)} ${Number.parseInt(remotePort, 16)}`;
      const connection = connections.get(`${ports} ${hostOf(host)}`);
      if (connection === undefined) continue;
      const finding = {
        unacknowledgedBytes: Number.parseInt(bytes, 16),
        writtenBytes: connection.writtenBytes,
        unansweredTries: Number.parseInt(again, 16) + Number(asked),
      };
      const last = before.get(connection);
      const sinceMs = last !== undefined && standsStill(last, finding) ? last.sinceMs : nowMs;
      this.#findings.set(connection, { ...finding, sinceMs });
    }
    let endedCount = 0;
    for (const [connection, { unansweredTries, sinceMs }] of this.#findings) {
      if (nowMs - sinceMs < (unansweredTries > 0 ? UNANSWERED_MS_MAX : UNREAD_MS_MAX)) continue;
      endedCount += 1;
      connection.destroy();
    }
    return endedCount;
  }
}

/** The watchdog for all connections that this process has accepted. */
export const acceptedConnections = new StalledConnections();

/**
 * Starts monitoring an accepted node:net or Bun socket. Returns a function that stops the
 * monitoring.
 */
export function watchSocket(
  socket: Pick<Socket, "localPort" | "remoteAddress" | "remotePort" | "bytesWritten">,
  destroy: () => void,
): () => void {
  const { localPort = 0, remoteAddress = "", remotePort = 0 } = socket;
  const connection: AcceptedConnection = {
    destroy,
    localPort,
    remoteHost: remoteAddress,
    remotePort,
    get writtenBytes() {
      return socket.bytesWritten;
    },
  };
  acceptedConnections.add(connection);
  return () => acceptedConnections.remove(connection);
}

/**
 * True if the connection made no progress between two checks: either the host stayed unresponsive,
 * or it responded but accepted no data.
 */
function standsStill(last: Finding, now: Omit<Finding, "sinceMs">): boolean {
  if (last.unansweredTries > 0) return now.unansweredTries >= last.unansweredTries;
  return now.unansweredTries === 0 && now.unacknowledgedBytes === last.unacknowledgedBytes &&
    now.writtenBytes === last.writtenBytes;
}

/**
 * Returns the content of the kernel's connection tables, or an empty string on systems that have
 * none.
 */
export async function readConnectionTables(): Promise<string> {
  const tables = await Promise.all(TABLES.map((path) => readFile(path, "utf8").catch(() => "")));
  return tables.join("");
}

/**
 * Returns the key that matches a connection to its table row: both ports, and the remote address in
 * the format of {@linkcode hostOf}.
 */
function keyOf({ localPort, remoteHost, remotePort }: AcceptedConnection): string {
  const host = remoteHost.replace(/^::ffff:(?=.*\.)/i, "").replace(/%.*/, "");
  return `${localPort} ${remotePort} ${host.includes(":") ? shortest(host) : host}`;
}

/**
 * Converts the hexadecimal address in a table row to an IP address. The table uses little-endian
 * 32-bit words.
 */
function hostOf(digits: string): string {
  const bytes = (digits.match(/.{8}/g) ?? []).flatMap((word) =>
    (word.match(/../g) ?? []).reverse()
  );
  const isVersion4 = bytes.length === 4 || /^0{20}F{4}/i.test(bytes.join(""));
  if (isVersion4) return bytes.slice(-4).map((byte) => Number.parseInt(byte, 16)).join(".");
  return shortest((bytes.join("").match(/.{4}/g) ?? []).join(":"));
}

/** Returns the canonical compressed form of an IPv6 address, in brackets. */
function shortest(host: string): string {
  return new URL(`http://[${host}]`).hostname;
}
