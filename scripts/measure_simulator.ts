/**
 * Measures and profiles the CPU time of cluster simulations with all faults, clients and checks.
 *
 * Usage: bun scripts/measure_simulator.ts [--seeds COUNT] [--seconds VIRTUAL]
 *
 * CPU time covers all threads, including the JIT compiler and garbage collector. A quarter of the
 * seeds run first as a warm-up. A final profiled pass splits the time by component. Time inside the
 * engine is attributed to the calling code.
 */
import { Session } from "node:inspector";
import process from "node:process";
import { detectMicrotaskDrain } from "../src/base/runtime/detect.ts";
import { simulate } from "../src/tools/simulator/simulation.ts";
import { readOptions, readPositive, readWholeNumber } from "./command_line.ts";

/** Assigns a file to a component by its path. The first match wins. */
const parts: readonly (readonly [name: string, path: RegExp])[] = [
  [
    "simulator: scheduler",
    /simulator\/(world\/(simulated_(scheduler|clock|process)|event_queue|latency)|trace_hash|prng)/,
  ],
  ["simulator: network", /simulator\/world\/(simulated_(network|link|stream)|frame_splitter)/],
  ["simulator: disk", /simulator\/world\/(simulated_(disk|inode|namespace)|power_loss)/],
  ["simulator: clients", /simulator\/clients\//],
  ["simulator: checkers", /simulator\/(checkers|cluster)\//],
  ["simulator: the rest", /simulator\//],
  ["client", /src\/client\//],
  ["consensus", /src\/core\/consensus\//],
  ["driver", /src\/core\/driver\//],
  ["node", /src\/server\/(node|gateways|library)\//],
  ["state machine", /src\/core\/state_machine\//],
  ["storage", /src\/core\/storage\//],
  ["transport", /src\/core\/transport\//],
  ["wire", /src\/core\/wire\/|node_modules\/(capnp-ts|debug|tslib)/],
  ["runtime", /src\/base\/runtime\//],
  ["base", /src\/(base|core\/(observability|config))|node_modules\//],
];

const values = readOptions(import.meta.url, {
  seeds: { type: "string", default: "40" },
  seconds: { type: "string", default: "60" },
});
const seeds = readWholeNumber(values, "seeds");
const durationMs = readPositive(values, "seconds") * 1000;
const drain = await detectMicrotaskDrain();

await run(1, Math.ceil(seeds / 4));
const before = process.cpuUsage();
const sum = await run(1, seeds);
const { user, system } = process.cpuUsage(before);
const cpuMs = (user + system) / 1000;
console.log(
  `${seeds} seeds: ${(sum.virtualMs / cpuMs).toFixed(0)} virtual hours an hour of CPU time, ` +
    `${Math.round((sum.events / cpuMs) * 1000)} events/s, ` +
    `${(sum.operations / (sum.virtualMs / 1000)).toFixed(1)} operations and ` +
    `${Math.round(sum.events / (sum.virtualMs / 1000))} events a virtual second`,
);
for (const [name, share] of await sample()) {
  console.log(`${(100 * share).toFixed(1).padStart(6)} %  ${name}`);
}

async function run(first: number, count: number) {
  const sum = { virtualMs: 0, events: 0, operations: 0 };
  for (let seed = first; seed < first + count; seed += 1) {
    const report = await simulate({ seed, durationMs }, { drain });
    sum.virtualMs += report.virtualMs;
    sum.events += report.eventCount;
    sum.operations += report.operationCount;
  }
  return sum;
}

interface ProfileNode {
  readonly id: number;
  readonly callFrame: { readonly functionName: string; readonly url: string };
  readonly children?: readonly number[];
}

/** Profiles a quarter of the seeds. Returns each component's share, largest first. */
async function sample(): Promise<[string, number][]> {
  const session = new Session();
  session.connect();
  const post = (method: string) =>
    new Promise<unknown>((resolve, reject) => {
      session.post(method, (error, result) => error === null ? resolve(result) : reject(error));
    });
  await post("Profiler.enable");
  await post("Profiler.start");
  await run(1, Math.ceil(seeds / 4));
  const { profile } = await post("Profiler.stop") as {
    profile: { nodes: ProfileNode[]; samples: number[]; timeDeltas: number[] };
  };
  session.disconnect();
  const partOf = partsOf(profile.nodes);
  const totals = new Map<string, number>();
  let totalUs = 0;
  for (const [i, id] of profile.samples.entries()) {
    const name = partOf.get(id)!;
    totals.set(name, (totals.get(name) ?? 0) + profile.timeDeltas[i]!);
    totalUs += profile.timeDeltas[i]!;
  }
  return [...totals].map(([name, us]): [string, number] => [name, us / totalUs])
    .sort((one, other) => other[1] - one[1]);
}

/** Maps each function to the component of its file, or to its caller's if none matches. */
function partsOf(nodes: readonly ProfileNode[]): Map<number, string> {
  const parents = new Map(nodes.flatMap(({ id, children }) => children?.map((c) => [c, id]) ?? []));
  const byId = new Map(nodes.map((node) => [node.id, node]));
  return new Map(nodes.map((node) => {
    for (let at: ProfileNode | undefined = node; at !== undefined;) {
      const { url, functionName } = at.callFrame;
      if (functionName === "(garbage collector)") return [node.id, "garbage collector"];
      const part = parts.find(([, path]) => path.test(url));
      if (part !== undefined) return [node.id, part[0]];
      const parent = parents.get(at.id);
      at = parent === undefined ? undefined : byId.get(parent);
    }
    return [node.id, "the engine"];
  }));
}
