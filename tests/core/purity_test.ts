/**
 * The consensus core and the state machine must depend only on their inputs.
 *
 * src/core/consensus/tsconfig.json makes the compiler reject every host API, and this test verifies
 * that. Impure built-ins such as `Date.now` are found in the syntax tree instead. tidy_test.ts runs
 * that check on every file.
 */
import assert from "node:assert/strict";
import { dirname, join } from "node:path";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import ts from "@typescript/typescript6";
import { checkImpureNames } from "../../scripts/tidy/purity_rules.ts";
import { parseSource } from "../../scripts/tidy/source_file.ts";

const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))));
const consensus = join(root, "src/core/consensus");

const forbiddenNames = [
  "setTimeout",
  "console",
  "TextEncoder",
  "fetch",
  "performance",
  "crypto",
  "AbortController",
  "queueMicrotask",
  "process",
  "Buffer",
];

/** Caches the compiler's library declarations, so that they are parsed only once. */
const declarations = new Map<string, ts.SourceFile | undefined>();

/** Returns the diagnostics for a file with this text in src/core/consensus. */
function compileInConsensus(text: string): ts.Diagnostic[] {
  const configFile = join(consensus, "tsconfig.json");
  const { config } = ts.readConfigFile(configFile, ts.sys.readFile);
  const { options } = ts.parseJsonConfigFileContent(config, ts.sys, consensus);
  const path = join(consensus, "forbidden_names_of_the_purity_test.ts");
  const host = ts.createCompilerHost(options);
  const getSourceFile = host.getSourceFile;
  host.getSourceFile = (name, ...rest) => {
    if (name.endsWith("forbidden_names_of_the_purity_test.ts")) {
      return ts.createSourceFile(name, text, ts.ScriptTarget.ESNext, true);
    }
    const known = declarations.get(name) ?? getSourceFile.call(host, name, ...rest);
    declarations.set(name, known);
    return known;
  };
  const program = ts.createProgram([path], options, host);
  // Without a file argument the compiler would also check its own library, which takes seconds.
  return [...ts.getPreEmitDiagnostics(program, program.getSourceFile(path))];
}

describe("purity", () => {
  it("the compiler rejects host APIs in the consensus core", () => {
    const text = forbiddenNames.map((name) => `export const a_${name} = ${name};`).join("\n");
    const messages = compileInConsensus(text).map(({ messageText }) =>
      ts.flattenDiagnosticMessageText(messageText, " ")
    );
    assert.equal(messages.length, forbiddenNames.length, messages.join("\n"));
    for (const [i, name] of forbiddenNames.entries()) {
      assert.match(messages[i] ?? "", new RegExp(`Cannot find name '${name}'`));
    }
  });

  it("the compiler accepts a pure file", () => {
    assert.deepEqual(compileInConsensus("export const a: number[] = [1].map((n) => n + 1);"), []);
  });

  it("the syntax check finds uses of Date, Math.random and globalThis", () => {
    const impure =
      "Date.now();\nnew Date();\nMath.random();\nglobalThis;\n// Date.now is fine here.";
    const example = checkImpureNames(parseSource("src/core/consensus/a.ts", impure));
    assert.deepEqual(example.map(({ line }) => line), [1, 2, 3, 4]);
  });
});
