import { readFileSync } from "node:fs";
import { join } from "node:path";
import { readImports } from "../tidy/imports.ts";
import { parseSource } from "../tidy/source_file.ts";

/** Returns the text of a file of the repository. */
export type ReadText = (path: string) => string;

export function readBelow(root: string): ReadText {
  return (path) => readFileSync(join(root, path), "utf8");
}

/**
 * Returns a function that lists the imports of a test file, including those of its helpers in
 * tests/. Type-only imports are left out.
 *
 * @param without A helper to ignore, together with its imports.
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
    // The loop also visits elements that are added during the iteration.
    for (const path of imports) {
      if (path.startsWith("tests/")) { for (const target of importsOf(path)) imports.add(target); }
    }
    return imports;
  };
}
