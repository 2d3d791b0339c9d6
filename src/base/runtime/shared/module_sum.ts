/**
 * The checksum of a module of the user's own with all that it imports, but for this library: the
 * same on each machine, wherever the folder lies and whatever its line ends.
 *
 * @module
 */
import { readFile } from "node:fs/promises";
import { dirname, resolve } from "node:path";
import { crc32 } from "../checksum.ts";
import type { ModuleSum, UserModuleOptions } from "../process.ts";

/** The part of the global `Bun` that is used here. */
interface BunBundler {
  readonly version: string;
  build(options: object): Promise<{ readonly outputs: readonly { text(): Promise<string> }[] }>;
}

/** What a bundler would replace by its value on this machine. */
const LOCAL_NAMES = ["__dirname", "__filename", "process.env.NODE_ENV", "process.env.BUN_ENV"];

/** The comments that it keeps: those of licences. */
const KEPT_COMMENTS = /\/\*![^]*?\*\/|\/\/!.*\n/g;

/** The files that a text imports by their paths. */
const RELATIVE_IMPORTS = /\b(?:from|import|require)\s*\(?\s*["'](\.\.?\/[^"'\n]+)["']/g;

/**
 * On Bun, and so in the binary, it is that of the bundle, which has no comments, types or white
 * space; another Bun may bundle in another way. Elsewhere, and of what cannot be bundled, it is
 * that of the texts.
 */
export async function sumModule({ path, libraryName }: UserModuleOptions): Promise<ModuleSum> {
  const { Bun } = globalThis as unknown as { Bun?: BunBundler };
  const file = resolve(path);
  const bundle = Bun && await bundleOf(Bun, { file, libraryName }).catch(() => undefined);
  const way = bundle === undefined ? "text" : `bundle-${Bun!.version}`;
  const code = bundle ?? await textsOf(file, new Set());
  return { way, sum: crc32(new TextEncoder().encode(code)) };
}

async function bundleOf(
  bundler: BunBundler,
  { file, libraryName }: { readonly file: string; readonly libraryName: string },
): Promise<string> {
  const { outputs } = await bundler.build({
    entrypoints: [file],
    target: "bun",
    external: [libraryName, `${libraryName}/*`],
    minify: { whitespace: true },
    define: Object.fromEntries(LOCAL_NAMES.map((name, at) => [name, `local${at}`])),
  });
  const texts = await Promise.all(outputs.map((output) => output.text()));
  const bundle = texts.join("").replace(KEPT_COMMENTS, "");
  // A default export without a name is named for its file.
  const named = /([\w$]+_default) as default\b[^{}]*};\s*$/.exec(texts[0]!)?.[1];
  return named === undefined ? bundle : bundle.replaceAll(named, "default");
}

async function textsOf(file: string, seen: Set<string>): Promise<string> {
  if (seen.has(file)) return "";
  seen.add(file);
  // An import may stand in a comment, or leave out the ending.
  const read = await readFile(file, "utf8").catch(() => "");
  let texts = read.replace(/^\ufeff/, "").replace(/\r\n?/g, "\n");
  for (const [, path] of read.matchAll(RELATIVE_IMPORTS)) {
    texts += await textsOf(resolve(dirname(file), path!), seen);
  }
  return texts;
}
