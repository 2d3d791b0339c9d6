/**
 * Measures the CPU time of a typed state machine's commands and snapshots, for several state sizes.
 *
 * Usage: npx bun scripts/measure_typed_machine.ts [RECORDS...]
 */
import process from "node:process";
import { defineStateMachine } from "../mod.ts";

interface Item {
  id: number;
  name: string;
  count: number;
}

const CONTEXT = { index: 1, term: 1, logTimeMs: 0 };
const REPEAT_MS = 200;

const itemOf = (id: number): Item => ({ id, name: `the item with the number ${id}`, count: 0 });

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

async function measure(records: number): Promise<Record<string, string>> {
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
  const machine = definition.create();
  const figures: Record<string, string> = {};
  for (const [name, encode] of Object.entries(definition.encode).reverse()) {
    const command = encode();
    figures[name] = await cpuMs(() => machine.apply(command, CONTEXT));
  }
  let snapshot: Uint8Array = new Uint8Array();
  figures["take a snapshot"] = await cpuMs(() => snapshot = machine.takeSnapshot().next().value!);
  async function* chunks(): AsyncGenerator<Uint8Array> {
    yield snapshot;
  }
  figures["restore a snapshot"] = await cpuMs(() => machine.restoreSnapshot(chunks()));
  return { ...figures, "snapshot size": `${(snapshot.length / 1e6).toFixed(2)} MB` };
}

const sizes = process.argv.length > 2 ? process.argv.slice(2).map(Number) : [1_000, 100_000];
if (sizes.every((size) => Number.isInteger(size) && size > 0)) {
  for (const size of sizes) console.log(`${size} records:`, await measure(size));
} else {
  console.log("Usage: npx bun scripts/measure_typed_machine.ts [RECORDS...]");
  if (!process.argv.includes("--help")) process.exitCode = 2;
}
