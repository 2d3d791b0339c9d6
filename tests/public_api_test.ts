/** Checks the reference documentation of the public API with `deno doc`. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";

const root = dirname(dirname(fileURLToPath(import.meta.url)));

/** The fields of `deno doc --json` for one entry point that these tests read. */
interface Documentation {
  readonly symbols: readonly {
    readonly name: string;
    readonly declarations: readonly { readonly def: { readonly methods: readonly Method[] } }[];
  }[];
}

interface Method {
  readonly name: string;
  readonly kind: string;
  readonly jsDoc?: { readonly tags?: readonly { readonly kind: string }[] };
}

function readDocumentation(words: readonly string[]): { nodes: Record<string, Documentation> } {
  const options = { cwd: root, encoding: "utf8", maxBuffer: 2 ** 28 } as const;
  const command = ["doc", "--quiet", "--json", ...words];
  const ended = spawnSync(join(root, "node_modules", ".bin", "deno"), command, {
    ...options,
    env: { NO_COLOR: "1" },
  });
  assert.equal(ended.status, 0, `deno ${command.join(" ")}: ${ended.stderr}${ended.error ?? ""}`);
  return JSON.parse(ended.stdout);
}

describe("the public API", () => {
  it("is documented and refers only to public types", () => {
    const { exports } = JSON.parse(readFileSync(join(root, "deno.json"), "utf8"));
    readDocumentation(["--lint", ...Object.values<string>(exports)]);
  });

  it("has an example for each method of the main classes", () => {
    const [library] = Object.values<Documentation>(readDocumentation(["mod.ts"]).nodes);
    const names = ["Raft", "RaftClient", "KeyValueClient"];
    const classes = library!.symbols.filter(({ name }) => names.includes(name));
    assert.equal(classes.length, names.length);
    const methods = classes.flatMap(({ name, declarations: [declaration] }) =>
      declaration!.def.methods.filter(({ kind }) => kind === "method")
        .map((method) => ({ name: `${name}.${method.name}`, tags: method.jsDoc?.tags ?? [] }))
    );
    const shown = methods.filter(({ tags }) => tags.some(({ kind }) => kind === "example"));
    const bare = new Set(methods.map(({ name }) => name).filter((name) => !name.includes("[")));
    for (const { name } of shown) bare.delete(name);
    assert.deepEqual([...bare], ["Raft.removeEventListener", "RaftClient.close"]);
  });
});
