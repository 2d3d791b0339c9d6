/**
 * Extracts the documentation examples so that one process can run them all. `deno test --doc` is
 * slow, because it loads the whole library again in a worker for each example.
 */
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { findFiles } from "./find_files.ts";

/** Matches a code block in Markdown or in a doc comment. */
const block = /^( *(?:\* )?)```(?:ts|js|typescript|javascript)\n([^]*?)^\1```$/gm;

/** Matches a relative import path. */
const relativePath = /(?<=\bfrom |\bimport\()"(\.\.?\/[^"]+)"/g;

export interface Example {
  /** The number of the first line of code. */
  readonly line: number;
  readonly code: string;
}

/** Finds the examples in a Markdown or source file, except those marked `ignore`. */
export function findExamples(text: string): Example[] {
  return [...text.matchAll(block)].map(({ index, 1: margin = "", 2: lines = "" }) => ({
    line: text.slice(0, index).split("\n").length + 1,
    code: lines.split("\n").map((line) => line.slice(margin.length)).join("\n"),
  }));
}

/** An entry of examples.json. */
export interface ListedExample {
  /** The source location, as FILE:LINE. */
  readonly name: string;
  readonly file: string;
  readonly usesWorld: boolean;
}

/** Removes strings and comments, in which `raft` is not a variable. */
const stripText = (code: string): string => code.replaceAll(/"[^"\n]*"|\/\/.*/g, "");

/** Whether an example uses the global `raft`, `client` or `store` without declaring it. */
export function usesWorld(code: string): boolean {
  const bare = stripText(code);
  return ["raft", "client", "store"].some((name) =>
    new RegExp(`(?<![.\\w])${name}\\b(?!:)`).test(bare) &&
    !new RegExp(`\\b(?:const|let|using) ${name}\\b`).test(bare)
  );
}

/** The tsconfig.json for type-checking the examples. */
function compilerSettings(root: string): object {
  const testing = join(root, "src/tools/testing");
  return {
    extends: join(root, "tsconfig.json"),
    compilerOptions: {
      typeRoots: [join(root, "node_modules/@types")],
      paths: {
        "raft": [join(root, "mod.ts")],
        "raft/client": [join(root, "client.ts")],
        "raft/sql": [join(root, "src/server/sql/mod.ts")],
        "raft/testing": [join(testing, "mod.ts")],
        "raft/testing/*": [join(testing, "*.ts")],
      },
    },
    files: [join(root, "tests/doc_examples/globals.d.ts")],
    include: ["."],
  };
}

/** Writes one file per example into `folder`, plus examples.json and tsconfig.json. */
export function writeExamples(root: string, folder: string): void {
  const sources = ["docs", "src"].flatMap((path) => findFiles(root, path))
    .filter((path) => /\.(?:md|tsx?)$/.test(path));
  const examples: ListedExample[] = [];
  for (const path of ["README.md", "mod.ts", ...sources]) {
    const dir = dirname(join(root, path));
    for (const { line, code } of findExamples(readFileSync(join(root, path), "utf8"))) {
      const file = `${path}/${line}.ts`;
      mkdirSync(dirname(join(folder, file)), { recursive: true });
      writeFileSync(
        join(folder, file),
        code.replace(relativePath, (_, name: string) => JSON.stringify(join(dir, name))),
      );
      examples.push({ name: `${path}:${line}`, file, usesWorld: usesWorld(code) });
    }
  }
  mkdirSync(join(folder, "node_modules"));
  symlinkSync(join(root, "node_modules/zod"), join(folder, "node_modules/zod"));
  writeFileSync(join(folder, "tsconfig.json"), JSON.stringify(compilerSettings(root)));
  writeFileSync(join(folder, "examples.json"), JSON.stringify(examples));
}
