/** The aliases without which esbuild cannot bundle the sources for Node. */
export const REQUIRED_ALIASES: Readonly<Record<string, string>> = {
  // The default build passes `require` as a parameter, which hides its imports from a bundler.
  "jsonc-parser": "jsonc-parser/lib/esm/main.js",
};
