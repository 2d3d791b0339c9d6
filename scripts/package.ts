/**
 * Builds what the npm package carries in place of the sources: dist/package, with JavaScript and
 * declarations of what package.json exports, and the command line for Node.
 *
 * Usage: npm pack
 *
 * npm runs this before it packs, and takes dist/package away afterwards: a checkout uses its
 * sources. entry/ chooses: the package.json there, which is not packed, leads to them. So nothing
 * is rewritten while npm packs, and what an interrupted `npm pack` leaves behind is never imported.
 *
 * The library is there twice, as ES modules and as CommonJS, and a process must get one of them, or
 * `instanceof` fails. So `import` and `require` both lead to "#built/" of package.json, where the
 * conditions ask who loads, not how. Whoever can require ES modules gets those: Node from 20.19 and
 * 22.12 on, bundlers, Bun and Deno. Older Node and Jest get CommonJS. They are known by
 * "node-addons", for bundlers say "node" too, and cannot put CommonJS into a bundle of ES modules.
 *
 * The libraries are built in, so the package depends on no other. Of capnp-ts it could not use an
 * installed one: it loads tslib, which writes 31 names into the globals of whoever imports it, and
 * `debug`, which asks for Node's modules in a way that bundled ES modules do not know.
 */
import { build, type BuildOptions, type Metafile, type Plugin } from "esbuild";
import { spawnSync } from "node:child_process";
import { mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { fileURLToPath } from "node:url";
import { rollup } from "rollup";
import { dts } from "rollup-plugin-dts";
import { buildConstants, currentCommit } from "./build_constants.ts";
import { readOptions } from "./command_line.ts";

const root = dirname(dirname(fileURLToPath(import.meta.url)));
const target = join(root, "dist", "package");
const commonJs = join(target, "commonjs");

/** What package.json exports, by the names that it has there. */
const library = {
  mod: join(root, "mod.ts"),
  testing: join(root, "src/tools/testing/mod.ts"),
  "hard_state_contract": join(root, "src/tools/testing/hard_state_contract.ts"),
  "log_contract": join(root, "src/tools/testing/log_contract.ts"),
  "runtime_contract": join(root, "src/tools/testing/runtime_contract.ts"),
  "snapshot_contract": join(root, "src/tools/testing/snapshot_contract.ts"),
  "state_machine_contract": join(root, "src/tools/testing/state_machine_contract.ts"),
};

/**
 * What clients are made of. As entries of their own they come into files without the rest of the
 * library, which bundlers leave out where nobody uses it.
 */
const clients = {
  "library/raft_client": join(root, "src/client/raft_client.ts"),
  "library/key_value_client": join(root, "src/client/key_value/key_value_client.ts"),
};

/** Puts a logger that says nothing in the place of `debug`. */
const withoutDebug: Plugin = {
  name: "without_debug",
  setup(steps) {
    steps.onResolve({ filter: /^debug$/ }, ({ path }) => ({ path, namespace: "silent" }));
    steps.onLoad({ filter: /.*/, namespace: "silent" }, () => ({
      contents: "module.exports = Object.assign(() => () => {}, { formatters: {} });",
    }));
  },
};

const common = {
  absWorkingDir: root,
  bundle: true,
  platform: "node",
  target: "node20.15",
  metafile: true,
  alias: {
    // Without remote calls, which nobody makes.
    "capnp-ts": "capnp-ts/src/serialization/index.js",
    // The form that keeps to itself.
    tslib: "tslib/tslib.es6.mjs",
  },
  plugins: [withoutDebug],
} as const satisfies BuildOptions;

const esModules = { ...common, outdir: target, splitting: true, format: "esm" } as const;

/** Builds the JavaScript; returns the files that it was made of. */
async function buildScripts(): Promise<string[]> {
  const parts = await Promise.all([
    build({
      ...esModules,
      entryPoints: { ...library, ...clients },
      chunkNames: "library/[name]-[hash]",
    }),
    build({
      ...esModules,
      entryPoints: { cli: "cli.ts" },
      chunkNames: "cli/[name]-[hash]",
      minify: true,
      define: buildConstants(root, currentCommit(root)),
      // Some libraries of the command line ask for Node's modules as CommonJS does.
      banner: {
        js: 'import { createRequire } from "node:module";' +
          "const require = createRequire(import.meta.url);",
      },
    }),
  ]);
  await buildCommonJs(parts[0].metafile);
  return parts.flatMap(({ metafile }) => Object.keys(metafile.inputs));
}

/**
 * Builds the library as CommonJS. esbuild splits none, so all entries share one file, whose modules
 * run when they are first asked for.
 *
 * @param modules What was built as ES modules, which tells the names of each entry.
 */
async function buildCommonJs(modules: Metafile): Promise<void> {
  const loaders = Object.entries(library).map(([name, path]) =>
    `exports.${name} = () => require(${JSON.stringify(path)});`
  );
  await build({
    ...common,
    stdin: { contents: `"use strict";${loaders.join("")}`, resolveDir: root },
    outfile: join(commonJs, "library.cjs"),
    format: "cjs",
    // Jest has no `import()` without a flag.
    supported: { "dynamic-import": false },
    // Names stay, for stack traces; and lines short, as Node prints the one that throws.
    minify: true,
    keepNames: true,
    lineLimit: 500,
  });
  for (const name of Object.keys(library)) {
    // One by one: Node reads from the text which names an `import` may ask for.
    const lines = modules.outputs[`dist/package/${name}.js`]!.exports
      .map((symbol) => `exports.${symbol} = entry.${symbol};\n`);
    const head = `const entry = require("./library.cjs").${name}();\n`;
    writeFileSync(join(commonJs, `${name}.cjs`), head + lines.join(""));
  }
}

/**
 * Writes a declaration for each file that the library imports. The native compiler does that in a
 * fraction of the time that the bundler would take.
 *
 * @param folder The output folder.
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
  // The gate checks the types; here they are only printed.
  const words = [join(root, "node_modules/typescript-native/bin/tsc"), "-p", project, "--noCheck"];
  const { status, stdout } = spawnSync("node", [...words, ...emit], { encoding: "utf8" });
  if (status !== 0) throw new Error(`Cannot write the declarations: ${stdout}`);
}

/**
 * Builds the declarations, with what others of them need, and nothing of other packages. They are
 * those of CommonJS, which ES modules can hand on, but not the other way round.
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
      dts({ tsconfig: join(root, "tsconfig.json"), compilerOptions: { noCheck: true } }),
    ],
    onwarn(warning) {
      // What comes from another package would be missing where this one is installed.
      if (warning.code === "UNRESOLVED_IMPORT") throw new Error(warning.message);
    },
  });
  await bundle.write({
    dir: commonJs,
    // Programs for ES2022 have no `Symbol.asyncDispose` by themselves.
    banner: `/// <reference lib="esnext.disposable" />`,
    entryFileNames: "[name].d.cts",
    chunkFileNames: ({ name }) => `library/${name.replace(/\.d$/, "")}.d.cts`,
  });
  for (const name of Object.keys(library)) {
    writeFileSync(join(target, `${name}.d.ts`), `export * from "./commonjs/${name}.cjs";\n`);
  }
  rmSync(folder, { recursive: true });
}

/** The licences of the libraries that are built in. */
function writeLicenses(files: readonly string[]): void {
  const folders = files.flatMap((file) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file) ?? []);
  const texts = [...new Set(folders)].map((folder) => {
    const { name, version, license } = JSON.parse(
      readFileSync(join(root, folder, "package.json"), "utf8"),
    );
    const file = readdirSync(join(root, folder)).find((entry) => /^licen[cs]e/i.test(entry));
    const text = file === undefined ? "" : `\n${readFileSync(join(root, folder, file), "utf8")}`;
    return `${name} ${version}: ${license}\n${text}`;
  });
  writeFileSync(join(target, "LICENSES.txt"), texts.join(`\n${"-".repeat(80)}\n\n`));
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
writeLicenses(await buildScripts());
await buildDeclarations();
await printSizes();
