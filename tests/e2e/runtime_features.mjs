/** Describes the modules, globals and locales of the runtime that imports this file. */
import { builtinModules } from "node:module";

async function outcomeOf(action) {
  try {
    return await action();
  } catch (error) {
    return `throws ${error.code ?? error.name}`;
  }
}

/** Omits internal names, such as tslib's globals, which depend on the code that has already run. */
function namesOf(value) {
  return Object.getOwnPropertyNames(value ?? {}).filter((name) => !/^_|^constructor$/.test(name))
    .sort();
}

/** Trimming keeps the name of a removed feature, so only a call detects it. */
const calls = {
  async bundler() {
    const { outputs } = await Bun.build({ entrypoints: [import.meta.path], target: "bun" });
    return outputs.length;
  },
  transpiler: () => new Bun.Transpiler({ loader: "ts" }).transformSync("export let a: 1 = 1"),
  sqlite: async () => new (await import("bun:sqlite")).Database().query("SELECT 1").values(),
  vm: async () => (await import("node:vm")).runInNewContext("1 + 1"),
  brotli: async () => [...(await import("node:zlib")).brotliCompressSync("a")],
  digest: async () => [...new Uint8Array(await crypto.subtle.digest("SHA-256", new Uint8Array()))],
  webAssembly: () => WebAssembly.validate(new Uint8Array([0, 97, 115, 109, 1, 0, 0, 0])),
  fetch: async () => await (await fetch("data:,a")).text(),
  shell: () => Bun.$`echo a`.text(),
  html: () => new HTMLRewriter().transform("<p>a</p>"),
  yaml: () => Bun.YAML.parse("a: 1"),
  toml: () => Bun.TOML.parse("a = 1"),
  glob: () => new Bun.Glob("*.ts").match("a.ts"),
  urlPattern: () => new URLPattern({ pathname: "/:id" }).test({ pathname: "/1" }),
  temporal: () => Temporal.PlainDate.from("2024-02-28").add({ days: 2 }).toString(),
  encoding: () => new TextDecoder("shift_jis").decode(new Uint8Array([0x82, 0xa0])),
  words: () => [...new Intl.Segmenter("th", { granularity: "word" }).segment("ภาษาไทย")].length,
  timeZones: () => Intl.supportedValuesOf("timeZone"),
  locales() {
    const letters = [..."abcdefghijklmnopqrstuvwxyz"];
    const languages = letters.flatMap((first) => letters.map((second) => first + second));
    return Intl.DateTimeFormat.supportedLocalesOf(languages).map((locale) => [
      new Date(0).toLocaleString(locale, { dateStyle: "full", timeZone: "Asia/Tokyo" }),
      (1234.5).toLocaleString(locale),
      "ä".localeCompare("z", locale),
    ]);
  },
};

// deno-lint-ignore explicit-module-boundary-types -- JavaScript has no type annotations.
export async function describeRuntime() {
  const features = {};
  for (const name of builtinModules) {
    features[`module ${name}`] = await outcomeOf(async () => namesOf(await import(name)));
  }
  for (const name of namesOf(globalThis)) {
    features[`global ${name}`] = await outcomeOf(() => namesOf(globalThis[name]));
  }
  for (const [name, call] of Object.entries(calls)) features[`call ${name}`] = await call();
  return features;
}
