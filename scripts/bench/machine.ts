import { arch, cpus, loadavg, platform, release, totalmem } from "node:os";

const GIB = 1024 ** 3;

/** The hardware, system load and time to record with benchmark results. */
export function describeMachine(): Readonly<Record<string, unknown>> {
  return {
    at: new Date().toISOString(),
    processors: cpus().length,
    model: cpus()[0]?.model ?? "unknown",
    memoryGiB: Math.round(totalmem() / GIB),
    system: `${platform()} ${release()} ${arch()}`,
    load: loadavg().map((value) => Math.round(10 * value) / 10),
  };
}
