import assert from "node:assert/strict";
import { mkdirSync, realpathSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { describe, it } from "node:test";
import { SourceFiles } from "../../../../src/cli/host/modules/source_files.ts";
import { Tsconfig } from "../../../../src/cli/host/modules/tsconfig.ts";
import { temporaryFolder } from "../../../kit/temporary_folder.ts";

type Files = Record<string, string | object>;

function write(root: string, files: Files): void {
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(root, name)), { recursive: true });
    const isRaw = typeof content === "string" || content instanceof Uint8Array;
    writeFileSync(join(root, name), isRaw ? content : JSON.stringify(content));
  }
}

const options = (compilerOptions: object) => ({ compilerOptions });
const alias = (...targets: string[]) => options({ paths: { "@/*": targets } });

const COMMENTED = `\ufeff{ // "a\r
  "$schema": "https://example.com/,}", /* b\n */ "include": ["**/*"],
  "compilerOptions": { "paths": { "@/*": ["src/*",], /* c */ }, },
}`;

/** The targets are those of an import of "@/a" by a file in the folder `src`. */
const CASES: Record<string, [files: Files, targets: string[], faultCount?: number]> = {
  "comments and trailing commas": [{ "tsconfig.json": COMMENTED }, ["src/a"]],
  "UTF-16": [{ "tsconfig.json": Buffer.from(COMMENTED, "utf16le") }, ["src/a"]],
  "a comment that is not UTF-8": [{
    "tsconfig.json": Buffer.from(`// Größe\n${JSON.stringify(alias("*"))}`, "latin1"),
  }, ["a"]],
  "several targets": [{ "jsconfig.json": alias("x/*.ts", ".\\y\\*") }, ["x/a.ts", "y/a"]],
  "the nearest file": [{ "tsconfig.json": alias("*"), "src/tsconfig.json": "" }, []],
  "the longest prefix": [{
    "tsconfig.json": options({ paths: { "*": ["x"], "@/*.css": ["y"], "@/*": ["z"] } }),
  }, ["z"]],
  "an exact pattern": [{
    "tsconfig.json": options({ paths: { "@/*": ["x"], "@/a": ["y"] } }),
  }, ["y"]],
  "an inherited baseUrl": [{
    "tsconfig.json": { extends: "./x/base", ...alias("*") },
    "x/base.json": options({ baseUrl: "y" }),
  }, ["x/y/a", "x/y/@/a"]],
  "several bases and an option that is reset": [{
    "tsconfig.json": { extends: ["./one.json", "./x/two.json"], ...options({ baseUrl: null }) },
    "one.json": options({ baseUrl: "y", paths: { "@/a": ["y"] } }),
    "x/two.json": alias("*"),
  }, ["x/a"]],
  "a base in a package": [{
    "tsconfig.json": { extends: "@shop/config" },
    "node_modules/@shop/config/tsconfig.json": alias("${configDir}/src/*"),
  }, ["src/a"]],
  "references": [{
    "tsconfig.json": { files: [], references: [{ path: "./web" }, { path: "./app.json" }] },
    "web/tsconfig.json": alias("*"),
    "app.json": { include: ["src/**/*.ts"], ...alias("src/*") },
  }, ["src/a"]],
  "a missing base": [{ "tsconfig.json": { extends: "./none", ...alias("*") } }, ["a"], 1],
  "a cycle": [{ "tsconfig.json": { extends: "./tsconfig", ...alias("*") } }, ["a"], 1],
  "a syntax error": [{ "tsconfig.json": "{" }, [], 1],
  "wrong types": [{
    "tsconfig.json": { extends: 1, references: [null], ...options({ baseUrl: 1, paths: null }) },
  }, []],
};

describe("path aliases", () => {
  for (const [name, [files, targets, faultCount = 0]] of Object.entries(CASES)) {
    it(`are read from a project with ${name}`, () => {
      using folder = temporaryFolder();
      write(folder.path, files);
      const config = new Tsconfig(join(folder.path, "src/app.ts"));
      assert.deepEqual(config.targetsOf("@/a"), targets.map((path) => join(folder.path, path)));
      assert.equal(config.faults.length, faultCount);
    });
  }

  it("are distinguished from packages", () => {
    using folder = temporaryFolder();
    const json = options({ baseUrl: ".", paths: { "*": ["types/*"], "app/*": ["src/*"] } });
    write(folder.path, { "tsconfig.json": json, "lib/a.ts": "" });
    const config = new Tsconfig(join(folder.path, "app.ts"));
    const aliases = ["app/b", "lib/b", "zod"].filter((name) => config.isAlias(name));
    assert.deepEqual(aliases, ["app/b", "lib/b"]);
    assert.deepEqual(aliases.filter((name) => config.isExplicitAlias(name)), ["app/b"]);
  });

  it("of the entry file apply only to a file without its own configuration", () => {
    using folder = temporaryFolder();
    const root = realpathSync(folder.path);
    write(root, {
      "app/tsconfig.json": alias("src/*"),
      "app/main.ts": 'import "../shared/b.ts";',
      "shared/b.ts": 'import "@/a";',
      "other/tsconfig.json": {},
    });
    const entry = join(root, "app/main.ts");
    const targetsIn = (file: string) => new Tsconfig(join(root, file), entry).targetsOf("@/a");
    assert.deepEqual(targetsIn("shared/b.ts"), [join(root, "app/src/a")]);
    assert.deepEqual(targetsIn("other/b.ts"), []);
    const sources = new SourceFiles([entry]);
    write(root, { "app/src/a.ts": "" });
    assert.equal(sources.hasChanged, true);
  });

  it("are watched before their configuration and their targets exist", () => {
    using folder = temporaryFolder();
    const root = realpathSync(folder.path);
    write(root, { "src/app.ts": 'import "@/a";' });
    const steps: Files[] = [
      { "tsconfig.json": { extends: "./base" } },
      { "base.json": alias("lib/*") },
      { "lib/a/index.ts": 'import "@/b.js";' },
      { "lib/b.ts": "" },
    ];
    for (const files of steps) {
      const sources = new SourceFiles([join(root, "src/app.ts")]);
      assert.equal(sources.hasChanged, false);
      write(root, files);
      assert.equal(sources.hasChanged, true, Object.keys(files)[0]);
    }
  });
});
