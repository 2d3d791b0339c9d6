/**
 * Reads the memory and CPU time of this process.
 *
 * @module
 */
import process from "node:process";
import type { ProcessUsage } from "../process.ts";

export function processUsage(): ProcessUsage {
  const { user, system } = process.cpuUsage();
  return { residentBytes: process.memoryUsage().rss, cpuSeconds: (user + system) / 1e6 };
}
