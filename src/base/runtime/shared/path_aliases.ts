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
import { orElse } from "../../or_else.ts";
import { Tsconfig } from "./tsconfig.ts";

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
let isInstalled = false;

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

export function supportPathAliases(): void {
  if (!isInstalled) Reflect.get(globalThis, "Bun").plugin(PATH_ALIAS_PLUGIN);
  isInstalled = true;
}

/** False for the files of installed packages, and for those inside the binary. */
export function isLocalFile(path: string): boolean {
  return isAbsolute(path) && !/[/\\](?:node_modules|\$bunfs|~BUN)[/\\]/.test(path);
}

function resolveAlias({ path, importer }: Import): { path: string } | undefined {
  // An import that resolves without an alias must keep its meaning.
  if (findModule(path, importer) !== undefined) return undefined;
  for (const target of new Tsconfig(importer).targetsOf(path)) {
    const found = findModule(target, importer);
    // An alias can point to a declaration file, which has types but no code to load.
    if (found !== undefined && !TYPE_DECLARATIONS.test(found)) return { path: found };
  }
  return undefined;
}

/** Tries the rules of both `import` and `require`, because a package may support only one. */
function findModule(specifier: string, importer: string): string | undefined {
  const bun = Reflect.get(globalThis, "Bun");
  return orElse(() => bun.resolveSync(specifier, dirname(importer)), undefined) ??
    orElse(() => nodeModule.createRequire(importer).resolve(specifier), undefined);
}
