/**
 * The import of a module of the user's own into this process: TypeScript too where the runtime
 * reads it, as the compiled binary does.
 *
 * @module
 */
import { resolve } from "node:path";
import { pathToFileURL } from "node:url";
import type { UserModuleOptions } from "../process.ts";
import { checkReachable } from "./working_directory.ts";

/** The part of the global `Bun` that is used here. */
interface BunPlugins {
  plugin(plugin: {
    readonly name: string;
    setup(build: {
      module(name: string, load: () => Promise<{ exports: object; loader: "object" }>): void;
    }): void;
  }): void;
}

/**
 * Imports the module. On Bun, and so in the binary, it gets this very library by its name; on Node
 * and Deno the one that is installed beside it.
 *
 * @returns What it exports, by name.
 */
export async function importUserModule(
  { path, libraryName, library, copy }: UserModuleOptions,
): Promise<Readonly<Record<string, unknown>>> {
  checkReachable(path);
  if ("Bun" in globalThis) {
    const { Bun } = globalThis as unknown as { Bun: BunPlugins };
    const load = async () => ({ exports: await library(), loader: "object" as const });
    Bun.plugin({ name: libraryName, setup: (build) => build.module(libraryName, load) });
  }
  const { href } = pathToFileURL(resolve(path));
  if (copy === undefined) return await import(href);
  // Bun drops the query of a URL, and keeps that of a path.
  return await import(`${"Bun" in globalThis ? resolve(path) : href}?copy=${copy}`);
}
