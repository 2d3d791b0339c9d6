/**
 * Compares the CPU time of a small typed command in two checkouts. Three nodes run in their own
 * processes, and 64 clients each keep one command in flight. The clients' CPU time is not counted.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { build } from "esbuild";
import { REQUIRED_ALIASES } from "../build/bundler_aliases.ts";
import { RaftClient } from "../../mod.ts";

const USAGE = `Usage: npx bun scripts/bench/measure_typed_cpu.ts --old CHECKOUT [OPTIONS]
  --runtime PROGRAM  runs the nodes (default: this Bun)
  --commands COUNT   measured commands per round, after as many for warm-up (default: 100000)
  --rounds COUNT     rounds per checkout; the medians are compared (default: 5)
The nodes use the ports PORT + 1 to PORT + 3 (default PORT: 24300), and keep their data in TMPDIR.
HANDLER_TIMEOUT_MS=0 measures this checkout without its time limit.`;

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const CLIENT_COUNT = 64;
const COMMAND = new TextEncoder().encode('{"add":1}');
const PORT = Number(process.env["PORT"] ?? 24_300);
const PEERS = [1, 2, 3].map((id) => ({ id, address: `127.0.0.1:${PORT + id}` }));

/** A node responds to each message with its CPU time in microseconds. */
function nodeProgram(checkout: string, options: object): string {
  return `
    import { z } from "zod";
    import { defineStateMachine, Raft } from ${JSON.stringify(join(checkout, "mod.ts"))};
    process.on("disconnect", () => process.exit());
    const raft = await Raft.start({
      ...${JSON.stringify({ formation: { kind: "peers", peers: PEERS }, ...options })},
      nodeId: Number(process.argv[2]),
      dataPath: process.argv[3],
      stateMachine: defineStateMachine({ total: 0 })
        .command("add", z.int(), (state, amount) => state.total += amount),
    });
    await raft.caughtUp({ timeoutMs: 60_000 });
    process.on("message", () => process.send(process.cpuUsage().user + process.cpuUsage().system));
    process.send(0);`;
}

async function bundle(contents: string, outfile: string): Promise<string> {
  await build({
    stdin: { contents, resolveDir: ROOT },
    outfile,
    bundle: true,
    alias: REQUIRED_ALIASES,
    platform: "node",
    format: "esm",
    target: "node26",
    external: ["bun", "bun:*"],
    nodePaths: [join(ROOT, "node_modules")],
    banner: {
      js: 'import { createRequire as newRequire } from "node:module";' +
        "const require = newRequire(import.meta.url);",
    },
  });
  return outfile;
}

async function sumOfReplies(nodes: readonly ChildProcess[]): Promise<number> {
  const signal = AbortSignal.timeout(60_000);
  const replies = await Promise.all(nodes.map((node) => once(node, "message", { signal })));
  return replies.reduce((sum, [value]) => sum + value, 0);
}

/** Returns the microseconds of CPU time that the three nodes together use for one command. */
async function measure(
  command: readonly string[],
  dataPath: string,
  count: number,
): Promise<number> {
  const nodes = PEERS.map(({ id }) =>
    spawn(command[0]!, [command[1]!, String(id), join(dataPath, String(id))], {
      stdio: ["ignore", "ignore", "inherit", "ipc"],
      serialization: "json",
    })
  );
  const exits = nodes.map((node) => once(node, "exit"));
  const endpoints = PEERS.map(({ address }) => address);
  const clients = Array.from({ length: CLIENT_COUNT }, () => new RaftClient({ endpoints }));
  const cpuAfterLoad = async (): Promise<number> => {
    let left = count;
    await Promise.all(clients.map(async (client) => {
      while (left-- > 0) await client.propose(COMMAND, { timeoutMs: 60_000 });
    }));
    for (const node of nodes) node.send("usage");
    return await sumOfReplies(nodes);
  };
  try {
    await sumOfReplies(nodes);
    const before = await cpuAfterLoad();
    return (await cpuAfterLoad() - before) / count;
  } finally {
    await Promise.all(clients.map((client) => client.close()));
    for (const node of nodes) node.kill("SIGKILL");
    await Promise.all(exits);
    rmSync(dataPath, { recursive: true, force: true });
  }
}

function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)]!;
}

const { values } = parseArgs({
  options: {
    old: { type: "string" },
    runtime: { type: "string", default: process.execPath },
    commands: { type: "string", default: "100000" },
    rounds: { type: "string", default: "5" },
    help: { type: "boolean" },
  },
});
const [count, rounds] = [Number(values.commands), Number(values.rounds)];
if (values.help || values.old === undefined || !(count >= 1 && rounds >= 1)) {
  console.log(USAGE);
  process.exit(values.help ? 0 : 2);
}
const directory = mkdtempSync(join(tmpdir(), "raft-typed-cpu-"));
try {
  const limit = process.env["HANDLER_TIMEOUT_MS"];
  const options = limit === undefined ? {} : { handlerTimeoutMs: Number(limit) };
  const programs = {
    old: await bundle(nodeProgram(resolve(values.old), {}), join(directory, "old.mjs")),
    new: await bundle(nodeProgram(ROOT, options), join(directory, "new.mjs")),
  };
  const costs = { old: [] as number[], new: [] as number[] };
  for (let round = 1; round <= rounds; round += 1) {
    for (const name of ["old", "new"] as const) {
      const cost = await measure([values.runtime!, programs[name]], join(directory, "data"), count);
      costs[name].push(cost);
      console.log(`round ${round}, ${name}: ${cost.toFixed(1)} µs of CPU per command`);
    }
  }
  console.log(`new / old: ${(median(costs.new) / median(costs.old)).toFixed(3)}`);
} finally {
  rmSync(directory, { recursive: true, force: true });
}
