/**
 * The examples of the documentation, for one program. `deno test --doc` gives each of them a
 * worker, which loads the whole library again: that took most of the time.
 */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { findFiles } from "./find_files.ts";

/** A block of code in a page or, with a star in front of each line, in a comment. */
const block = /^( *(?:\* )?)```(?:ts|js|typescript|javascript)\n([^]*?)^\1```$/gm;

/** The name of a file beside the one that the example is in. */
const neighbour = /(?<=\bfrom |\bimport\()"(\.\.?\/[^"]+)"/g;

/** A piece of code that the documentation shows. */
export interface Example {
  /** The line in which it begins. */
  readonly line: number;
  readonly code: string;
}

/**
 * The examples in a page or in the comments of a source, but for those marked with `ignore`.
 *
 * @param text The file.
 */
export function findExamples(text: string): Example[] {
  return [...text.matchAll(block)].map(({ index, 1: margin = "", 2: lines = "" }) => ({
    line: text.slice(0, index).split("\n").length + 1,
    code: lines.split("\n").map((line) => line.slice(margin.length)).join("\n"),
  }));
}

/** An example that was written, in the list of all. */
export interface ListedExample {
  /** Its place: the file and the line. */
  readonly name: string;
  /** Its path in the folder. */
  readonly file: string;
  readonly usesWorld: boolean;
}

/** The code without texts and remarks, where a `raft` is none. */
const withoutTexts = (code: string): string => code.replaceAll(/"[^"\n]*"|\/\/.*/g, "");

/**
 * Whether an example uses what the world of the examples has without making it.
 *
 * @param code The example.
 */
export function usesWorld(code: string): boolean {
  const bare = withoutTexts(code);
  return ["raft", "client", "store"].some((name) =>
    new RegExp(`(?<![.\\w])${name}\\b(?!:)`).test(bare) &&
    !new RegExp(`\\b(?:const|let|using) ${name}\\b`).test(bare)
  );
}

/** What the compiler needs to check the examples, beside what it is told for all files. */
function compilerSettings(root: string): object {
  const testing = join(root, "src/tools/testing");
  return {
    extends: join(root, "tsconfig.json"),
    compilerOptions: {
      typeRoots: [join(root, "node_modules/@types")],
      paths: {
        "raft": [join(root, "mod.ts")],
        "raft/testing": [join(testing, "mod.ts")],
        "raft/testing/*": [join(testing, "*.ts")],
      },
    },
    files: [join(root, "tests/doc_examples/globals.d.ts")],
    include: ["."],
  };
}

/**
 * Writes each example to a file that its place names; their list, for the program that runs them;
 * and a `tsconfig.json` to check them.
 *
 * @param root The repository.
 * @param folder Where to.
 */
export function writeExamples(root: string, folder: string): void {
  const sources = ["docs", "src"].flatMap((path) => findFiles(root, path))
    .filter((path) => /\.(?:md|tsx?)$/.test(path));
  const examples: ListedExample[] = [];
  for (const path of ["README.md", "mod.ts", ...sources]) {
    const place = dirname(join(root, path));
    for (const { line, code } of findExamples(readFileSync(join(root, path), "utf8"))) {
      const file = `${path}/${line}.ts`;
      mkdirSync(dirname(join(folder, file)), { recursive: true });
      writeFileSync(
        join(folder, file),
        code.replace(neighbour, (_, name: string) => JSON.stringify(join(place, name))),
      );
      examples.push({ name: `${path}:${line}`, file, usesWorld: usesWorld(code) });
    }
  }
  writeFileSync(join(folder, "tsconfig.json"), JSON.stringify(compilerSettings(root)));
  writeFileSync(join(folder, "examples.json"), JSON.stringify(examples));
}
