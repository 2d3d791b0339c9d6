/**
 * Runs the tests that need optional programs with a PATH that lacks those programs. The tests must
 * be skipped, not fail. CI has all the programs, so no other stage checks this.
 *
 * @module
 */
import { existsSync, mkdirSync, readdirSync, symlinkSync } from "node:fs";
import { delimiter, join, resolve } from "node:path";
import process from "node:process";
import { findEndToEnd, runEndToEnd } from "./end_to_end_stage.ts";
import { findFiles } from "./find_files.ts";
import { runTests } from "./run_tests.ts";
import { checkSchema } from "./schema_stage.ts";
import { inSlice, mergeResults, type Stage, type StageContext, type StageResult } from "./stage.ts";
import { importsOfTests, readBelow } from "./test_imports.ts";

const TOOLS =
  "busybox|capnp|chromium|docker-compose|google-chrome|openssl|promtool|shellcheck|strace|zsh";

/** Matches by prefix, so `chromium-browser` is hidden too. */
const hidden = new RegExp(`^(?:${TOOLS})`);

/** A test that mentions a tool might run it without checking that it is installed. */
const namesTool = new RegExp(`["'\`](?:${TOOLS})[ "'\`]`);

/** The helper that tests use to look up a program. */
const finder = "tests/kit/tools.ts";

/** Fills `folder` with links to all programs in `path`, except the hidden ones. */
export function linkOtherPrograms(path: string, folder: string): void {
  mkdirSync(folder);
  const linked = new Set<string>();
  for (const from of path.split(delimiter).filter((one) => one !== "" && existsSync(one))) {
    for (const name of readdirSync(from)) {
      if (hidden.test(name) || linked.has(name)) continue;
      linked.add(name);
      symlinkSync(resolve(from, name), join(folder, name));
    }
  }
}

/** The tests that mention a hidden tool, directly or through their helpers. */
function findToolTests({ root }: StageContext): string[] {
  const read = readBelow(root);
  const importsOf = importsOfTests(read);
  const usesTool = (file: string): boolean =>
    file !== finder && file.startsWith("tests/") && namesTool.test(read(file));
  return findFiles(root, "tests")
    .filter((file) => file.endsWith("_test.ts") && [file, ...importsOf(file)].some(usesTool));
}

async function runWithoutTools(context: StageContext): Promise<StageResult> {
  const env = { PATH: join(context.scratch, "programs"), TEST_CHROMIUM: "" };
  linkOtherPrograms(process.env["PATH"] ?? "", env.PATH);
  const files = findToolTests(context);
  const endToEnd = new Set(findEndToEnd(context.root));
  const units = files.filter((file) => !endToEnd.has(file));
  // A slice is enough to show that a test does not need a hidden program.
  const sliced = inSlice(context);
  const result = mergeResults([
    await checkSchema(context.root, env),
    await runTests(sliced, { runtime: "bun", name: "bare", files: units, env }),
    await runEndToEnd(sliced, "bare", { files: files.filter((file) => endToEnd.has(file)), env }),
  ]);
  // These skips are the purpose of the stage. They do not mean that this machine lacks a tool.
  return { ...result, skips: [] };
}

export const bareStage: Stage = {
  name: "bare",
  summary: "Tests that need other programs are skipped if these are missing",
  tier: "extended",
  after: ["build", "package"],
  parts: (context) => [() => runWithoutTools(context)],
};
