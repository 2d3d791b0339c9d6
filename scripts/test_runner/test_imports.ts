/**
 * The imports of test files, those of their helpers included.
 *
 * @module
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { readImports } from "../tidy/imports.ts";
import { parseSource } from "../tidy/source_file.ts";

/** Returns the text of a file of the repository. */
export type ReadText = (path: string) => string;

/** Reads below a root. */
export function readBelow(root: string): ReadText {
  return (path) => readFileSync(join(root, path), "utf8");
}

/**
 * Returns what tells the imports of a test file: its own and those of every helper below tests/,
 * but for types.
 *
 * @param read Reads a file.
 * @param without A helper that does not count, nor does what it imports.
 */
export function importsOfTests(
  read: ReadText,
  without?: string,
): (file: string) => ReadonlySet<string> {
  const known = new Map<string, readonly string[]>();
  const importsOf = (path: string): readonly string[] => {
    const found = known.get(path) ??
      readImports(parseSource(path, read(path)))
        .filter(({ typeOnly, target }) => !typeOnly && target !== without)
        .map(({ target }) => target);
    known.set(path, found);
    return found;
  };
  return (file) => {
    const imports = new Set(importsOf(file));
    // What is added on the way is visited too.
    for (const path of imports) {
      if (path.startsWith("tests/")) { for (const target of importsOf(path)) imports.add(target); }
    }
    return imports;
  };
}
