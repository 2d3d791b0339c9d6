/**
 * Imports a user's module, which may be TypeScript if the runtime supports that.
 *
 * @module
 */
import { resolve } from "node:path";
import { pathToFileURL } from "node:url";
import type { UserModuleOptions } from "../../../base/runtime/process.ts";
import { isCompiledBinary } from "../process/engine_settings.ts";
import { supportPathAliases } from "./path_aliases.ts";
import { supportFork } from "./trimmed_binary.ts";
import { checkPathResolvable } from "../../../adapters/working_directory.ts";

interface BunPlugins {
  plugin(plugin: {
    readonly name: string;
    setup(build: {
      module(name: string, load: () => Promise<{ exports: object; loader: "object" }>): void;
    }): void;
  }): void;
}

/**
 * Imports the user's module at `path`, and returns its exports. On Bun, an import of `libraryName`
 * or of its entry `client` resolves to the running copy of this library. On Node and Deno it
 * resolves to the installed package.
 */
export async function importUserModule(
  { path, libraryName, loadLibrary, copy }: UserModuleOptions,
): Promise<Readonly<Record<string, unknown>>> {
  checkPathResolvable(path);
  supportFork();
  if (isCompiledBinary()) supportPathAliases(path);
  if ("Bun" in globalThis) {
    const { Bun } = globalThis as unknown as { Bun: BunPlugins };
    const provide = (name: string, entry?: "client"): void => {
      const load = async () => ({ exports: await loadLibrary(entry), loader: "object" as const });
      Bun.plugin({ name, setup: (build) => build.module(name, load) });
    };
    provide(libraryName);
    provide(`${libraryName}/client`, "client");
  }
  const { href } = pathToFileURL(resolve(path));
  if (copy === undefined) return await import(href);
  // The query string forces a new evaluation. Bun drops it from a URL but keeps it in a path.
  return await import(`${"Bun" in globalThis ? resolve(path) : href}?copy=${copy}`);
}
