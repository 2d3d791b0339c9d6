/**
 * The content of a lock file (one line of JSON), and checks for whether its holder is running.
 *
 * Pids are reused, so on Linux the record also holds the boot id, the pid namespace and the process
 * start time. Together they identify a process uniquely.
 *
 * If flock is unavailable, the holder also listens on a Unix socket next to the lock file, if the
 * file system supports that. The socket proves liveness even to other containers: the kernel
 * accepts connections for a paused process, and refuses them after it has exited.
 *
 * @module
 */
import * as fs from "node:fs";
import * as net from "node:net";
import { dirname, join } from "node:path";
import process from "node:process";
import { orElse } from "../../base/or_else.ts";
import { systemErrorCode } from "../system_error.ts";

export interface LockRecord extends ProcessIdentity {
  /** True if the holder also has an flock on this file. */
  readonly kernelLock: boolean;
  /** The Unix socket or named pipe on which the holder listens instead of using flock. */
  readonly socket: string | null;
  readonly released: boolean;
}

export function formatLockRecord(record: LockRecord): string {
  const { pid, startTime, bootId, pidNamespace, kernelLock, socket, released } = record;
  const fields = { pid, startTime, bootId, pidNamespace, kernelLock, socket, released };
  return JSON.stringify(fields) + "\n";
}

export function parseLockRecord(text: string): LockRecord | null {
  const value: unknown = orElse(() => JSON.parse(text), null);
  if (typeof value !== "object" || value === null) return null;
  const { pid, startTime, bootId, pidNamespace, kernelLock, socket = null, released } = value as {
    readonly [Key in keyof LockRecord]?: unknown;
  };
  if (typeof pid !== "number" || !Number.isInteger(pid) || pid <= 0) return null;
  if (typeof startTime !== "string") return null;
  if (!isStringOrNull(bootId) || !isStringOrNull(pidNamespace)) return null;
  // Version 0.1.0 wrote no `socket` field, so it defaults to null above.
  if (!isStringOrNull(socket) || socket?.includes("/") === true) return null;
  if (typeof kernelLock !== "boolean" || typeof released !== "boolean") return null;
  return { pid, startTime, bootId, pidNamespace, kernelLock, socket, released };
}

function isStringOrNull(value: unknown): value is string | null {
  return value === null || typeof value === "string";
}

export interface ProcessIdentity {
  readonly pid: number;
  /** Field 22 of /proc/PID/stat, or a timestamp if there is no /proc. */
  readonly startTime: string;
  readonly bootId: string | null;
  readonly pidNamespace: string | null;
}

/** Returns the pid, start time, boot id and pid namespace that identify this process. */
export function ownIdentity(): ProcessIdentity {
  const pid = process.pid;
  const stat = readProcStat(pid);
  return {
    pid,
    startTime: stat?.startTime ?? String(performance.timeOrigin),
    bootId: orElse(() => fs.readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim(), null),
    pidNamespace: orElse(() => fs.readlinkSync("/proc/self/ns/pid"), null),
  };
}

/**
 * True if the process `other` is still running. A process in another pid namespace cannot be
 * inspected. It counts as exited, because a replaced container is far more common than a concurrent
 * one. Callers check flock first.
 */
export function isAlive(other: ProcessIdentity, own: ProcessIdentity): boolean {
  if (areKnownToDiffer(other.bootId, own.bootId)) return false;
  if (areKnownToDiffer(other.pidNamespace, own.pidNamespace)) return false;
  if (other.pid === own.pid) return other.startTime === own.startTime;
  if (readProcStat(own.pid) === null) return pidExists(other.pid);
  const stat = readProcStat(other.pid);
  if (stat === null) return false;
  // A zombie has exited.
  if (stat.state === "Z" || stat.state === "X") return false;
  return stat.startTime === other.startTime;
}

export function areKnownToDiffer(left: string | null, right: string | null): boolean {
  return left !== null && right !== null && left !== right;
}

function readProcStat(pid: number): { state: string; startTime: string } | null {
  const text = orElse(() => fs.readFileSync(`/proc/${pid}/stat`, "utf8"), null);
  if (text === null) return null;
  // Field 2 is the command name in parentheses. It can itself contain spaces and parentheses.
  const fields = text.slice(text.lastIndexOf(")") + 2).split(" ");
  const [state, startTime] = [fields[0], fields[19]];
  return state === undefined || startTime === undefined ? null : { state, startTime };
}

/** The fallback for systems without /proc. */
function pidExists(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    // Any other error, such as EPERM, means that the process exists.
    return systemErrorCode(error) !== "ESRCH";
  }
}

/** The maximum Unix socket path length that works on every platform. */
const PATH_BYTES_MAX = 100;

/** The connection errors that prove that no process is listening on the socket. */
const GONE: readonly string[] = ["ECONNREFUSED", "ENOENT", "ENOTSOCK"];

/**
 * Listens on the socket or pipe at `path`. Returns a server that closes every connection, or null
 * if it cannot listen.
 */
export function listenAt(path: string): net.Server | null {
  const server = net.createServer((socket) => socket.destroy());
  server.on("error", () => {});
  try {
    // `listen` binds the socket synchronously. Only its event is deferred. Without `exclusive`, a
    // worker of node:cluster would ask its primary process to listen.
    server.listen({ path, exclusive: true });
  } catch {
    // The check of `server.listening` below handles the failure.
  }
  if (!server.listening) return null;
  server.unref();
  return server;
}

/**
 * Listens on a Unix socket, to show other processes that this one holds a lock. Returns a function
 * that closes and removes the socket, or null if it cannot be created.
 */
export function holdSocket(path: string): (() => void) | null {
  const short = shortenSocketPath(path);
  if (short === null) return null;
  const server = listenAt(short.path);
  if (server === null) {
    short.release();
    return null;
  }
  return () => {
    server.close();
    fs.rmSync(path, { force: true });
    short.release();
  };
}

/**
 * True if a process listens on the Unix socket. Also resolves to true if the result cannot be
 * determined.
 */
export function isSocketHeld(path: string): Promise<boolean> {
  const short = shortenSocketPath(path);
  if (short === null) return Promise.resolve(true);
  return new Promise<boolean>((resolve) => {
    const socket = net.connect({ path: short.path });
    socket.on("connect", () => resolve(true));
    socket.on("error", (error) => resolve(!GONE.includes(systemErrorCode(error))));
    socket.on("close", () => resolve(true));
    socket.on("connect", () => socket.destroy());
  }).finally(() => short.release());
}

/**
 * Returns an equivalent path that is short enough for a Unix socket, or null if there is none. Call
 * `release` after using the path.
 */
function shortenSocketPath(
  path: string,
): { readonly path: string; readonly release: () => void } | null {
  if (new TextEncoder().encode(path).length <= PATH_BYTES_MAX) return { path, release: () => {} };
  if (!fs.existsSync("/proc/self/fd")) return null;
  const directory = fs.openSync(dirname(path), fs.constants.O_RDONLY);
  const name = path.slice(dirname(path).length + 1);
  return {
    path: join(`/proc/self/fd/${directory}`, name),
    release: () => fs.closeSync(directory),
  };
}
