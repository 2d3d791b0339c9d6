/**
 * The resource usage of processes, as /proc tells it; so the benchmark measures on Linux only.
 *
 * @module
 */
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";

/** Where the time in user and in kernel mode stand among the fields after the process's name. */
const USER_FIELD = 11;
const KERNEL_FIELD = 12;
/** What /proc counts in, on every Linux of today. */
const TICKS_A_SECOND = 100;
const KIB_A_MIB = 1024;
/** What IPv4 and TCP with timestamps add to a packet. */
const PACKET_HEADER_BYTES = 52;

function read(path: string): string | null {
  try {
    return readFileSync(path, "utf8");
  } catch {
    // It has ended.
    return null;
  }
}

/** Seconds of processor time that a process has used in all its threads; null where it is gone. */
export function processorSeconds(pid: number): number | null {
  const stat = read(`/proc/${pid}/stat`);
  if (stat === null) return null;
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return (Number(fields[USER_FIELD]) + Number(fields[KERNEL_FIELD])) / TICKS_A_SECOND;
}

/**
 * Milliseconds that the first thread of a process could have run and had no processor, for others
 * had all; 0 where it is gone.
 */
export function processorWaitMs(pid: number): number {
  const [, waitedNanoseconds] = (read(`/proc/${pid}/schedstat`) ?? "0 0 0").split(" ");
  return Number(waitedNanoseconds) / 1_000_000;
}

/** Mebibytes of memory that a process holds, and the most that it has held. */
export function memoryMebibytes(pid: number): { readonly now: number; readonly most: number } {
  const status = read(`/proc/${pid}/status`) ?? "";
  const field = (name: string): number =>
    Math.round(Number(new RegExp(`^${name}:\\s+(\\d+) kB$`, "m").exec(status)?.[1]) / KIB_A_MIB);
  return { now: field("VmRSS"), most: field("VmHWM") };
}

/** Mebibytes of memory that are a process's own (RssAnon): no pages of its program. */
export function ownMebibytes(pid: number): number {
  return Number(/^RssAnon:\s+(\d+)/m.exec(read(`/proc/${pid}/status`) ?? "")?.[1]) / KIB_A_MIB;
}

/** Bytes that a process has given to disks, in whole pages. */
export function writtenBytes(pid: number): number {
  return Number(/^write_bytes: (\d+)/m.exec(read(`/proc/${pid}/io`) ?? "")?.[1]);
}

/** Bytes of IP that the open connections of a process have carried, both ways; needs `ss`. */
export function trafficBytes(pid: number): number {
  const sockets = execFileSync("ss", ["-tinpOH", "src", "127.0.0.1"], { encoding: "utf8" })
    .split("\n").filter((line) => line.includes(`pid=${pid},`)).join(" ");
  const sum = (pattern: RegExp): number =>
    [...sockets.matchAll(pattern)].reduce((total, [, count]) => total + Number(count), 0);
  return sum(/ bytes_(?:sent|received):(\d+)/g) +
    PACKET_HEADER_BYTES * sum(/ segs_(?:in|out):(\d+)/g);
}

/** Seconds that all processors of the machine were busy, whoever used them. */
export function machineBusySeconds(): number {
  const line = (read("/proc/stat") ?? "").split("\n", 1)[0]!;
  const [user, nice, system, , , interrupts, softInterrupts] = line.split(/\s+/).slice(1);
  const ticks = [user, nice, system, interrupts, softInterrupts].map(Number);
  return ticks.reduce((sum, part) => sum + part, 0) / TICKS_A_SECOND;
}
