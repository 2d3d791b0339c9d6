/**
 * The connections of an HTTP server: so many, and none for long that asks nothing. The servers of
 * the runtimes see to that only where they listen themselves, and not behind an entrance that
 * encrypts. There a connection comes twice, and the second time takes the place of the first.
 *
 * Each page that somebody looks at keeps one. Where there are too many, one that has been answered
 * makes room: its browser comes again by itself, and whoever asks for the health gets in.
 *
 * @module
 */
import type { Socket } from "node:net";
import { clearTimeout, setTimeout } from "node:timers";
import {
  HTTP_CONNECTIONS_MAX,
  HTTP_REQUEST_MS_MAX,
  HTTP_REQUESTS_MAX,
  HTTP_UNREAD_MS_MAX,
} from "../../limits.ts";
import { watchSocket } from "./stalled_connections.ts";

interface Connection {
  socket: Socket;
  /** Runs until it asks. */
  timer: ReturnType<typeof setTimeout>;
  /** How many of its requests have no answer that is on its way. */
  waitingCount: number;
  /** Whether it has had an answer. */
  isAnswered: boolean;
}

export class HttpConnections {
  /** By the address of the other side. */
  readonly #open = new Map<string, Connection>();
  readonly #ending = new WeakSet<Socket>();
  readonly #requestMsMax: number;

  /** Each has so long to ask. */
  constructor(requestMsMax = HTTP_REQUEST_MS_MAX) {
    this.#requestMsMax = requestMsMax;
  }

  /** Takes a connection, or ends it where there are too many. */
  take(socket: Socket): void {
    const name = nameOf(socket);
    const known = this.#open.get(name);
    if (known === undefined && this.#open.size >= HTTP_CONNECTIONS_MAX && !this.#makeRoom()) {
      socket.destroy();
      return;
    }
    const timer = known?.timer ??
      setTimeout(() => connection.socket.destroy(), this.#requestMsMax);
    const connection: Connection = known ?? { socket, timer, waitingCount: 0, isAnswered: false };
    connection.socket = socket;
    this.#open.set(name, connection);
    const destroy = (): void => void socket.destroy();
    const release = watchSocket(socket, { unreadMsMax: HTTP_UNREAD_MS_MAX, destroy });
    socket.once("close", () => {
      release();
      if (connection.socket !== socket) return;
      clearTimeout(connection.timer);
      if (this.#open.get(name) === connection) this.#open.delete(name);
    });
  }

  /**
   * A request has come on this connection. False where it is one too many: whoever asks on and on
   * and reads no answer would have this process make them all.
   */
  asked(socket: Socket): boolean {
    const connection = this.#open.get(nameOf(socket));
    if (connection === undefined) return false;
    clearTimeout(connection.timer);
    connection.waitingCount += 1;
    return connection.waitingCount <= HTTP_REQUESTS_MAX;
  }

  /** An answer is on its way. After the last one it has as long as at first to ask again. */
  answered(socket: Socket): void {
    const name = nameOf(socket);
    const connection = this.#open.get(name);
    if (connection === undefined) return;
    connection.waitingCount -= 1;
    if (connection.waitingCount > 0) return;
    if (this.isEnding(socket)) socket.end(() => socket.destroy());
    clearTimeout(connection.timer);
    connection.timer = setTimeout(() => connection.socket.destroy(), this.#requestMsMax);
    connection.isAnswered = true;
    // Now it is the last that would make room.
    this.#open.delete(name);
    this.#open.set(name, connection);
  }

  /** Ends a connection once the answers that it waits for are on their way. */
  end(socket: Socket): void {
    this.#ending.add(socket);
    if (this.#open.get(nameOf(socket))?.waitingCount === 0) socket.end(() => socket.destroy());
  }

  /** Whether {@linkcode end} was called for it: no further request is to be answered. */
  isEnding(socket: Socket): boolean {
    return this.#ending.has(socket);
  }

  /** Ends the one that was answered first, if possible of those that ask nothing now. */
  #makeRoom(): boolean {
    const answered = [...this.#open].filter(([, { isAnswered }]) => isAnswered);
    const ended = answered.find(([, { waitingCount }]) => waitingCount === 0) ?? answered[0];
    if (ended === undefined) return false;
    this.#open.delete(ended[0]);
    ended[1].socket.destroy();
    return true;
  }

  /** Ends them all. */
  close(): void {
    for (const { socket } of this.#open.values()) socket.destroy();
  }
}

function nameOf({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress} ${remotePort}`;
}
