/**
 * Measures the CPU time of a typed state machine's commands, and of each slice of its snapshots and
 * restores. With --cluster, it measures the pauses of three real nodes during snapshots instead.
 *
 * To measure Node, run it with `node`.
 */
import process from "node:process";
import { defineStateMachine } from "../../mod.ts";
import { FORMAT_MAX } from "../../src/base/types.ts";
import { encodeState } from "../../src/stores/typed/state/state_snapshot.ts";
import { StateStore } from "../../src/stores/typed/state/state_store.ts";
import type { TypedMachine } from "../../src/stores/typed/typed_machine.ts";
import { type Item, itemOf, measureCluster } from "./typed_machine_cluster.ts";

const USAGE = `Usage: npx bun scripts/bench/measure_typed_machine.ts [--cluster] [RECORDS...]
--cluster runs three nodes on the ports PORT + 1 to PORT + 3 (default PORT: 24300).`;

const CONTEXT = { index: 1, term: 1, logTimeMs: 0 };
const STAMP = { wallMs: 0, isAgreed: true, seed: "0".repeat(64), logTimeMs: 0, version: 1 };
const REPEAT_MS = 200;

const SHAPES: Record<string, (items: Item[]) => unknown> = {
  "array": (items) => items,
  "Map": (items) => new Map(items.entries()),
  "Set of names": (items) => new Set(items.map(({ name }) => name)),
  "object by name": (items) => Object.fromEntries(items.map((item) => [item.name, item])),
  "object by id": (items) => Object.fromEntries(items.map((item) => [item.id * 7, item])),
  "two indexes": (
    items,
  ) => [new Map(items.entries()), new Map(items.map((item) => [item.name, item]))],
};

/** Returns the mean of repeated calls. CPU time depends less on other processes than wall time. */
async function cpuMs(run: () => unknown): Promise<string> {
  const start = process.cpuUsage();
  for (let count = 1;; count += 1) {
    await run();
    const { user, system } = process.cpuUsage(start);
    const elapsedMs = (user + system) / 1_000;
    if (elapsedMs >= REPEAT_MS) return `${Number((elapsedMs / count).toPrecision(2))} ms`;
  }
}

async function measureCommands(records: number): Promise<Record<string, string>> {
  const definition = defineStateMachine({
    items: Array.from({ length: records }, (_, at) => itemOf(at)),
  })
    .command("change one record", ({ items }) => items[0]!.count += 1)
    .command("change one record and throw", ({ items }) => {
      items[0]!.count += 1;
      throw new Error("Rejected");
    })
    .command("shift and push", ({ items }) => items.push(items.shift()!))
    .command("shift and throw", ({ items }) => {
      items.shift();
      throw new Error("Rejected");
    })
    .command("read every record", ({ items }) => items.some(({ count }) => count < 0));
  const machine = definition.create() as unknown as TypedMachine;
  machine.useFormat(FORMAT_MAX);
  const figures: Record<string, string> = {};
  for (const [name, encode] of Object.entries(definition.encode).reverse()) {
    const command = machine.stamping.stamp(encode(), STAMP) as Uint8Array;
    // The first calls include the compilation.
    for (let round = 0; round < 5; round += 1) await cpuMs(() => machine.apply(command, CONTEXT));
    figures[name] = await cpuMs(() => machine.apply(command, CONTEXT));
  }
  return figures;
}

/** Records the CPU time of each step, including its consumer and all garbage collection threads. */
async function* timed(chunks: Iterable<Uint8Array>, stepsMs: number[]): AsyncGenerator<Uint8Array> {
  let start = process.cpuUsage();
  for (const chunk of chunks) {
    yield chunk;
    const { user, system } = process.cpuUsage(start);
    stepsMs.push((user + system) / 1_000);
    start = process.cpuUsage();
  }
}

function summaryOf(stepsMs: number[]): string {
  stepsMs.sort((a, b) => b - a);
  const totalMs = stepsMs.reduce((sum, ms) => sum + ms);
  const figures = [totalMs, stepsMs[Math.floor(stepsMs.length / 100)]!, stepsMs[0]!];
  return figures.map((ms) => ms.toFixed(1)).join(" / ");
}

async function measureSlices(records: number): Promise<void> {
  const rows = [];
  for (const [shape, create] of Object.entries(SHAPES)) {
    const store = new StateStore(
      encodeState([create(Array.from({ length: records }, (_, at) => itemOf(at)))]),
    );
    const chunks: Uint8Array[] = [];
    const takeMs: number[] = [];
    const restoreMs: number[] = [];
    for await (const chunk of timed(store.takeSnapshot(null, { isStreamed: true }), takeMs)) {
      chunks.push(chunk);
    }
    await store.restore(timed(chunks, restoreMs));
    const size = `${(chunks.reduce((sum, { length }) => sum + length, 0) / 1e6).toFixed(2)} MB`;
    rows.push({ shape, size, snapshot: summaryOf(takeMs), restore: summaryOf(restoreMs) });
  }
  console.log("CPU ms with garbage collection: total / 99th percentile slice / longest slice");
  console.table(rows);
}

const isCluster = process.argv.includes("--cluster");
const sizes = process.argv.slice(2).filter((arg) => arg !== "--cluster").map(Number);
if (sizes.length === 0) sizes.push(...isCluster ? [1_000_000] : [1_000, 100_000]);
if (sizes.every((size) => Number.isInteger(size) && size > 0)) {
  for (const size of sizes) {
    console.log(`${size} records:`);
    if (isCluster) await measureCluster(size);
    else {
      console.log(await measureCommands(size));
      await measureSlices(size);
    }
  }
} else {
  console.log(USAGE);
  if (!process.argv.includes("--help")) process.exitCode = 2;
}
