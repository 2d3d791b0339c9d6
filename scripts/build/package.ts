/**
 * Builds dist/package, which the npm package ships instead of the sources. It contains JavaScript
 * and declarations for the exports of package.json, and the CLI for Node.
 *
 * Usage: npm pack
 *
 * npm runs this script before packing and removes dist/package afterwards. A checkout imports the
 * sources through entry/package.json, which is not packed. Packing therefore rewrites no file, and
 * the leftovers of an interrupted `npm pack` are never imported.
 *
 * The library is built as ES modules and as CommonJS. A process must load only one of the two, or
 * `instanceof` fails. Both `import` and `require` therefore resolve to "#built/" in package.json,
 * whose conditions depend only on the loader. Loaders that can require ES modules get ES modules:
 * Node, bundlers, Bun and Deno. Jest gets CommonJS through the "node-addons" condition. "node"
 * would also match bundlers, which cannot put CommonJS into an ES module bundle.
 *
 * Dependencies are bundled, so the package has none. An installed capnp-ts would not work: it loads
 * tslib, which defines 31 globals, and `debug`, which loads Node's modules in a way that fails in
 * bundled ES modules.
 */
import { build, type BuildOptions, type Plugin, transform } from "esbuild";
import { spawnSync } from "node:child_process";
import { mkdirSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { isBuiltin } from "node:module";
import { dirname, join, relative } from "node:path";
import { fileURLToPath } from "node:url";
import { rollup } from "rollup";
import { dts } from "rollup-plugin-dts";
import { buildConstants, currentCommit } from "./build_constants.ts";
import { REQUIRED_ALIASES } from "./bundler_aliases.ts";
import { licenseNotices } from "./license_notices.ts";
import { publicMembers } from "./public_members.ts";
import { readOptions } from "../command_line.ts";

const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))));
const target = join(root, "dist", "package");
const commonJs = join(target, "commonjs");

/** The entry points that package.json exports. */
const library = {
  mod: join(root, "mod.ts"),
  client: join(root, "client.ts"),
  sql: join(root, "src/server/sql/mod.ts"),
  testing: join(root, "src/tools/testing/mod.ts"),
  "hard_state_contract": join(root, "src/tools/testing/hard_state_contract.ts"),
  "log_contract": join(root, "src/tools/testing/log_contract.ts"),
  "runtime_contract": join(root, "src/tools/testing/runtime_contract.ts"),
  "snapshot_contract": join(root, "src/tools/testing/snapshot_contract.ts"),
  "state_machine_contract": join(root, "src/tools/testing/state_machine_contract.ts"),
};

/**
 * Separate entry points put the clients into their own chunks, so that a bundler can drop the rest
 * of the library.
 */
const clients = {
  "library/raft_client": join(root, "src/client/raft_client.ts"),
  "library/key_value_client": join(root, "src/client/key_value/key_value_client.ts"),
  "library/typed_machine": join(root, "src/stores/typed/define_state_machine.ts"),
};

/** Replaces the `debug` package with a no-op logger. */
const withoutDebug: Plugin = {
  name: "without_debug",
  setup(steps) {
    steps.onResolve({ filter: /^debug$/ }, ({ path }) => ({ path, namespace: "silent" }));
    steps.onLoad({ filter: /.*/, namespace: "silent" }, () => ({
      contents: "module.exports = Object.assign(() => () => {}, { formatters: {} });",
    }));
  },
};

/**
 * Converts each `require` of a Node module in a dependency to an `import`, because ES modules have
 * no `require`. Unlike `createRequire`, the result also works after an application has bundled it.
 */
const importedBuiltins: Plugin = {
  name: "imported_builtins",
  setup(steps) {
    steps.onResolve(
      { filter: /^[\w:/]+$/ },
      ({ path, kind }) =>
        kind === "require-call" && isBuiltin(path)
          ? { path: path.replace(/^node:/, ""), namespace: "builtin" }
          : null,
    );
    steps.onLoad({ filter: /.*/, namespace: "builtin" }, ({ path }) => ({
      contents: `import builtin from "node:${path}"; module.exports = builtin;`,
    }));
  },
};

const common = {
  absWorkingDir: root,
  bundle: true,
  platform: "node",
  // An unsupported runtime must be able to parse the package, which then names the needed version.
  supported: { using: false },
  metafile: true,
  alias: {
    // This leaves out the RPC code, which is unused.
    "capnp-ts": "capnp-ts/src/serialization/index.js",
    ...REQUIRED_ALIASES,
    // This build of tslib defines no globals.
    tslib: "tslib/tslib.es6.mjs",
  },
  plugins: [withoutDebug],
} as const satisfies BuildOptions;

const esModules = { ...common, outdir: target, splitting: true, format: "esm" } as const;

/** Builds the JavaScript and returns the paths of its input files. */
async function buildScripts(): Promise<string[]> {
  const parts = await Promise.all([
    build({
      ...esModules,
      entryPoints: { ...library, ...clients },
      chunkNames: "library/[name]-[hash]",
      plugins: [...common.plugins, importedBuiltins],
    }),
    build({
      ...esModules,
      entryPoints: { cli: "cli.ts" },
      chunkNames: "cli/[name]-[hash]",
      minify: true,
      define: buildConstants(root, currentCommit(root)),
      // Some dependencies of the CLI load Node's modules with `require`.
      banner: {
        js: 'import { createRequire } from "node:module";' +
          "const require = createRequire(import.meta.url);",
      },
    }),
  ]);
  await mergeChunks();
  await buildCommonJs();
  return parts.flatMap(({ metafile }) => Object.keys(metafile.inputs));
}

