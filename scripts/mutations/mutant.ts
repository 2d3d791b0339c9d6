/**
 * Applies one mutation to a copy of the source, and runs a simulator in that copy.
 *
 * @module
 */
import { spawn } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { mutate, type Mutation, partsOf, type Simulator } from "./mutation.ts";

export interface SeedRange {
  readonly first: number;
  readonly count: number;
}

export interface MutantRun {
  readonly seeds: Readonly<Record<Simulator, SeedRange>>;
  /** Simulated duration of each seed of the cluster simulation. */
  readonly seconds: number;
  /** Inputs per decoder and seed. */
  readonly inputs: number;
  /** Real time limit for one seed. A timeout counts as catching the mutation. */
  readonly timeoutMs: number;
  readonly stopsAtFirst: boolean;
}

/** `fault` is null if the seed found no violation. */
export interface SeedResult {
  readonly seed: number;
  readonly fault: string | null;
}

const COPIED = [
  "mod.ts",
  "client.ts",
  "src",
  "scripts/mutations",
  "tests",
  "package.json",
  "tsconfig.json",
];

/** Runs seeds against a mutated copy of `root`. If `mutation` is null, the copy is unchanged. */
export async function runMutant(
  root: string,
  mutation: Mutation | null,
  run: MutantRun,
): Promise<SeedResult[]> {
  const copy = mkdtempSync(join(tmpdir(), "raft-mutant-"));
  try {
    for (const path of COPIED) cpSync(join(root, path), join(copy, path), { recursive: true });
    symlinkSync(join(root, "node_modules"), join(copy, "node_modules"));
    for (const part of mutation === null ? [] : partsOf(mutation)) {
      const file = join(copy, part.file);
      writeFileSync(file, mutate(part, readFileSync(file, "utf8")));
    }
    return await runSeeds(root, copy, { ...run, args: argsOf(mutation, run) });
  } finally {
    rmSync(copy, { recursive: true, force: true });
  }
}

/** The command-line arguments for run_seeds.ts. */
function argsOf(mutation: Mutation | null, run: MutantRun): string[] {
  const { simulator = "clusters", kinds = [], cores = {}, witness = false } = mutation ?? {};
  const args: Record<Simulator, () => readonly unknown[]> = {
    clusters: () => [run.seconds, witness, ...kinds],
    releases: () => kinds,
    files: () => [],
    replay: () => [],
    hashEntries: () => [],
    revocations: () => [],
    deployments: () => [],
    hastyDeployments: () => [],
    sql: () => [],
    liveSql: () => [],
    sqlImport: () => [],
    sqlLeases: () => [],
    sqlDisks: () => [],
    sqlSpace: () => [],
    keysSpace: () => [],
    followerReads: () => [],
    billing: () => [],
    priorities: () => [],
    disasters: () => [],
    health: () => [],
    cores: () => [JSON.stringify(cores)],
    decoders: () => [run.inputs],
  };
  const { first, count } = run.seeds[simulator];
  return [simulator, first, count * (mutation?.seedFactor ?? 1), ...args[simulator]()].map(String);
}

function runSeeds(
  root: string,
  copy: string,
  run: MutantRun & { readonly args: readonly string[] },
): Promise<SeedResult[]> {
  const script = join(copy, "scripts/mutations/run_seeds.ts");
  const bun = join(root, "node_modules/.bin/bun");
  const results: SeedResult[] = [];
  const scalesSizes = run.args[0] === "sqlSpace" || run.args[0] === "keysSpace";
  const preload = scalesSizes ? ["--preload", "./tests/disk_space/scale_sizes.ts"] : [];
  return new Promise((resolve, reject) => {
    const child = spawn(bun, [...preload, script, ...run.args], {
      cwd: copy,
      stdio: ["ignore", "pipe", "inherit"],
    });
    const timer = setTimeout(() => {
      const seed = Number(run.args[1]) + results.length;
      results.push({ seed, fault: `did not end within ${run.timeoutMs} ms` });
      child.kill("SIGKILL");
    }, run.timeoutMs);
    createInterface({ input: child.stdout }).on("line", (line) => {
      // The child may have printed further results before the signal reached it.
      if (child.killed) return;
      const result = JSON.parse(line) as SeedResult;
      results.push(result);
      timer.refresh();
      if (result.fault !== null && run.stopsAtFirst) child.kill("SIGKILL");
    });
    child.on("error", reject);
    child.on("close", (code) => {
      clearTimeout(timer);
      if (results.length > 0) resolve(results);
      else reject(new Error(`Cannot run "${run.args.join(" ")}": it ended with ${code}`));
    });
  });
}
