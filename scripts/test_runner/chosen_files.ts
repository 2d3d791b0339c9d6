/**
 * Finds the test files and the stages for `npm test -- FILE…`.
 *
 * @module
 */
import { relative, sep } from "node:path";
import { findFiles } from "./find_files.ts";
import { SLOW_TESTS } from "./slow_tests.ts";
import type { Stage } from "./stage.ts";
import { importsOfTests, readBelow } from "./test_imports.ts";

/** The tests that are not unit tests, by path prefix. The first match applies. */
const OWN_STAGES = [
  ["tests/e2e/smoke_test.ts", "smoke"],
  ["tests/e2e/", "e2e"],
  ["tests/tidy_test.ts", "tidy"],
  ["tests/tools/browser/", "browser"],
  ["tests/tools/simulator_sample_test.ts", "simulator"],
  ["tests/tools/simulator_test.ts", "simulator_bun"],
] as const;

/** The name of the stage that runs a test file on Bun. */
export function stageOfFile(file: string): string {
  return OWN_STAGES.find(([prefix]) => file.startsWith(prefix))?.[1] ??
    (SLOW_TESTS.includes(file) ? "unit_slow" : "unit");
}

/** The test files at or below an absolute path, relative to `root`. */
export function findTestsAt(root: string, path: string): string[] {
  const wanted = relative(root, path).replaceAll(sep, "/");
  return findFiles(root, "tests").filter((file) =>
    file.endsWith("_test.ts") && (wanted === "" || `${file}/`.startsWith(`${wanted}/`))
  );
}

/** Building the npm package is slow, so the stages wait for it only if one of `files` uses it. */
export function withoutUnusedPackage(
  stages: readonly Stage[],
  { root, files }: { readonly root: string; readonly files: readonly string[] },
): readonly Stage[] {
  const importsOf = importsOfTests(readBelow(root));
  const usesPackage = (file: string): boolean =>
    stageOfFile(file) === "e2e" && importsOf(file).has("tests/e2e/kit/installed_package.ts");
  if (files.some(usesPackage)) return stages;
  return stages.map((stage) => ({
    ...stage,
    after: (stage.after ?? []).filter((name) => name !== "package"),
  }));
}
