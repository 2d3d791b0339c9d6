/**
 * Detects changes to a module and its local imports. The caller polls, because file events miss
 * editors that replace a file, and folders that are shared with a container.
 *
 * @module
 */
import { readFileSync, realpathSync, statSync } from "node:fs";
import nodeModule from "node:module";
import { dirname, isAbsolute, resolve } from "node:path";
import { orElse } from "../../or_else.ts";
import { RELATIVE_IMPORTS } from "./module_sum.ts";

const EXTENSIONS = [".ts", ".tsx", ".mts", ".js", ".jsx", ".mjs", ".cjs", ".json"];

/** Returns an empty string unless `path` is a file. */
function versionOf(path: string): string {
  const found = orElse(() => statSync(path, { throwIfNoEntry: false }), undefined);
  return found?.isFile() ? `${found.ino} ${found.size} ${found.mtimeMs}` : "";
}

/** If the imported file does not exist yet, returns every path at which it may appear. */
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
  return Object.keys(nodeModule.createRequire(resolve(from)).cache)
    .filter((path) => isAbsolute(path) && !/[/\\](?:node_modules|\$bunfs)[/\\]/.test(path));
}

export class SourceFiles {
  readonly #versions = new Map<string, string>();

  constructor(paths: readonly string[]) {
    this.add(paths);
  }

  /** True if a file has changed since it was added. */
  get hasChanged(): boolean {
    return [...this.#versions].some(([path, version]) => versionOf(path) !== version);
  }

  /** Finds imports in the text, so that it also works for a module that does not load. */
  add(paths: readonly string[]): void {
    for (const path of paths) {
      if (this.#versions.has(path)) continue;
      this.#versions.set(path, versionOf(path));
      const folder = dirname(orElse(() => realpathSync(path), path));
      const text = orElse(() => readFileSync(path, "utf8"), "");
      for (const [, imported] of text.matchAll(RELATIVE_IMPORTS)) {
        this.add(pathsOfImport(resolve(folder, imported!)));
      }
    }
  }
}
