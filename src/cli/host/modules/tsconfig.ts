/**
 * Reads the path aliases (`paths` and `baseUrl`) that apply to a source file, by TypeScript's rules.
 *
 * For example, with `"paths": { "@/*": ["./src/*"] }` in /app/tsconfig.json, the import `@/money`
 * has the _target_ /app/src/money.
 *
 * @module
 */
import { parse, type ParseError, printParseErrorCode } from "jsonc-parser";
import { existsSync, readFileSync, realpathSync, statSync } from "node:fs";
import nodeModule from "node:module";
import { dirname, isAbsolute, join, resolve, sep } from "node:path";
import { decodeLeniently } from "../../../base/text/decode_text.ts";
import { describeJsonFault } from "../../../base/text/json_fault.ts";
import { orElse } from "../../../base/or_else.ts";

/** TypeScript accepts comments, trailing commas and an empty file. */
const SYNTAX = { allowTrailingComma: true, allowEmptyContent: true };

interface ConfigJson {
  readonly extends?: unknown;
  readonly include?: unknown;
  readonly files?: unknown;
  readonly references?: readonly ({ readonly path?: unknown } | null)[];
  readonly compilerOptions?: { readonly baseUrl?: unknown; readonly paths?: unknown };
}

interface ConfigFile {
  readonly folder: string;
  readonly json: ConfigJson;
}

/** A configuration, followed by those that it extends. The first one that has an option sets it. */
type Project = readonly ConfigFile[];

export class Tsconfig {
  /** Every path that can affect the aliases, including those at which no file exists yet. */
  readonly files: string[] = [];
  /**
   * Describes each configuration that could not be read. These errors are not thrown, because the
   * imports may resolve without that file.
   */
  readonly faults: string[] = [];
  readonly #project: Project;

  /**
   * Both paths are absolute. If `source` has no configuration in or above its folder, it uses that
   * of the program's `entry` file.
   */
  constructor(source: string, entry?: string) {
    const own = this.#findProject(source);
    this.#project = own.length > 0 || entry === undefined ? own : this.#findProject(entry);
  }

  /** Returns the paths that `specifier` may stand for, in order. They may lack an extension. */
  targetsOf(specifier: string): string[] {
    const project = this.#project;
    const baseUrl = optionOf(project, "baseUrl");
    const paths = optionOf(project, "paths");
    const base = typeof baseUrl?.value === "string"
      ? resolvePath(project, baseUrl.folder, baseUrl.value)
      : undefined;
    // Without `baseUrl`, a target is relative to the file that sets `paths`.
    const mapped = matchPaths(asObject(paths?.value), specifier)
      .map((target) => resolvePath(project, base ?? paths!.folder, target));
    return base === undefined ? mapped : [...mapped, resolve(base, specifier)];
  }

  /** True if `specifier` refers to a file of the project, and not to a package. */
  isAlias(specifier: string): boolean {
    // `baseUrl` and the pattern "*" match every package name too, so such a match proves nothing.
    // It counts only if the first segment, such as `lib` in `lib/money`, exists in the project.
    if (this.isExplicitAlias(specifier)) return true;
    const firstSegment = specifier.split("/")[0]!;
    return this.targetsOf(firstSegment).some((folder) => existsSync(folder));
  }

  /** True if `specifier` matches a pattern in `paths` other than "*". */
  isExplicitAlias(specifier: string): boolean {
    const patterns = { ...asObject(optionOf(this.#project, "paths")?.value) };
    delete patterns["*"];
    return matchPaths(patterns, specifier).length > 0;
  }

  #findProject(source: string): Project {
    const nearest = this.#findNearest(dirname(source));
    const project = nearest === undefined ? [] : this.#readProject(nearest);
    // In some templates, such as Vite's, the nearest file only lists `references`. A referenced
    // project that has aliases for `source` therefore takes precedence.
    return this.#readReferences(project).find((other) => hasAliasesFor(other, source)) ?? project;
  }

  /** Also adds all candidates to `files`, because creating one may change the result. */
  #firstFile(candidates: readonly string[]): string | undefined {
    this.files.push(...candidates);
    return candidates.find((path) => orElse(() => statSync(path).isFile(), false));
  }

  #findNearest(folder: string): string | undefined {
    const found = this.#firstFile([join(folder, "tsconfig.json"), join(folder, "jsconfig.json")]);
    const isRoot = dirname(folder) === folder;
    return found !== undefined || isRoot ? found : this.#findNearest(dirname(folder));
  }

