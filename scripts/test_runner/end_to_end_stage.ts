/**
 * Runs each end-to-end test file in its own process. The files of a subfolder share a cluster, and
 * therefore one process. These tests mostly wait, so unit tests can run at the same time.
 *
 * @module
 */
import { join } from "node:path";
import process from "node:process";
import { LAZY_JIT_SETTINGS } from "./bun_settings.ts";
import { findFiles } from "./find_files.ts";
import { installPackage } from "./install_package.ts";
import { runTests } from "./run_tests.ts";
import {
  mergeResults,
  oneFailed,
  onePassed,
  type Stage,
  type StageContext,
  type StageResult,
} from "./stage.ts";

const folder = "tests/e2e";
const SMOKE_TEST = `${folder}/smoke_test.ts`;

const PROCESSES = 4;

/** The slowest groups, longest first. They start first so that they do not delay the end. */
const slowest = [
  ...["guides", "agenda_kills", "file_systems", "memory_limit"],
  ...["sql_orms", "sql_migrate", "package", "examples", "self_managed_service"],
  ...["sql_operations", "chaos", "kubernetes", "http_lock", "cli_demo", "live_page", "commands"],
  ...["tls", "autopilot", "full_disk", "strace_failure", "mixed_runtimes", "http_api"],
  ...["durability_crash", "wire_capture", "failover", "operations", "sqlite_storage"],
];

/**
 * These groups run after the others, one at a time. Their nodes must renew a lock under full load,
 * which is impossible with a tenth of a core.
 */
const SOLITARY_GROUPS = ["memory_load"];

/** How many processes share a group. In one process, the guides would outlast all other groups. */
const SHARDS: Readonly<Record<string, number>> = { guides: 3 };

/**
 * These groups check a node's engine settings or its memory use, or are the only test of the binary
 * in their tier. They always run with the default JIT settings. In a round, every group does.
 */
const DEFAULT_JIT_GROUPS = ["cli_start", "programs", "hostile_http2", "hostile_port", "smoke"];

const packageFolder = ({ scratch }: StageContext): string => join(scratch, "package");

export const packageStage: Stage = {
  name: "package",
  summary: "The npm package can be packed and installed",
  tier: "extended",
  parts: (context) => [async () => {
    const { code, output, ending } = await installPackage(context.root, packageFolder(context));
    return code === 0 ? onePassed(output) : oneFailed(`${output}\nnpm: ${ending}`);
  }],
};

/** Groups the files by process, slowest first. A group is named after its file or folder. */
function groupFiles(files: readonly string[]): [name: string, files: string[]][] {
  const groups = new Map<string, string[]>();
  for (const file of files) {
    const name = file.slice(folder.length + 1).replace(/(?:_test\.ts|\/.*)$/, "");
    groups.set(name, [...groups.get(name) ?? [], file]);
  }
  const rankOf = (name: string): number => (slowest.indexOf(name) + 1) || slowest.length + 1;
  return [...groups].sort(([one], [other]) => rankOf(one) - rankOf(other));
}

export function findEndToEnd(root: string): string[] {
  return findFiles(root, folder).filter((file) => file.endsWith("_test.ts") && file !== SMOKE_TEST);
}

/** Runs end-to-end test files, several groups at a time. */
export async function runEndToEnd(
  context: StageContext,
  stage: string,
  { files, env }: { files: readonly string[]; env?: Readonly<Record<string, string>> },
): Promise<StageResult> {
  for (const needed of ["build", "package"]) {
    if ((context.results.get(needed)?.failed ?? 0) === 0) continue;
    return oneFailed(`There is nothing to test: the stage "${needed}" failed`);
  }
  const runs = groupFiles(files).flatMap(([group, own]) => {
    const shards = SHARDS[group] ?? 1;
    return Array.from({ length: shards }, (_, shard) => ({ group, own, shard, shards }));
  }).map((run, i) => ({ ...run, i }));
  const results: StageResult[] = [];
  const work = async (waiting: Iterable<typeof runs[number]>): Promise<void> => {
    for (const { group, own, shard, shards, i } of waiting) {
      const hasDefaultJit = context.coverage.kind === "round" || DEFAULT_JIT_GROUPS.includes(group);
      const variables = {
        ...hasDefaultJit ? {} : LAZY_JIT_SETTINGS,
        // The pid keeps concurrent runs of the test suite on different ports.
        TEST_PORT_BLOCK: String(process.pid + i),
        TEST_SHARD: `${shard}/${shards}`,
        INSTALLED_PACKAGE: packageFolder(context),
        ...env,
      };
      const name = `${stage}_${group}_${shard}`;
      results.push(await runTests(context, { runtime: "bun", name, files: own, env: variables }));
    }
  };
  // The workers share one iterator, so each shard runs once.
  const concurrent = runs.filter(({ group }) => !SOLITARY_GROUPS.includes(group)).values();
  await Promise.all(Array.from({ length: PROCESSES }, () => work(concurrent)));
  await work(runs.filter(({ group }) => SOLITARY_GROUPS.includes(group)));
  return mergeResults(results);
}

export const smokeStage: Stage = {
  name: "smoke",
  summary: "The binary serves, fails over and restores a backup, with TLS",
  tier: "quick",
  after: ["build"],
  parts: (context) => [() => runEndToEnd(context, "smoke", { files: [SMOKE_TEST] })],
};

export const memoryLoadStage: Stage = {
  name: "memory_load",
  summary: "Nodes of 256 MiB survive ten minutes of random load",
  tier: "long",
  after: ["build"],
  parts: (context) => [
    () => runEndToEnd(context, "memory_load", { files: [`${folder}/memory_load_test.ts`] }),
  ],
};

export const endToEndStage: Stage = {
  name: "e2e",
  summary: "End-to-end tests against dist/raft and the npm package",
  tier: "extended",
  after: ["build", "package"],
  parts: (context) => [() => runEndToEnd(context, "e2e", { files: findEndToEnd(context.root) })],
};
