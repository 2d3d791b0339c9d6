import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { checksumModule } from "../../../../src/cli/host/modules/module_sum.ts";
import { temporaryFolder } from "../../../kit/temporary_folder.ts";

const MAIN = 'import "raft";\nimport { limit } from "./lib/rules.ts";\n' +
  "export default class {\n  text = `a\nb` + limit;\n}\n";
const RULES = "export const limit: number = 10;\n";

/** Writes a program to a new temporary folder and returns its checksum. */
async function sumOf({ name = "main.ts", main = MAIN, rules = RULES } = {}): Promise<string> {
  using folder = temporaryFolder();
  mkdirSync(join(folder.path, "lib"));
  writeFileSync(join(folder.path, name), main);
  writeFileSync(join(folder.path, "lib/rules.ts"), rules);
  const loadLibrary = () => Promise.resolve({});
  const { way, sum } = await checksumModule({
    path: join(folder.path, name),
    libraryName: "raft",
    loadLibrary,
  });
  return `${way} ${sum}`;
}

describe("checksumModule", () => {
  it("computes a checksum that covers imported code but does not depend on the folder, file name or line endings", async () => {
    const first = await sumOf();
    const main = `\ufeff${MAIN.replaceAll("\n", "\r\n")}`;
    assert.equal(await sumOf({ name: "my-copy.ts", main }), first);
    assert.notEqual(await sumOf({ rules: RULES.replace("10", "11") }), first);
  });

  it("ignores comments and white space if it hashes the bundled module, but not if it hashes the source files", async () => {
    const first = await sumOf();
    const other = await sumOf({ rules: `/*! licence */\n//! too\n// why\n\n   ${RULES}` });
    assert.equal(other === first, first.startsWith("bundle"));
  });
});
