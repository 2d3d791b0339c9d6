/** Users copy the state machines in the documentation, so these must pass the contract suite. */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { stateMachineContract } from "../../../src/tools/testing/state_machine_contract.ts";

const root = fileURLToPath(new URL("../../..", import.meta.url));
const pages = ["mod.ts"];
/** Matches an example up to the end of its first state machine class, including its imports. */
const MACHINE = /^[^]*?^class (\w+) implements StateMachine \{\n[^]*?^\}$/m;

/** The source of each example that defines a state machine. */
const examples = pages.flatMap((page) => {
  const text = readFileSync(join(root, page), "utf8");
  return [...text.replaceAll(/^ \* ?/gm, "").matchAll(/```ts\n([^]*?)```/g)].map(([, code]) =>
    code!
  );
}).filter((code) => MACHINE.test(code));
assert.ok(examples.length >= pages.length, "Expected a state machine on each page");

const folder = mkdtempSync(join(tmpdir(), "raft-documented-"));
try {
  for (const [at, code] of examples.entries()) {
    const [machine, name] = MACHINE.exec(code)!;
    const file = join(folder, `${at}.ts`);
    const library = pathToFileURL(join(root, "mod.ts")).href;
    writeFileSync(file, `${machine.replace('"raft"', `"${library}"`)}\nexport { ${name} };\n`);
    const { [name!]: Machine } = await import(pathToFileURL(file).href);
    stateMachineContract({
      name: `the documented ${name}`,
      createMachine: () => new Machine(),
      createCommand: (prng) => new TextEncoder().encode(String(prng.range(0, 1_000))),
      queries: [new Uint8Array(0)],
    });
  }
} finally {
  rmSync(folder, { recursive: true });
}
