/**
 * Lints the repository itself: every rule of docs/FIRST_CHANGE.md that a program can check.
 *
 * Each rule is also shown a file that breaks it, so that a rule which checks nothing is noticed.
 */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { findFiles } from "../scripts/gate/find_files.ts";
import { checkNewBuiltins } from "../scripts/tidy/builtin_rules.ts";
import { checkCommentPaths, checkDocumentPaths } from "../scripts/tidy/document_rules.ts";
import { checkUnusedExports } from "../scripts/tidy/export_rules.ts";
import { checkCycles, checkLayers, checkRecipes } from "../scripts/tidy/layer_rules.ts";
import {
  checkExportDocs,
  checkExportStar,
  checkFileName,
  checkOpeningComment,
  checkRuntimeGlobals,
} from "../scripts/tidy/naming_rules.ts";
import { checkImpureNames } from "../scripts/tidy/purity_rules.ts";
import { checkFunctionLength, checkLineLength } from "../scripts/tidy/size_rules.ts";
import {
  formatProblem,
  loadSources,
  parseSource,
  type Problem,
  type SourceFile,
} from "../scripts/tidy/source_file.ts";
import {
  checkBareSort,
  checkCommandWords,
  checkMachinePaths,
  checkNoteOwners,
  checkSeededProperties,
} from "../scripts/tidy/text_rules.ts";

const root = dirname(dirname(fileURLToPath(import.meta.url)));
const sources = loadSources(root);
const files = findFiles(root, "");

/** A rule for single files, and a file that breaks it once. */
interface Rule {
  name: string;
  check: (source: SourceFile) => Problem[];
  brokenBy: { path: string; text: string };
}

/** Text that no rule may find in this file itself. */
const note = ["TO", "DO"].join("");
const machineFolder = ["", "home", "somebody"].join("/");

const rules: Rule[] = [
  {
    name: "properties have a seed",
    check: checkSeededProperties,
    brokenBy: { path: "tests/a_test.ts", text: 'import fc from "fast-check";' },
  },
  {
    name: "functions have at most 70 lines of code",
    check: checkFunctionLength,
    brokenBy: { path: "src/a.ts", text: `function f() {\n${"  // Why.\n  g();\n".repeat(69)}}\n` },
  },
  {
    name: "lines have at most 100 columns",
    check: checkLineLength,
    brokenBy: { path: "src/a.ts", text: `// ${"x".repeat(98)}\n` },
  },
  {
    name: "notes for later have an owner",
    check: checkNoteOwners,
    brokenBy: { path: "src/a.ts", text: `// ${note}(ada): this one has.\n// ${note}: make it.\n` },
  },
  {
    name: "sorts have a comparator",
    check: checkBareSort,
    brokenBy: { path: "src/a.ts", text: "[1, 10, 9].sort();\n[1].sort((a, b) => a - b);\n" },
  },
  {
    name: "nothing is called that Node 20 does not have",
    check: checkNewBuiltins,
    brokenBy: {
      path: "src/a.ts",
      text: "new Map().values().map(f);\nObject.values({}).map(f);\n[...a.keys()].map(f);\n",
    },
  },
  {
    name: "files are named in snake_case after what they hold",
    check: checkFileName,
    brokenBy: { path: "src/storage/log/frameReader.ts", text: "" },
  },
  {
    name: "files are not called index.ts or utils.ts",
    check: checkFileName,
    brokenBy: { path: "src/storage/log/index.ts", text: "" },
  },
  {
    name: "exports are listed one by one",
    check: checkExportStar,
    brokenBy: { path: "mod.ts", text: 'export * from "./a.ts";\nexport { b } from "./b.ts";\n' },
  },
  {
    name: "files begin by saying what they are for",
    check: checkOpeningComment,
    brokenBy: { path: "src/a.ts", text: "const a = 1;\n" },
  },
  {
    name: "files begin with no question word",
    check: checkOpeningComment,
    brokenBy: { path: "src/a.ts", text: "/**\n * Whom a leader sends to.\n */\n" },
  },
  {
    name: "files begin with no verb and its object",
    check: checkOpeningComment,
    brokenBy: { path: "src/a.ts", text: "/** Checks a frame. */\n" },
  },
  {
    name: "files begin with no word that is always a verb",
    check: checkOpeningComment,
    brokenBy: { path: "src/a.ts", text: "/** Applies committed entries. */\n" },
  },
  {
    name: "exported symbols have JSDoc",
    check: checkExportDocs,
    brokenBy: {
      path: "src/a.ts",
      text: "/** What. */\n\nlet c;\nexport const a = 1;\nexport const b = 1;\n",
    },
  },
  {
    name: "only the runtime adapters name globals of a runtime",
    check: checkRuntimeGlobals,
    brokenBy: { path: "src/storage/log/a.ts", text: 'Deno.readFile("a");\n' },
  },
  {
    name: "only the runtime adapters import built-ins",
    check: checkLayers,
    brokenBy: { path: "src/storage/log/a.ts", text: 'import { open } from "node:fs";\n' },
  },
  {
    name: "imports point down",
    check: checkLayers,
    brokenBy: { path: "src/storage/log/a.ts", text: 'import { b } from "../../driver/b.ts";\n' },
  },
  {
    name: "nothing but the command line imports testing",
    check: checkLayers,
    brokenBy: { path: "src/node/a.ts", text: 'import { b } from "../testing/b.ts";\n' },
  },
  {
    name: "the wire imports only types from consensus",
    check: checkLayers,
    brokenBy: { path: "src/wire/a.ts", text: 'import { b } from "../consensus/b.ts";\n' },
  },
  {
    name: "the core and the state machine read no clock, no chance and no global object",
    check: checkImpureNames,
    brokenBy: { path: "src/consensus/a.ts", text: "Date.now();\n// Date.now is fine here.\n" },
  },
  {
    name: "what the library says names no flag and no command",
    check: checkCommandWords,
    brokenBy: { path: "src/node/a.ts", text: 'fail("want --join");\n// raft start --join\n' },
  },
  {
    name: "libraries with a home are imported only there",
    check: checkLayers,
    brokenBy: { path: "src/cli/put.ts", text: 'import { Command } from "commander";\n' },
  },
];

