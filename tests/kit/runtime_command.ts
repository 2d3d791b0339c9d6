/**
 * Runs other programs on the current runtime. For Node, each program is bundled once, because `tsx`
 * would recompile it in every process, which takes longer than running it.
 */
import { rmSync } from "node:fs";
import { basename, join } from "node:path";
import process from "node:process";
import { fileURLToPath, pathToFileURL } from "node:url";

/** Inside node_modules, so that the bundles can resolve their package imports. */
const folder = fileURLToPath(
  new URL(`../../node_modules/.cache/raft-tests/${process.pid}`, import.meta.url),
);
const isNode = !("deno" in process.versions) && !("bun" in process.versions);
const compiler = isNode ? await import("esbuild") : null;
const compiled = new Map<string, string>();

/** Bundles the program. The output is deleted when this process exits. */
function compile(file: string): string {
  const known = compiled.get(file);
  if (known !== undefined) return known;
  if (compiled.size === 0) {
    process.once("exit", () => rmSync(folder, { recursive: true, force: true }));
  }
  const outfile = join(folder, `${basename(file, ".ts")}.mjs`);
  compiler!.buildSync({
    entryPoints: [file],
    outfile,
    bundle: true,
    packages: "external",
    platform: "node",
    format: "esm",
    target: "node26",
    keepNames: true,
    sourcemap: "inline",
    define: { "import.meta.url": JSON.stringify(pathToFileURL(file).href) },
  });
  compiled.set(file, outfile);
  return outfile;
}

/** The command line that runs `file` on the current runtime. */
export function runtimeCommand(file: string): [program: string, ...words: string[]] {
  if ("deno" in process.versions) return [process.execPath, "run", "-A", "--no-check", file];
  if ("bun" in process.versions) return [process.execPath, file];
  return [process.execPath, "--enable-source-maps", compile(file)];
}
