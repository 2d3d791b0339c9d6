/**
 * Other programs on the runtime that runs a test.
 *
 * For Node a program is compiled once, with all that it imports: `tsx` does so in each process,
 * which takes longer than the program itself.
 */
import { rmSync } from "node:fs";
import { basename, join } from "node:path";
import process from "node:process";
import { fileURLToPath, pathToFileURL } from "node:url";

/** From here the packages are found that the programs import. */
const folder = fileURLToPath(
  new URL(`../../node_modules/.cache/raft-tests/${process.pid}`, import.meta.url),
);
const isNode = !("deno" in process.versions) && !("bun" in process.versions);
const compiler = isNode ? await import("esbuild") : null;
const compiled = new Map<string, string>();

/** The program as JavaScript, which is removed when this process ends. */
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
    target: "node20",
    keepNames: true,
    sourcemap: "inline",
    define: { "import.meta.url": JSON.stringify(pathToFileURL(file).href) },
  });
  compiled.set(file, outfile);
  return outfile;
}

/** How the runtime that runs this test runs another file: a program and its first arguments. */
export function runtimeCommand(file: string): [program: string, ...words: string[]] {
  if ("deno" in process.versions) return [process.execPath, "run", "-A", "--no-check", file];
  if ("bun" in process.versions) return [process.execPath, file];
  return [process.execPath, "--enable-source-maps", compile(file)];
}
