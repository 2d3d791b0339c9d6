/**
 * Computes a checksum of a user's module and its imports, excluding this library. The checksum is
 * the same on every host, regardless of the module's directory and line endings.
 *
 * @module
 */
import { readFile } from "node:fs/promises";
import { dirname, resolve } from "node:path";
import { crc32 } from "../../../base/crypto/checksum.ts";
import type { ModuleChecksum, UserModuleOptions } from "../../../base/runtime/process.ts";
import { isCompiledBinary } from "../process/engine_settings.ts";
import { PATH_ALIAS_PLUGIN } from "./path_aliases.ts";

interface BunBundler {
  readonly version: string;
  build(options: object): Promise<{ readonly outputs: readonly { text(): Promise<string> }[] }>;
}

/** Names that the bundler would otherwise replace with host-specific values. */
const LOCAL_NAMES = ["__dirname", "__filename", "process.env.NODE_ENV", "process.env.BUN_ENV"];

/** Matches the license comments that the bundler preserves. */
const KEPT_COMMENTS = /\/\*![^]*?\*\/|\/\/!.*\n/g;

const RELATIVE_IMPORTS = /\b(?:from|import|require)\s*\(?\s*["'](\.\.?\/[^"'\n]+)["']/g;

/**
 * Computes a checksum of a user's module and its local imports. On Bun, the checksum covers the
 * bundled code without comments, types or whitespace, and may differ between Bun versions.
 * Otherwise, or if bundling fails, it covers the source text.
 */
export async function checksumModule(
  { path, libraryName }: UserModuleOptions,
): Promise<ModuleChecksum> {
  const { Bun } = globalThis as unknown as { Bun?: BunBundler };
  const file = resolve(path);
  const bundle = Bun && await bundleModule(Bun, { file, libraryName }).catch(() => undefined);
  const way = bundle === undefined ? "text" : `bundle-${Bun!.version}`;
  const code = bundle ?? await readSourceWithImports(file, new Set());
  return { way, sum: crc32(new TextEncoder().encode(code)) };
}

async function bundleModule(
  bundler: BunBundler,
  { file, libraryName }: { readonly file: string; readonly libraryName: string },
): Promise<string> {
  const { outputs } = await bundler.build({
    entrypoints: [file],
    target: "bun",
    external: [libraryName, `${libraryName}/*`],
    plugins: isCompiledBinary() ? [PATH_ALIAS_PLUGIN] : [],
    minify: { whitespace: true },
    define: Object.fromEntries(LOCAL_NAMES.map((name, at) => [name, `local${at}`])),
  });
  const texts = await Promise.all(outputs.map((output) => output.text()));
  const bundle = texts.join("").replace(KEPT_COMMENTS, "");
  // The bundler names an anonymous default export after its file, which must not affect the sum.
  const named = /([\w$]+_default) as default\b[^{}]*};\s*$/.exec(texts[0]!)?.[1];
  return named === undefined ? bundle : bundle.replaceAll(named, "default");
}

async function readSourceWithImports(file: string, seen: Set<string>): Promise<string> {
  if (seen.has(file)) return "";
  seen.add(file);
  // The file may not exist, because the import can be in a comment or omit the file extension.
  const read = await readFile(file, "utf8").catch(() => "");
  let texts = read.replace(/^\ufeff/, "").replace(/\r\n?/g, "\n");
  for (const [, path] of read.matchAll(RELATIVE_IMPORTS)) {
    texts += await readSourceWithImports(resolve(dirname(file), path!), seen);
  }
  return texts;
}
