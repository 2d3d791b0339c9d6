/**
 * Detects changes to a module, its local imports and their tsconfig.json. The caller polls, because
 * file events miss editors that replace a file, and folders that are shared with a container.
 *
 * @module
 */
import { readFileSync, statSync } from "node:fs";
import nodeModule from "node:module";
import { dirname, resolve } from "node:path";
import { orElse } from "../../../base/or_else.ts";
import { isLocalFile, POSSIBLE_ALIAS } from "./path_aliases.ts";
import { loadedPathOf, Tsconfig } from "./tsconfig.ts";

const IMPORTS = /\b(?:from|import|require)\s*\(?\s*["']([^"'\n]+)["']/g;
const EXTENSIONS = [".ts", ".tsx", ".mts", ".js", ".jsx", ".mjs", ".cjs", ".json"];

/** Returns a text that changes with each edit of the file, or "" if `path` is not a file. */
function versionOf(path: string): string {
  const found = orElse(() => statSync(path, { throwIfNoEntry: false }), undefined);
  return found?.isFile() ? `${found.ino} ${found.size} ${found.mtimeMs}` : "";
}

/**
 * Returns the files that an import may refer to. An import can omit the extension, or name a
 * TypeScript file with the JavaScript extension. If no such file exists, this returns all
 * candidates, so that creating one counts as a change.
 */
function pathsOfImport(path: string): string[] {
  const completed = EXTENSIONS.flatMap((ending) => [path + ending, `${path}/index${ending}`]);
  const candidates = [path, path.replace(/js(x?)$/, "ts$1"), ...completed];
  const existing = candidates.filter((candidate) => versionOf(candidate) !== "");
  return existing.length > 0 ? existing : candidates;
}

/**
 * Returns the local files that this process has loaded, including those behind a path alias. Node
 * and Deno list only CommonJS modules.
 */
export function loadedFiles(from: string): string[] {
  return Object.keys(nodeModule.createRequire(resolve(from)).cache).filter(isLocalFile);
}

export class SourceFiles {
  readonly #versions = new Map<string, string>();
  readonly #entry: string | undefined;

  /** The first path is the program's entry file. */
  constructor(paths: readonly string[]) {
    this.#entry = paths[0] && loadedPathOf(paths[0]);
    this.add(paths);
  }

  /** True if a file has changed since it was added. */
  get hasChanged(): boolean {
    return [...this.#versions].some(([path, version]) => versionOf(path) !== version);
  }

  /**
   * Tracks these files, and recursively their local imports. It searches the text for imports
   * instead of loading the module, so that it also works for a module with a syntax error.
   */
  add(paths: readonly string[]): void {
    for (const path of paths) {
      if (this.#versions.has(path)) continue;
      this.#versions.set(path, versionOf(path));
      // A missing file has no imports. It stays tracked, so that its creation counts as a change.
      const text = orElse(() => readFileSync(path, "utf8"), "");
      const specifiers = Array.from(text.matchAll(IMPORTS), ([, specifier]) => specifier!);
      if (specifiers.length === 0) continue;
      this.#addImports(loadedPathOf(path), specifiers);
    }
  }

  #addImports(importer: string, specifiers: readonly string[]): void {
    const config = new Tsconfig(importer, this.#entry);
    this.add(config.files);
    for (const specifier of specifiers) {
      // A name such as `@app/util` is a package, or an alias from `paths` in tsconfig.json. A
      // package has no local targets, so nothing is tracked for it.
      if (POSSIBLE_ALIAS.test(specifier)) {
        this.add(config.targetsOf(specifier).filter(isLocalFile).flatMap(pathsOfImport));
      } else if (specifier.startsWith(".")) {
        this.add(pathsOfImport(resolve(dirname(importer), specifier)));
      }
    }
  }
}
