/**
 * Lets a user's module import through the path aliases of its tsconfig.json, such as `@/lib/money`,
 * when the compiled `raft` binary loads that module. A Bun plugin resolves the aliases.
 *
 * Bun could load tsconfig.json itself (`--compile-autoload-tsconfig`). But it would then apply the
 * other compiler options too, which would change how the classes in existing modules compile.
 *
 * @module
 */
import nodeModule from "node:module";
import { dirname, isAbsolute } from "node:path";
import { orElse } from "../../../base/or_else.ts";
import { loadedPathOf, Tsconfig } from "./tsconfig.ts";

interface Import {
  readonly path: string;
  readonly importer: string;
}

interface PluginBuilder {
  onResolve(on: { filter: RegExp }, find: (of: Import) => { path: string } | undefined): void;
}

/** Matches a specifier that is not relative, absolute, a URL or this library. */
export const POSSIBLE_ALIAS = /^(?!\.\.?(?:\/|$)|[/\\]|\w+:|raft(?:\/client)?$)/;

const TYPE_DECLARATIONS = /\.d\.[cm]?ts$/;

/** Prevents endless recursion: `findModule` calls Bun's resolver, which calls the plugin again. */
let isResolving = false;
/** The user's module that was imported last. Undefined until the plugin is installed. */
let entryFile: string | undefined;
/** One warning for each import whose alias was ignored in favor of a package. */
const aliasWarnings = new Set<string>();

/** Works for Bun's module loader and for its bundler. */
export const PATH_ALIAS_PLUGIN = {
  name: "path aliases",
  setup(build: PluginBuilder): void {
    build.onResolve({ filter: POSSIBLE_ALIAS }, (imported) => {
      if (isResolving || !isLocalFile(imported.importer)) return undefined;
      isResolving = true;
      try {
        return resolveAlias(imported);
      } finally {
        isResolving = false;
      }
    });
  },
};

/** Makes Bun resolve the path aliases of tsconfig.json in the user's module at `entry`. */
export function supportPathAliases(entry: string): void {
  if (entryFile === undefined) Reflect.get(globalThis, "Bun").plugin(PATH_ALIAS_PLUGIN);
  entryFile = loadedPathOf(entry);
}

/** Returns the aliases that apply to a file of the user's module. */
export function tsconfigOf(importer: string): Tsconfig {
  return new Tsconfig(importer, entryFile);
}

/**
 * Returns the warnings about ignored path aliases in all modules that this process has loaded,
 * without duplicates.
 */
export function ignoredAliasWarnings(): string[] {
  return [...aliasWarnings];
}

/**
 * True if `path` is an absolute path to one of the user's own files. False for the files of
 * installed packages, and for those inside the binary.
 */
export function isLocalFile(path: string): boolean {
  return isAbsolute(path) && !/[/\\](?:node_modules|\$bunfs|~BUN)[/\\]/.test(path);
}

function resolveAlias({ path, importer }: Import): { path: string } | undefined {
  const config = tsconfigOf(importer);
  const installed = findModule(path, importer);
  if (installed !== undefined && !config.isExplicitAlias(path)) return undefined;
  const aliased = findTarget(config.targetsOf(path), importer);
  if (aliased === undefined) return undefined;
  if (installed === undefined) return { path: aliased };
  // An import that resolves without an alias must keep its meaning. Otherwise an upgrade of the
  // binary would change the code of a state machine.
  if (installed !== aliased) {
    aliasWarnings.add(
      `The import "${path}" loads the installed package (${installed}), and not its alias in ` +
        `tsconfig.json (${aliased}): rebuild the package after each change, or use a relative import`,
    );
  }
  return undefined;
}

function findTarget(targets: readonly string[], importer: string): string | undefined {
  for (const target of targets) {
    const found = findModule(target, importer);
    // An alias can point to a declaration file, which has types but no code to load.
    if (found !== undefined && !TYPE_DECLARATIONS.test(found)) return found;
  }
  return undefined;
}

/** Tries the rules of both `import` and `require`, because a package may support only one. */
function findModule(specifier: string, importer: string): string | undefined {
  const bun = Reflect.get(globalThis, "Bun");
  return orElse(() => bun.resolveSync(specifier, dirname(importer)), undefined) ??
    orElse(() => nodeModule.createRequire(importer).resolve(specifier), undefined);
}
