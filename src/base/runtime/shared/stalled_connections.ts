/**
 * The watchdog that ends accepted connections whose other side takes nothing any more.
 *
 * The kernel probes a connection at rest, but not one with bytes under way: where the other machine
 * has vanished it sends those again for a quarter of an hour, and where a reader has stopped it
 * waits for ever. An answer fits into the kernel's buffer, so the program sees nothing of it. Linux
 * tells in a table, which is read from time to time for all connections together. On another system
 * such a connection stays until the kernel gives it up.
 *
 * @module
 */
import { readFile } from "node:fs/promises";
import type { Socket } from "node:net";
import { clearInterval, setInterval } from "node:timers";
import { UNANSWERED_MS_MAX, UNREAD_MS_MAX } from "../../limits.ts";

/** How often the table is read; a connection is given up late by as much. */
const CHECK_MS = UNANSWERED_MS_MAX / 3;

/** The tables, for both kinds of addresses. */
const TABLES = ["/proc/self/net/tcp", "/proc/self/net/tcp6"];

/**
 * A line of a connection with unacknowledged bytes: its local port, the other side's address and
 * port, those bytes, how often they were sent again, and how often a side that took no more was
 * asked in vain whether it does. An answer sets the last two to 0.
 */
const UNACKNOWLEDGED =
  /^ *\d+: \S+:(\S{4}) (\S+):(\S{4}) \S\S (?!0{8}:)(\S{8}):\S{8} \S\S:\S{8} (\S{8}) +\d+ +(\d+)/gm;

/** A connection that may be ended. */
export interface AcceptedConnection {
  readonly localPort: number;
  /** The other side's address, as the runtime writes it. */
  readonly remoteHost: string;
  readonly remotePort: number;
  /** The sum of what the program has written, more or less: it stands still while nothing is. */
  readonly writtenBytes: number;
  /** Ends it at once. */
  destroy(): void;
}

/** How a connection with unacknowledged bytes was found. */
interface Finding {
  readonly unacknowledgedBytes: number;
  readonly writtenBytes: number;
  /** How often the other machine was tried again in vain. */
  readonly unansweredTries: number;
  /** Since when that is so, or since when it answers and takes nothing. */
  readonly sinceMs: number;
}

/** Connections that are watched together. */
export class StalledConnections {
  readonly #connections = new Set<AcceptedConnection>();
  #findings = new Map<AcceptedConnection, Finding>();
  #timer: ReturnType<typeof setInterval> | null = null;

  /** Watches a connection until it is removed. */
  add(connection: AcceptedConnection): void {
    this.#connections.add(connection);
    if (this.#timer !== null) return;
    this.#timer = setInterval(() => {
      readConnectionTables().then((tables) => this.check(tables, performance.now()));
    }, CHECK_MS);
    this.#timer.unref();
  }

  /** Forgets a connection that has ended. */
  remove(connection: AcceptedConnection): void {
    this.#connections.delete(connection);
    this.#findings.delete(connection);
    if (this.#connections.size > 0 || this.#timer === null) return;
    clearInterval(this.#timer);
    this.#timer = null;
  }

  /**
   * Ends what has stood still for too long, by what the kernel's tables say now.
   *
   * @returns How many were ended.
   */
  check(tables: string, nowMs: number): number {
    const lines = [...tables.matchAll(UNACKNOWLEDGED)];
    const before = this.#findings;
    this.#findings = new Map();
    // Most of the time all is acknowledged, and no address need be compared.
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

/** What this process has accepted. */
export const acceptedConnections = new StalledConnections();

/**
 * Watches an accepted socket, of node:net or of Bun, until the function is called that this
 * returns.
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

/** Whether all that time the machine was silent, or answered and took nothing. */
function standsStill(last: Finding, now: Omit<Finding, "sinceMs">): boolean {
  if (last.unansweredTries > 0) return now.unansweredTries >= last.unansweredTries;
  return now.unansweredTries === 0 && now.unacknowledgedBytes === last.unacknowledgedBytes &&
    now.writtenBytes === last.writtenBytes;
}

/** What the kernel says of all connections; nothing on a system without these tables. */
export async function readConnectionTables(): Promise<string> {
  const tables = await Promise.all(TABLES.map((path) => readFile(path, "utf8").catch(() => "")));
  return tables.join("");
}

/** Both ports of a connection, and the other side's address as {@linkcode hostOf} writes it. */
function keyOf({ localPort, remoteHost, remotePort }: AcceptedConnection): string {
  const host = remoteHost.replace(/^::ffff:(?=.*\.)/i, "").replace(/%.*/, "");
  return `${localPort} ${remotePort} ${host.includes(":") ? shortest(host) : host}`;
}

/** The address behind the digits of a table: words of 32 bits, each with its bytes in reverse. */
function hostOf(digits: string): string {
  const bytes = (digits.match(/.{8}/g) ?? []).flatMap((word) =>
    (word.match(/../g) ?? []).reverse()
  );
  const isVersion4 = bytes.length === 4 || /^0{20}F{4}/i.test(bytes.join(""));
  if (isVersion4) return bytes.slice(-4).map((byte) => Number.parseInt(byte, 16)).join(".");
  return shortest((bytes.join("").match(/.{4}/g) ?? []).join(":"));
}

/** The one short way to write an address of version 6. */
function shortest(host: string): string {
  return new URL(`http://[${host}]`).hostname;
}
