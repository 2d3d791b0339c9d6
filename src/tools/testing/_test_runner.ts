/**
 * Registers a contract suite with the user's test runner.
 *
 * @module
 */
import { describe, it } from "node:test";
import { InvalidRequestError } from "../../base/errors.ts";
import { isUnderVitestOrJest } from "../../base/runtime/test_runner.ts";

/** The option that every contract suite accepts. */
export interface TestRunnerOptions {
  /**
   * The function that registers a test, such as `test` of Vitest or Jest. It does not receive the
   * skipped tests. Default: the tests use `node:test`, which Deno and Bun also support.
   */
  readonly test?: ((name: string, run: () => Promise<void>) => unknown) | undefined;
}

interface SuiteTest {
  readonly name: string;
  readonly run: () => Promise<void>;
  readonly skip?: string | boolean;
}

export function registerSuite(
  title: string,
  tests: readonly SuiteTest[],
  { test }: TestRunnerOptions,
): void {
  if (test !== undefined) {
    for (const { name, run, skip } of tests) if (!skip) test(`${title} ${name}`, run);
    return;
  }
  if (isUnderVitestOrJest()) {
    throw new InvalidRequestError(
      "Cannot register the contract tests under Vitest or Jest without the option test",
      { fix: ["pass the runner's test function as the option test"] },
    );
  }
  describe(title, () => {
    for (const { name, run, skip = false } of tests) it(name, { skip }, run);
  });
}
