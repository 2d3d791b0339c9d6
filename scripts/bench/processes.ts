/**
 * Reads the resource usage of processes from /proc. The benchmark therefore needs Linux.
 *
 * @module
 */
import { readFileSync, writeFileSync } from "node:fs";

/** Positions of utime and cutime in /proc/PID/stat, counted after the process name. */
const OWN_FIELD = 11;
const EXITED_CHILDREN_FIELD = 13;
/** USER_HZ, which is 100 on all current Linux systems. */
const TICKS_PER_SECOND = 100;
const KIB_PER_MIB = 1024;

function read(path: string): string | null {
  try {
    return readFileSync(path, "utf8");
  } catch {
    // The process has exited.
    return null;
  }
}

/** The ids of the child processes that the main thread of a process has started. */
export function childrenOf(pid: number): number[] {
  return read(`/proc/${pid}/task/${pid}/children`)?.match(/\d+/g)?.map(Number) ?? [];
}

/** CPU seconds used by all threads of a process; null if it has exited. */
export function processorSeconds(pid: number): number | null {
  return statSeconds(pid, OWN_FIELD);
}

/** Adds the user time in `field` and the kernel time in the field after it. */
function statSeconds(pid: number, field: number): number | null {
  const stat = read(`/proc/${pid}/stat`);
  if (stat === null) return null;
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return (Number(fields[field]) + Number(fields[field + 1])) / TICKS_PER_SECOND;
}

/** CPU seconds used by those child processes of a process that have exited. */
export function exitedChildrenSeconds(pid: number): number {
  return statSeconds(pid, EXITED_CHILDREN_FIELD) ?? 0;
}

/** CPU seconds used by the child processes of a process, including those that have exited. */
export function childProcessorSeconds(pid: number): number {
  for (;;) {
    const children = childrenOf(pid);
    const exited = exitedChildrenSeconds(pid);
    const total = children.reduce((sum, child) => sum + (processorSeconds(child) ?? 0), exited);
    // A child that has exited in between may have been counted twice, or not at all.
    if (childrenOf(pid).join() === children.join()) return total;
  }
}

/** The time that the main thread was runnable but waited for a CPU; 0 if it has exited. */
export function processorWaitMs(pid: number): number {
  const [, waitedNanoseconds] = (read(`/proc/${pid}/schedstat`) ?? "0 0 0").split(" ");
  return Number(waitedNanoseconds) / 1_000_000;
}

/** The current and peak resident memory of a process. */
export function memoryMebibytes(pid: number): { readonly now: number; readonly most: number } {
  const status = read(`/proc/${pid}/status`) ?? "";
  const field = (name: string): number =>
    Math.round(Number(new RegExp(`^${name}:\\s+(\\d+) kB$`, "m").exec(status)?.[1]) / KIB_PER_MIB);
  return { now: field("VmRSS"), most: field("VmHWM") };
}

/** Lowers the recorded peak of a process's resident memory to its current value. */
export function resetPeakMemory(pid: number): void {
  try {
    writeFileSync(`/proc/${pid}/clear_refs`, "5");
  } catch {
    // The process has exited.
  }
}

/** The data that a process and its exited children have written to disks; 0 if it has exited. */
export function writtenMebibytes(pid: number): number {
  return Number(/^write_bytes: (\d+)/m.exec(read(`/proc/${pid}/io`) ?? "")?.[1] ?? 0) / 2 ** 20;
}

/** The total busy time of all CPUs of the machine. */
export function machineBusySeconds(): number {
  const line = (read("/proc/stat") ?? "").split("\n", 1)[0]!;
  const [user, nice, system, , , interrupts, softInterrupts] = line.split(/\s+/).slice(1);
  const ticks = [user, nice, system, interrupts, softInterrupts].map(Number);
  return ticks.reduce((sum, part) => sum + part, 0) / TICKS_PER_SECOND;
}
