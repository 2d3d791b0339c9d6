/**
 * A Bun preload module that removes the work of the state hash from content_hash.ts.
 *
 * The store computes hashes inline, so a subclass cannot remove them. This module rewrites the
 * source while it is loaded. `hashKey` keeps its behavior, because the key index needs it.
 * trial_main.ts verifies that the rewrite had an effect.
 */
import { readFileSync } from "node:fs";

interface Loader {
  onLoad(
    options: { readonly filter: RegExp },
    load: (file: { readonly path: string }) => { contents: string; loader: "ts" },
  ): void;
}

interface BunPlugins {
  plugin(plugin: { readonly name: string; setup(loader: Loader): void }): void;
}

/** Other modules import a function that returns its first argument in place of each of these. */
const STUBBED = ["hashBytes", "hashInteger", "finishHash"];
/** The statements that mix bytes into the hash in `copyAndHashBytes`. The copying remains. */
const MIXING = /^ +(?:one|other) \^?= .*;$/gm;

function withoutHashing(source: string): string {
  return STUBBED.reduce(
    (text, name) =>
      text.replace(`export function ${name}(`, `function ${name}(`) +
      `const ${name}Stub = (hash) => hash;\nexport { ${name}Stub as ${name} };\n`,
    source.replace(MIXING, ""),
  );
}

(globalThis as unknown as { Bun: BunPlugins }).Bun.plugin({
  name: "remove the state hash",
  setup: (loader) =>
    loader.onLoad({ filter: /state_machine[/\\]content_hash\.ts$/ }, ({ path }) => ({
      contents: withoutHashing(readFileSync(path, "utf8")),
      loader: "ts",
    })),
});
