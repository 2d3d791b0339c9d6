/**
 * Runs the simulation of small disks for each line `STORE SEED` of the standard input, and prints
 * its fault as one line of JSON, or null. With VERBOSE=1, it also prints a trace.
 *
 *     echo sql 17 | VERBOSE=1 npx bun tests/disk_space/run_seeds.ts
 */
import process from "node:process";
import { createInterface } from "node:readline";
import "./scale_sizes.ts";

const { simulateDiskSpace } = await import("./simulate_disk_space.ts");

for await (const line of createInterface({ input: process.stdin })) {
  const [store, seed] = line.split(" ");
  const fault = await simulateDiskSpace(store!, Number(seed)).then(() => null, (error) => error);
  console.log(JSON.stringify(fault && fault.message));
}
