/**
 * The record of a lock file's holder, and the check that this process still lives.
 *
 * The file is one line of JSON, readable by people. It names its process beyond a pid, which the
 * system gives to another one later: on Linux /proc tells the boot id of the machine, the pid
 * namespace (in short: which container), and when a process started, in clock ticks since boot;
 * together they name one process for ever. Elsewhere the pid is all there is, and the time at which
 * this process itself started.
 *
 * For machines without the kernel's lock on files, a process also shows that it lives by a Unix
 * socket that it holds open beside the file: to others in their own containers too, which share the
 * directory and neither process ids nor networks. The kernel takes connections for a process that
 * is paused, and refuses them when it is gone, however it ended. A file system may have no sockets;
 * then there is nothing to hold.
 *
 * @module
 */
import * as fs from "node:fs";
import * as net from "node:net";
import { dirname, join } from "node:path";
import process from "node:process";
import { orElse } from "../../or_else.ts";
import { systemErrorCode } from "./system_error.ts";

/** Who took a lock. */
export interface LockRecord extends ProcessIdentity {
  /** Whether the holder also holds the kernel's lock on this file, so that the kernel knows. */
  readonly kernelLock: boolean;
  /** The name of the socket that it holds beside the file in place of that lock, or null. */
  readonly socket: string | null;
  /** Whether it was given back. */
  readonly released: boolean;
}

/** The record as text. */
export function formatLockRecord(record: LockRecord): string {
  const { pid, startTime, bootId, pidNamespace, kernelLock, socket, released } = record;
  const fields = { pid, startTime, bootId, pidNamespace, kernelLock, socket, released };
  return JSON.stringify(fields) + "\n";
}

/** The record in `text`, or null where there is none. */
export function parseLockRecord(text: string): LockRecord | null {
  const value: unknown = orElse(() => JSON.parse(text), null);
  if (typeof value !== "object" || value === null) return null;
  const { pid, startTime, bootId, pidNamespace, kernelLock, socket = null, released } = value as {
    readonly [Key in keyof LockRecord]?: unknown;
  };
  if (typeof pid !== "number" || !Number.isInteger(pid) || pid <= 0) return null;
  if (typeof startTime !== "string") return null;
  if (!isStringOrNull(bootId) || !isStringOrNull(pidNamespace)) return null;
  // Records of 0.1.0 have none.
  if (!isStringOrNull(socket) || socket?.includes("/") === true) return null;
  if (typeof kernelLock !== "boolean" || typeof released !== "boolean") return null;
  return { pid, startTime, bootId, pidNamespace, kernelLock, socket, released };
}

function isStringOrNull(value: unknown): value is string | null {
  return value === null || typeof value === "string";
}

/** One process. */
export interface ProcessIdentity {
  readonly pid: number;
  /** When it started: field 22 of /proc/PID/stat, or a time where there is no /proc. */
  readonly startTime: string;
  /** The machine's boot, or null where it is not known. */
  readonly bootId: string | null;
  /** The namespace in which the pid means something, or null where it is not known. */
  readonly pidNamespace: string | null;
}

/** The identity of this process. */
export function ownIdentity(): ProcessIdentity {
  const pid = process.pid;
  const stat = readStat(pid);
  return {
    pid,
    startTime: stat?.startTime ?? String(performance.timeOrigin),
    bootId: orElse(() => fs.readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim(), null),
    pidNamespace: orElse(() => fs.readlinkSync("/proc/self/ns/pid"), null),
  };
}

/**
 * Whether the process `other` still runs, as seen from the process `own`.
 *
 * A process of an earlier boot does not. A process of another pid namespace cannot be looked at;
 * it counts as gone, as it is far more often a container that was replaced than one that runs
 * beside this one. (The kernel's lock, where there is one, is asked first and knows better.)
 */
export function isAlive(other: ProcessIdentity, own: ProcessIdentity): boolean {
  if (differ(other.bootId, own.bootId)) return false;
  if (differ(other.pidNamespace, own.pidNamespace)) return false;
  if (other.pid === own.pid) return other.startTime === own.startTime;
  if (readStat(own.pid) === null) return answersSignals(other.pid);
  const stat = readStat(other.pid);
  if (stat === null) return false;
  // A zombie is dead; its parent has merely not asked yet.
  if (stat.state === "Z" || stat.state === "X") return false;
  return stat.startTime === other.startTime;
}

/** Whether both values are known and not the same. */
function differ(left: string | null, right: string | null): boolean {
  return left !== null && right !== null && left !== right;
}

/** State and start time of a process, or null where /proc does not know it. */
function readStat(pid: number): { state: string; startTime: string } | null {
  const text = orElse(() => fs.readFileSync(`/proc/${pid}/stat`, "utf8"), null);
  if (text === null) return null;
  // Field 2 is the program's name in parentheses and may hold spaces and parentheses itself.
  const fields = text.slice(text.lastIndexOf(")") + 2).split(" ");
  const [state, startTime] = [fields[0], fields[19]];
  return state === undefined || startTime === undefined ? null : { state, startTime };
}

/** Whether there is a process `pid`, where there is no /proc to ask who it is. */
function answersSignals(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    // Any other refusal, such as EPERM, comes from a process that exists.
    return systemErrorCode(error) !== "ESRCH";
  }
}

/** A socket's path may have so many bytes on every system. */
const PATH_BYTES_MAX = 100;

/** What the system says where nobody holds the socket any more. */
const GONE: readonly string[] = ["ECONNREFUSED", "ENOENT", "ENOTSOCK"];

/** Holds a new socket at `path`; returns what lets it go, or null where there can be none. */
export function holdSocket(path: string): (() => void) | null {
  const place = reach(path);
  if (place === null) return null;
  const server = net.createServer((socket) => socket.destroy());
  server.on("error", () => {});
  try {
    // The system is asked before this returns; only the event comes later.
    server.listen({ path: place.path });
  } catch {
    // It says so below.
  }
  if (!server.listening) {
    place.leave();
    return null;
  }
  server.unref();
  return () => {
    server.close();
    fs.rmSync(path, { force: true });
    place.leave();
  };
}

/** Whether a process holds the socket at `path`; true as well where that cannot be told. */
export function isSocketHeld(path: string): Promise<boolean> {
  const place = reach(path);
  if (place === null) return Promise.resolve(true);
  return new Promise<boolean>((resolve) => {
    const socket = net.connect({ path: place.path });
    socket.on("connect", () => resolve(true));
    socket.on("error", (error) => resolve(!GONE.includes(systemErrorCode(error))));
    socket.on("close", () => resolve(true));
    socket.on("connect", () => socket.destroy());
  }).finally(() => place.leave());
}

/** A path to the same place that is short enough, or null where there is none. */
function reach(path: string): { readonly path: string; readonly leave: () => void } | null {
  if (new TextEncoder().encode(path).length <= PATH_BYTES_MAX) return { path, leave: () => {} };
  if (!fs.existsSync("/proc/self/fd")) return null;
  const directory = fs.openSync(dirname(path), fs.constants.O_RDONLY);
  const name = path.slice(dirname(path).length + 1);
  return {
    path: join(`/proc/self/fd/${directory}`, name),
    leave: () => fs.closeSync(directory),
  };
}