  #readProject(file: string, extendedBy: readonly string[] = []): Project {
    if (extendedBy.includes(file)) {
      this.faults.push(`${file} extends itself`);
      return [];
    }
    const json = this.#readJson(file);
    // In `extends`, the last base takes precedence. In a `Project`, the first does, hence
    // `reverse`.
    const bases = stringsOf(json.extends).reverse().flatMap((name) => {
      const base = this.#firstFile(pathsOfBase(file, name.replaceAll("\\", "/")));
      if (base !== undefined) return this.#readProject(base, [...extendedBy, file]);
      this.faults.push(`${file} extends "${name}", which does not exist`);
      return [];
    });
    return [{ folder: dirname(file), json }, ...bases];
  }

  #readReferences(project: Project): Project[] {
    // `references` is not inherited through `extends`, so only the first configuration counts.
    const references = [project[0]?.json.references].flat();
    return stringsOf(references.map((reference) => reference?.path)).map((name) => {
      const path = resolvePath(project, project[0]!.folder, name);
      const file = this.#firstFile([path, join(path, "tsconfig.json")]);
      return file === undefined ? [] : this.#readProject(file);
    });
  }

  #readJson(file: string): ConfigJson {
    let text = "{}";
    try {
      text = decodeLeniently(readFileSync(file));
      const errors: ParseError[] = [];
      const json: unknown = parse(text, errors, SYNTAX);
      if (errors[0] !== undefined) throw new SyntaxError(printParseErrorCode(errors[0].error));
      return Object(json);
    } catch (error) {
      this.faults.push(`cannot read ${file}: ${describeJsonFault(text, error, SYNTAX)}`);
      return {};
    }
  }
}

/** Returns the path under which the runtime loads a file. The file may be missing. */
export function loadedPathOf(path: string): string {
  return orElse(() => realpathSync(path), resolve(path));
}

/** The JSON is not validated, so an option can be missing or have any type. */
function asObject(value: unknown): Record<string, unknown> {
  return Object(value);
}

/** Accepts one string or a list, and ignores all other values. */
function stringsOf(value: unknown): string[] {
  return [value].flat().filter((item) => typeof item === "string");
}

function optionOf(
  project: Project,
  name: "baseUrl" | "paths",
): { readonly folder: string; readonly value: unknown } | undefined {
  return project.map(({ folder, json }) => ({ folder, value: json.compilerOptions?.[name] }))
    .find(({ value }) => value !== undefined);
}

function resolvePath(project: Project, folder: string, path: string): string {
  // TypeScript's `${configDir}` means the project's own folder, even in a file that it extends.
  const expanded = path.replaceAll("\\", "/").replace("${configDir}", () => project[0]!.folder);
  return resolve(folder, expanded);
}

/** Returns the files that `"extends": name` in `file` may refer to. */
function pathsOfBase(file: string, name: string): string[] {
  const completed = [name, `${name}.json`, `${name}/tsconfig.json`];
  const isPackage = !name.startsWith(".") && !isAbsolute(name);
  if (!isPackage) return completed.map((path) => resolve(dirname(file), path));
  const require = nodeModule.createRequire(file);
  // The filter drops failed lookups, and a package name that resolves to the package's code.
  return completed.map((path) => orElse(() => require.resolve(path), ""))
    .filter((path) => path.endsWith(".json"));
}

/**
 * True if the project has aliases, and its `include` or `files` covers `source`. Globs are only
 * approximated by the part before the first wildcard: `src/*.ts` covers everything in `src`.
 */
function hasAliasesFor(project: Project, source: string): boolean {
  if (!optionOf(project, "paths") && !optionOf(project, "baseUrl")) return false;
  const { folder, json } = project.find(({ json }) => json.include ?? json.files) ?? project[0]!;
  // A project that lists nothing covers its whole folder.
  const listed = json.include ?? json.files ?? ".";
  return [...stringsOf(listed), ...stringsOf(json.files)].some((pattern) => {
    const beforeWildcard = pattern.replace(/\*.*/, "");
    const path = resolvePath(project, folder, beforeWildcard);
    return source === path || source.startsWith(path + sep);
  });
}

/** An exact pattern wins. Otherwise, the pattern with the longest text before its `*` does. */
function matchPaths(paths: Record<string, unknown>, specifier: string): string[] {
  if (Object.hasOwn(paths, specifier)) return stringsOf(paths[specifier]);
  const patterns = Object.keys(paths).filter((pattern) => pattern.includes("*"))
    .sort((left, right) => right.indexOf("*") - left.indexOf("*"));
  for (const pattern of patterns) {
    const [prefix = "", suffix = ""] = pattern.split("*");
    const rest = specifier.slice(prefix.length);
    if (!specifier.startsWith(prefix) || !rest.endsWith(suffix)) continue;
    const matched = rest.slice(0, rest.length - suffix.length);
    return stringsOf(paths[pattern]).map((target) => target.replace("*", () => matched));
  }
  return [];
}
