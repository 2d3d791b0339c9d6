/**
 * Reads the memory and CPU time of this process.
 *
 * @module
 */
import process from "node:process";
import type { ProcessUsage } from "../../base/runtime/process.ts";

export function processCpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000;
}

export function processUsage(): ProcessUsage {
  return { residentBytes: process.memoryUsage().rss, cpuSeconds: processCpuMs() / 1_000 };
}
