/**
 * Fuzzes all decoders with nearly valid inputs; see tests/fuzz/fuzzer.ts.
 *
 *     npm run fuzz -- [--for 1m] [--target NAME,…] [--seed N] [--input NUMBER] [--list]
 *
 * Targets run round-robin. The seed (default: 1) determines all inputs. A failing input is
 * minimized and printed as a line to add to tests/fuzz/found_inputs.ts. The other targets continue,
 * and the script exits with code 1. `--input` replays one input.
 *
 * @module
 */
import { Buffer } from "node:buffer";
import process from "node:process";
import { formatDuration } from "../../src/base/text/units.ts";
import { type Fault, Fuzzer } from "../../tests/fuzz/fuzzer.ts";
import { targets } from "../../tests/fuzz/targets.ts";
import {
  readDuration,
  readOptionalNumber,
  readOptions,
  readWholeNumber,
  refuse,
} from "../command_line.ts";

/** The time slice of each target. */
const TURN_MS = 500;

/** The number of inputs between two checks of the clock. */
const BATCH_SIZE = 20;

const values = readOptions(import.meta.url, {
  for: { type: "string", default: "1m" },
  target: { type: "string" },
  seed: { type: "string", default: "1" },
  input: { type: "string" },
  list: { type: "boolean", default: false },
});

interface TargetRun {
  readonly fuzzer: Fuzzer;
  count: number;
  /** The CPU time of the slowest batch. `slowest` is the number of its first input. */
  slowestMs: number;
  slowest: number;
  fault: Fault | null;
}

function fuzzedTargets(): readonly (typeof targets)[number][] {
  const names = values.target?.split(",");
  const unknown = names?.find((name) => targets.every((target) => target.name !== name));
  if (unknown !== undefined) refuse(`--target: unknown target "${unknown}", see --list`);
  return targets.filter(({ name }) => names?.includes(name) ?? true);
}

/** Prints a failure, with the command to replay it and the line for its regression test. */
function printFault({ target, seed, number, input, error }: Fault): void {
  console.log(
    `\n${target}: input ${number} of seed ${seed}, ${input.length} bytes after shrinking`,
  );
  console.log(error.stack ?? String(error));
  console.log(`replay: npm run fuzz -- --target ${target} --seed ${seed} --input ${number}`);
  console.log(`regression case: ["${target}", "${Buffer.from(input).toString("base64")}"],`);
}

async function takeTurn(run: TargetRun, seed: number, untilMs: number): Promise<void> {
  for (let nowMs = performance.now(); nowMs < untilMs && run.fault === null;) {
    const before = process.cpuUsage();
    run.fault = await run.fuzzer.run({ seed, first: run.count, count: BATCH_SIZE });
    const tookMs = process.cpuUsage(before).user / 1000;
    if (run.fault === null && tookMs > run.slowestMs) {
      Object.assign(run, { slowestMs: tookMs, slowest: run.count });
    }
    run.count += BATCH_SIZE;
    nowMs = performance.now();
  }
  if (run.fault !== null) printFault(run.fault);
}

if (values.list) {
  for (const { name } of targets) console.log(name);
  process.exit();
}
const seed = readWholeNumber(values, "seed", 0);
const only = readOptionalNumber(values, "input", 0);
const totalMs = readDuration(values, "for");
const all: TargetRun[] = [];
for (const target of fuzzedTargets()) {
  const fuzzer = await Fuzzer.create(target);
  all.push({ fuzzer, count: 0, slowestMs: 0, slowest: 0, fault: null });
}
if (only === undefined) {
  console.log(`Seed ${seed}, ${all.length} targets, ${formatDuration(totalMs)}`);
  const endMs = performance.now() + totalMs;
  while (performance.now() < endMs && all.some(({ fault }) => fault === null)) {
    for (const run of all) {
      if (run.fault !== null) continue;
      await takeTurn(run, seed, Math.min(endMs, performance.now() + TURN_MS));
    }
  }
  for (const { fuzzer, count, slowestMs, slowest, fault } of all) {
    const found = fault === null ? "" : ", FAILED";
    const slow = `batch of ${BATCH_SIZE} started at input ${slowest} and took ${
      Math.round(slowestMs)
    } ms`;
    console.log(`${fuzzer.target.name}: ${count} inputs, the slowest ${slow}${found}`);
  }
} else {
  for (const run of all) {
    run.fault = await run.fuzzer.run({ seed, first: only, count: 1 });
    if (run.fault === null) console.log(`${run.fuzzer.target.name}: no failure`);
    else printFault(run.fault);
  }
}
process.exitCode = all.every(({ fault }) => fault === null) ? 0 : 1;
