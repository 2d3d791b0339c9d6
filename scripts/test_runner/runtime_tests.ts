/**
 * The unit tests that touch the runtime that runs them: its files, sockets, processes and
 * libraries. The others are one computation, whoever does it, so the gate has one runtime do it.
 *
 * What a test imports tells, so a new one has nothing to declare.
 *
 * @module
 */
import { importsOfTests, type ReadText } from "./test_imports.ts";

/** The whole library, and what finds, implements or uses a runtime. */
const runtimeModules = /^(?:mod\.ts|raft(?:\/.*)?|src\/base\/runtime\/(?:detect\.ts|.*\/.*))$/;

/** Asks the runtime how promises settle there, for simulated worlds that compute all the rest. */
const drain = "tests/kit/microtask_drain.ts";

/** What has to be the same on every runtime, or else the rule above would not hold. */
const testsOfRuntimes =
  /^tests\/(?:toolchain_|base\/runtime\/|tools\/simulator\/.*(?:scheduler|contract|determinism|prng)_)/;

/** Decodes texts of several encodings, with the runtime's decoder. */
const testOfEncodings = "tests/core/transport/pem_file_test.ts";

/** The command line of the npm package starts programs on Node. */
const testsOfPrograms = /^tests\/tools\/cli\/child\//;

/**
 * Other tests of the command line, which is the binary, and of scripts; and some that load the
 * library by its name for what it computes.
 */
const testsOfBun = /^tests\/(?:scripts|fuzz|tools\/(?:cli|simulator|testing))\//;

/**
 * Those of the test files that touch the runtime.
 *
 * @param files Their paths.
 * @param read Reads a file of the repository.
 */
export function findRuntimeTests(files: readonly string[], read: ReadText): Set<string> {
  const importsOf = importsOfTests(read, drain);
  return new Set(files.filter((file) => {
    if (testsOfRuntimes.test(file) || testsOfPrograms.test(file)) return true;
    if (file === testOfEncodings) return true;
    if (testsOfBun.test(file)) return false;
    return [...importsOf(file)].some((target) => runtimeModules.test(target));
  }));
}
