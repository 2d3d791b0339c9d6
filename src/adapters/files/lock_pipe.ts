/**
 * A named pipe that proves on Windows that the holder of a lock is running. Windows reuses pids
 * quickly, but it removes a pipe as soon as its process exits.
 *
 * The lock record has the pipe's name in its field `socket`. Releases before 0.8.0 check only the
 * pid on Windows, so they still recognize such a lock.
 *
 * @module
 */
import * as net from "node:net";
import { SystemRandom } from "../system_clock.ts";
import { listenAt } from "./lock_record.ts";
import { systemErrorCode } from "../system_error.ts";

const NAME_PREFIX = "raft-lock-pipe-";

/** A connection to a paused holder can wait for 30 seconds, because its pipe is busy. */
const PROBE_TIMEOUT_MS = 1_000;

export function newPipeName(): string {
  return `${NAME_PREFIX}${new SystemRandom().uint32()}`;
}

export function isPipeName(name: string | null): boolean {
  return name?.startsWith(NAME_PREFIX) === true;
}

function pipePath(name: string): string {
  return `\\\\.\\pipe\\${name}`;
}

/**
 * Listens on a named pipe, to show other processes that this one holds a lock. Returns a function
 * that closes the pipe, or null if it cannot be created.
 */
export function holdPipe(name: string): (() => void) | null {
  const server = listenAt(pipePath(name));
  return server && (() => server.close());
}

/**
 * True if a process listens on the named pipe. Also resolves to true if the result cannot be
 * determined.
 */
export function isPipeHeld(name: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = net.connect({ path: pipePath(name) });
    const finish = (isHeld: boolean): void => {
      clearTimeout(timer);
      socket.destroy();
      resolve(isHeld);
    };
    const timer = setTimeout(() => finish(true), PROBE_TIMEOUT_MS);
    socket.on("connect", () => finish(true));
    socket.on("error", (error) => finish(systemErrorCode(error) !== "ENOENT"));
  });
}
