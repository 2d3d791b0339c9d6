/**
 * Compares the CPU time of typed queries that filter and sort many records: in another checkout,
 * in this checkout, and in plain JavaScript. Each of the three runs in its own process, without a
 * cluster, and they take turns.
 */
import { spawn } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import process from "node:process";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { build } from "esbuild";
import { REQUIRED_ALIASES } from "../build/bundler_aliases.ts";

const USAGE = `Usage: npx bun scripts/bench/measure_typed_scans.ts --old CHECKOUT [OPTIONS]
  --runtime COMMAND  runs the queries, such as "node" or "deno run -A" (default: this Bun)
  --container KIND   holds the records: map, array or object (default: map)
  --records COUNT    (default: 500000)
  --rounds COUNT     rounds per query; the medians are compared (default: 5)`;

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

/** For each container: how to build it from `records`, and how to get an array from `rows`. */
const CONTAINERS: Record<string, readonly [create: string, list: string]> = {
  map: ["new Map(records.map((row) => [row.id, row]))", "[...rows.values()]"],
  array: ["records", "rows"],
  object: ["Object.fromEntries(records.map((row) => [row.id, row]))", "Object.values(rows)"],
};

/** The program reads the name of a query per line, and prints its CPU time and its result. */
function program(checkout: string | null, container: string, count: number): string {
  const [create, list] = CONTAINERS[container]!;
  const typed = (checkout: string): string => `
    import { defineStateMachine } from ${JSON.stringify(join(checkout, "mod.ts"))};
    import { FORMAT_MAX } from ${JSON.stringify(join(checkout, "src/base/types.ts"))};
    const definition = defineStateMachine(createState()).query("filter", filter).query("sort", sort);
    const machine = definition.create();
    machine.useFormat(FORMAT_MAX);
    machine.stateHash();
    const run = (name) =>
      new TextDecoder().decode(machine.query(definition.encode[name](), { logTimeMs: 0 }));`;
  const plain = `
    const state = createState();
    const run = (name) => JSON.stringify({ result: { filter, sort }[name](state) });`;
  return `
    import process from "node:process";
    import { createInterface } from "node:readline";
    function createState() {
      const records = Array.from({ length: ${count} }, (_, at) =>
        ({ id: "r" + at, status: "open", cents: at * 31 % 9973 }));
      return { rows: ${create} };
    }
    const filter = ({ rows }) =>
      ${list}.filter(({ status, cents }) => status === "open" && cents > 5000).length;
    const sort = ({ rows }) =>
      ${container === "array" ? "[...rows]" : list}.sort((a, b) => b.cents - a.cents).slice(0, 10);
    ${checkout === null ? plain : typed(checkout)}
    for await (const name of createInterface({ input: process.stdin })) {
      const start = process.cpuUsage();
      const result = run(name);
      const { user, system } = process.cpuUsage(start);
      console.log(JSON.stringify({ cpuMs: (user + system) / 1000, result }));
    }`;
}

interface Contestant {
  measure(query: string): Promise<{ cpuMs: number; result: string }>;
  stop(): void;
}

async function start(runtime: string, contents: string, outfile: string): Promise<Contestant> {
  await build({
    stdin: { contents, resolveDir: ROOT },
    outfile,
    bundle: true,
    alias: REQUIRED_ALIASES,
    platform: "node",
    format: "esm",
    target: "node26",
    external: ["bun", "bun:*"],
  });
  const [command, ...args] = runtime.split(" ");
  const child = spawn(command!, [...args, outfile], { stdio: ["pipe", "pipe", "inherit"] });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  return {
    async measure(query) {
      child.stdin.write(`${query}\n`);
      const { value, done } = await lines.next();
      if (done) throw new Error(`${outfile} exited during the query "${query}"`);
      return JSON.parse(value);
    },
    stop: () => void child.kill("SIGKILL"),
  };
}

function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)]!;
}

const { values } = parseArgs({
  options: {
    old: { type: "string" },
    runtime: { type: "string", default: process.execPath },
    container: { type: "string", default: "map" },
    records: { type: "string", default: "500000" },
    rounds: { type: "string", default: "5" },
    help: { type: "boolean" },
  },
});
const [count, rounds] = [Number(values.records), Number(values.rounds)];
const isValid = count >= 1 && rounds >= 1 && Object.hasOwn(CONTAINERS, values.container!);
if (values.help || values.old === undefined || !isValid) {
  console.log(USAGE);
  process.exit(values.help ? 0 : 2);
}
const directory = mkdtempSync(join(tmpdir(), "raft-typed-scans-"));
const contestants = new Map<string, Contestant>();
try {
  const checkouts = { plain: null, old: resolve(values.old), new: ROOT };
  for (const [name, checkout] of Object.entries(checkouts)) {
    const contents = program(checkout, values.container!, count);
    contestants.set(name, await start(values.runtime!, contents, join(directory, `${name}.mjs`)));
  }
  for (const query of ["filter", "sort"]) {
    const costs: Record<string, number[]> = { plain: [], old: [], new: [] };
    const results = new Set<string>();
    for (let round = 1; round <= rounds; round += 1) {
      for (const [name, contestant] of contestants) {
        const { cpuMs, result } = await contestant.measure(query);
        costs[name]!.push(cpuMs);
        results.add(result);
      }
    }
    if (results.size > 1) throw new Error(`The results differ: ${[...results].join(" and ")}`);
    for (const [name, all] of Object.entries(costs)) {
      const factor = (median(all) / median(costs.plain!)).toFixed(1);
      console.log(
        `${query}, ${name}: ${median(all).toFixed(0)} ms of CPU, ${factor} × plain ` +
          `(rounds: ${all.map(Math.round).join(", ")})`,
      );
    }
    console.log(`${query}, new / old: ${(median(costs.new!) / median(costs.old!)).toFixed(2)}`);
  }
} finally {
  contestants.forEach((contestant) => contestant.stop());
  rmSync(directory, { recursive: true, force: true });
}