/** What `deno doc --json` says of an entry point, as far as it is read here. */
interface Documentation {
  readonly symbols: readonly {
    readonly name: string;
    readonly declarations: readonly { readonly def: { readonly methods: readonly Method[] } }[];
  }[];
}

interface Method {
  readonly name: string;
  readonly kind: string;
  readonly jsDoc?: { readonly tags?: readonly { readonly kind: string }[] };
}

function readDocumentation(words: readonly string[]): { nodes: Record<string, Documentation> } {
  const options = { cwd: root, encoding: "utf8", maxBuffer: 2 ** 28 } as const;
  const command = ["doc", "--quiet", "--json", ...words];
  const ended = spawnSync(join(root, "node_modules", ".bin", "deno"), command, {
    ...options,
    env: { NO_COLOR: "1" },
  });
  assert.equal(ended.status, 0, `deno ${command.join(" ")}: ${ended.stderr}${ended.error ?? ""}`);
  return JSON.parse(ended.stdout);
}

/** Fails with every problem on a line of its own. */
function assertNone(problems: readonly Problem[]): void {
  assert.equal(problems.length, 0, `\n${problems.map(formatProblem).join("\n")}\n`);
}

describe("tidy", () => {
  for (const { name, check, brokenBy } of rules) {
    it(name, () => {
      const found = check(parseSource(brokenBy.path, brokenBy.text));
      assert.equal(found.length, 1, "The rule did not find exactly its example");
      assertNone(sources.flatMap(check));
    });
  }

  it("imports have no cycles", () => {
    const example = [
      parseSource("src/a.ts", 'import { b } from "./b.ts";'),
      parseSource("src/b.ts", 'import type { a } from "./a.ts";'),
    ];
    assert.equal(checkCycles(example).length, 1, "The rule did not find its example");
    assertNone(checkCycles(sources));
  });

  it("what is exported is imported", () => {
    const example = [
      parseSource("src/a.ts", "export const b = 1;\nexport const c = 1;\nexport type D = 1;\n"),
      parseSource("src/e.ts", 'import { b } from "./a.ts";'),
    ];
    assert.equal(checkUnusedExports(example).length, 1, "The rule did not find its example");
    assertNone(checkUnusedExports(sources));
  });

  it("recipes are made of public names", () => {
    const example = [
      parseSource("mod.ts", 'export { open } from "./src/client/a.ts";'),
      parseSource("src/client/recipes/b.ts", 'import { open, secret } from "../a.ts";'),
    ];
    assert.equal(checkRecipes(example).length, 1, "The rule did not find its example");
    assertNone(checkRecipes(sources));
  });

  it("documents name only what is there", () => {
    const example =
      "# All of it\n`b/c.ts` `src/b/` `c.mjs`\n[b](#all-of-it) [c](a.md#b) [d](d.md)\n";
    const found = checkDocumentPaths("a.md", new Map([["a.md", example]]), ["a.md", "src/b/c.ts"]);
    const names = found.map(({ message }) => /"(.*)"/.exec(message)?.[1]);
    assert.deepEqual(names, ["c.mjs", "a.md#b", "d.md"]);
    const pages = new Map(
      files.filter((path) => path.endsWith(".md"))
        .map((path) => [path, readFileSync(join(root, path), "utf8")]),
    );
    assertNone([...pages.keys()].flatMap((path) => checkDocumentPaths(path, pages, files)));
  });

  it("comments name only source files that are there", () => {
    const example = parseSource("src/a.ts", "/** See b/c.ts, and d.ts. */\nconst x = 'e.ts';\n");
    assert.equal(checkCommentPaths(example, ["src/b/c.ts"]).length, 1);
    assertNone(sources.flatMap((source) => checkCommentPaths(source, files)));
  });

  it("package.json and deno.json describe one package", () => {
    const [npm, jsr] = ["package.json", "deno.json"].map((path) =>
      JSON.parse(readFileSync(join(root, path), "utf8"))
    );
    const { "./package.json": _itself, ...exported } = npm.exports;
    assert.deepEqual([jsr.version, jsr.license], [npm.version, npm.license]);
    assert.deepEqual(Object.keys(jsr.exports), Object.keys(exported));
    const imported = Object.keys(exported).map((name) => name.replace(".", npm.name));
    assert.deepEqual(Object.keys(jsr.imports), imported);
  });

  it("what is public is documented, and names only what is public", () => {
    const { exports } = JSON.parse(readFileSync(join(root, "deno.json"), "utf8"));
    readDocumentation(["--lint", ...Object.values<string>(exports)]);
  });

  it("what a program calls has an example", () => {
    const [library] = Object.values<Documentation>(readDocumentation(["mod.ts"]).nodes);
    const names = ["Raft", "RaftClient", "KeyValueClient"];
    const classes = library!.symbols.filter(({ name }) => names.includes(name));
    assert.equal(classes.length, names.length);
    const methods = classes.flatMap(({ name, declarations: [declaration] }) =>
      declaration!.def.methods.filter(({ kind }) => kind === "method")
        .map((method) => ({ name: `${name}.${method.name}`, tags: method.jsDoc?.tags ?? [] }))
    );
    const shown = methods.filter(({ tags }) => tags.some(({ kind }) => kind === "example"));
    const bare = new Set(methods.map(({ name }) => name).filter((name) => !name.includes("[")));
    for (const { name } of shown) bare.delete(name);
    assert.deepEqual([...bare], ["Raft.removeEventListener", "RaftClient.close"]);
  });

  it("text files name no place of one machine", () => {
    assert.equal(checkMachinePaths("a.md", `see ${machineFolder}/x\n`).length, 1);
    const texts = files.filter((path) => /\.(?:ts|mjs|json|md|capnp)$/.test(path));
    assertNone(
      texts.flatMap((path) => checkMachinePaths(path, readFileSync(join(root, path), "utf8"))),
    );
  });
});
