/**
 * A test suite that every {@linkcode Runtime} must pass: the real runtimes on Node, Deno and Bun,
 * and the simulated runtime.
 */
import { describe, it } from "node:test";
import { clockContract, randomContract } from "./_clock_contract.ts";
import { fileContract } from "./_file_contract.ts";
import { networkContract, streamEndContract } from "./_network_contract.ts";
import type { ContractTest, RuntimeContractOptions } from "./_runtime_harness.ts";

export type { ContractTest, RuntimeContractOptions, RuntimeHarness } from "./_runtime_harness.ts";

/** Maps a title to its released wording, which users may have in `knownGaps`. */
const FORMER_TITLES: Readonly<Record<string, string>> = {
  "write releases the buffer if it returns true": "network is done with what write says so of",
  "network never reuses a delivered chunk": "network gives chunks that nobody writes to again",
  "network reports the remote address": "network says who is on the other side",
  "connect can be aborted": "connect can be given up",
  "close flushes while the peer sends": "close loses no answer while the other side still sends",
  "write to a closed peer ends the stream": "write to a side that is gone ends the stream",
  "forget preserves the file's content": "forget leaves what the file holds, durable or not",
  "isInPlace detects a replaced file": "isInPlace tells a file from another one of its name",
  "removeDirectory needs an empty directory": "removeDirectory removes an empty one, and no other",
  "freeBytes reports the free space": "freeBytes says how much room there is",
  "lock is exclusive until it is released": "lock refuses a second holder and lets go",
  "setTimer accepts delays beyond 32 bits": "setTimer takes longer than 32 bits of milliseconds",
};

/** Registers the contract tests for a runtime with `node:test`. */
export function runtimeContract(options: RuntimeContractOptions): void {
  const tests: readonly ContractTest[] = [
    ...networkContract,
    ...streamEndContract,
    ...options.networkOnly ? [] : [...fileContract, ...clockContract, ...randomContract],
  ];
  describe(`${options.name} runtime`, () => {
    for (const test of tests) {
      const formerGap = options.knownGaps?.[FORMER_TITLES[test.name] ?? test.name];
      const skip = options.skip ?? options.knownGaps?.[test.name] ?? formerGap ?? false;
      it(test.name, { skip }, () => runTest(test, options));
    }
  });
}

async function runTest(test: ContractTest, options: RuntimeContractOptions): Promise<void> {
  const harness = await options.createHarness();
  try {
    await harness.run(() => test.body(harness, options));
  } finally {
    await harness.dispose();
  }
}