/**
 * Merges the chunks that are always loaded together, because each file costs Node more than its
 * code does. esbuild makes a chunk of all code that a lazy module shares with its importer.
 */
async function mergeChunks(): Promise<void> {
  const names = Object.keys({ ...library, ...clients });
  const bundle = await rollup({
    input: Object.fromEntries(names.map((name) => [name, join(target, `${name}.js`)])),
    external: isRuntimeModule,
    treeshake: false,
    plugins: [{ name: "ascii_only", renderChunk: escapeNonAscii }],
  });
  rmSync(join(target, "library"), { recursive: true });
  const chunkFileNames = "library/[name]-[hash].js";
  await bundle.write({ dir: target, chunkFileNames, hoistTransitiveImports: false });
}

/**
 * Escapes the characters that esbuild has left in comments. After one such character, V8 can need
 * two bytes for every character of the file.
 */
function escapeNonAscii(code: string): string {
  const escape = (unit: string): string => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;
  return code.replaceAll(/[\x80-\uffff]/g, escape);
}

function isRuntimeModule(path: string): boolean {
  return isBuiltin(path) || path.startsWith("bun:");
}

/**
 * Converts each file of the ES module build to CommonJS, because esbuild cannot split CommonJS. An
 * entry point then loads the same code in both formats.
 */
async function buildCommonJs(): Promise<void> {
  const bundle = await rollup({
    input: Object.keys(library).map((name) => join(target, `${name}.js`)),
    external: isRuntimeModule,
    treeshake: false,
  });
  const { output } = await bundle.generate({
    format: "cjs",
    preserveModules: true,
    preserveModulesRoot: target,
    entryFileNames: "[name].cjs",
    exports: "named",
    // Jest has no `import()` without a flag.
    dynamicImportInCjs: false,
  });
  mkdirSync(join(commonJs, "library"), { recursive: true });
  for (const file of output) {
    if (file.type !== "chunk") continue;
    // Keep names for stack traces. Keep lines short, because Node prints the line that throws.
    const options = { minify: true, keepNames: true, lineLimit: 500 };
    const { code } = await transform(file.code, { ...options, format: "cjs" });
    writeFileSync(join(commonJs, file.fileName), code);
  }
}

/**
 * Writes a declaration file into `folder` for each module of the library. The native compiler does
 * this much faster than the bundler.
 */
function writeDeclarations(folder: string): void {
  const project = join(folder, "tsconfig.json");
  const config = {
    extends: join(root, "tsconfig.json"),
    compilerOptions: { rootDir: root },
    files: Object.values(library),
    include: [],
  };
  mkdirSync(folder, { recursive: true });
  writeFileSync(project, JSON.stringify(config));
  const emit = ["--noEmit", "false", "--declaration", "--emitDeclarationOnly", "--outDir", folder];
  // The test suite checks the types, so this step only emits them.
  const args = [join(root, "node_modules/typescript/bin/tsc"), "-p", project, "--noCheck"];
  const { status, stdout } = spawnSync("node", [...args, ...emit], { encoding: "utf8" });
  if (status !== 0) throw new Error(`Cannot write the declarations: ${stdout}`);
}

/**
 * Bundles the declarations, which must not depend on other packages. They are written for CommonJS,
 * because ES modules can re-export CommonJS but not the reverse.
 */
async function buildDeclarations(): Promise<void> {
  const folder = join(target, "single");
  writeDeclarations(folder);
  const entries = Object.entries(library).map(([name, path]) =>
    [name, join(folder, relative(root, path).replace(/\.ts$/, ".d.ts"))] as const
  );
  const bundle = await rollup({
    input: Object.fromEntries(entries),
    plugins: [
      publicMembers,
      dts({ tsconfig: join(root, "tsconfig.json"), compilerOptions: { noCheck: true } }),
    ],
    onwarn(warning) {
      // Types from another package would be missing where this package is installed.
      if (warning.code === "UNRESOLVED_IMPORT") throw new Error(warning.message);
    },
  });
  await bundle.write({
    dir: commonJs,
    // Projects that target ES2022 have no type for `Symbol.asyncDispose`.
    banner: `/// <reference lib="esnext.disposable" />`,
    entryFileNames: "[name].d.cts",
    chunkFileNames: ({ name }) => `library/${name.replace(/\.d$/, "")}.d.cts`,
  });
  for (const name of Object.keys(library)) {
    writeFileSync(join(target, `${name}.d.ts`), `export * from "./commonjs/${name}.cjs";\n`);
  }
  rmSync(folder, { recursive: true });
}

/** Prints the size of the built files, and of a minified bundle that uses only `RaftClient`. */
async function printSizes(): Promise<void> {
  const builtBytes = readdirSync(target, { recursive: true, encoding: "utf8" })
    .map((name) => statSync(join(target, name)))
    .reduce((sum, file) => sum + (file.isFile() ? file.size : 0), 0);
  const { outputFiles } = await build({
    stdin: { contents: 'export { RaftClient } from "./mod.js";', resolveDir: target },
    bundle: true,
    minify: true,
    format: "esm",
    platform: "node",
    write: false,
    // esbuild warns about each import that "sideEffects" in package.json lets it drop.
    logLevel: "error",
  });
  const built = `dist/package ${(builtBytes / 2 ** 20).toFixed(2)} MiB`;
  const client = `minified client ${(outputFiles[0]!.contents.length / 1024).toFixed(0)} KiB`;
  // Callers of `npm pack --silent` read the name of the archive from stdout.
  console.error(`size: ${built}, ${client}`);
}

readOptions(import.meta.url, {});
rmSync(target, { recursive: true, force: true });
writeFileSync(join(target, "LICENSES.txt"), licenseNotices(root, await buildScripts()));
await buildDeclarations();
await printSizes();
