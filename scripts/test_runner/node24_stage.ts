/**
 * Runs the tests whose behavior differs between Node 20 and Node 24: SQL, the runtime contract, and
 * the time limit and value checks of typed state machines.
 *
 * @module
 */
import { spawnSync } from "node:child_process";
import { mkdirSync, symlinkSync } from "node:fs";
import { delimiter, join } from "node:path";
import process from "node:process";
import { runTests } from "./run_tests.ts";
import { findSqliteTests } from "./runtime_tests.ts";
import { inSlice, oneSkipped, type Stage, type StageContext, type StageResult } from "./stage.ts";
import { readBelow } from "./test_imports.ts";
import { CONTRACT_TESTS, findPortableTests } from "./unit_stages.ts";

const name = "unit_node24";

const TYPED_TESTS = /^tests\/stores\/typed\/(?:time_limit|plain_javascript)/;

function findTests({ root, chosenFiles }: StageContext): string[] {
  const portable = findPortableTests(root, "node");
  if (chosenFiles !== undefined) return [...CONTRACT_TESTS, ...portable];
  const sql = findSqliteTests(portable, readBelow(root));
  const differing = portable.filter((file) => sql.includes(file) || TYPED_TESTS.test(file));
  return [...CONTRACT_TESTS, ...differing];
}

/** The path of `node24` or `node`, if that program is Node 24 or later. */
function findNode24(): string | undefined {
  const probe = ["--print", "parseInt(process.versions.node) >= 24 ? process.execPath : ''"];
  return ["node24", "node"]
    .map((program) => spawnSync(program, probe, { encoding: "utf8" }).stdout?.trim())
    .find(Boolean);
}

async function runOnNode24(context: StageContext): Promise<StageResult> {
  const program = findNode24();
  if (program === undefined) return oneSkipped(name, "needs node24");
  // The processes that the tests start as `node` must also be Node 24.
  const folder = join(context.scratch, name);
  mkdirSync(folder);
  symlinkSync(program, join(folder, "node"));
  const env = { PATH: `${folder}${delimiter}${process.env["PATH"]}` };
  // A slice of each file is enough, because Bun runs every case.
  const files = findTests(context);
  return await runTests(inSlice(context), { runtime: "node", name, files, env });
}

export const node24Stage: Stage = {
  name,
  summary: "SQL, the runtime contract and the typed time limit, on Node 24",
  tier: "extended",
  isOftenIdle: true,
  parts: (context) => [() => runOnNode24(context)],
};
