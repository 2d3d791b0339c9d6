import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { fingerprintLine } from "../../../scripts/schema/fingerprint.ts";
import { AssertionError } from "../../../src/base/assert.ts";
import {
  kvAccessRuleLayout,
  kvChangeLayout,
  kvCommandLayout,
  kvItemLayout,
  kvLeaseLayout,
} from "../../../src/wire/format/generated/layouts.ts";
import {
  choice,
  data,
  group,
  integer,
  list,
  nullable,
  structCodec,
  structField,
  tableBinders,
  text,
  unionMember,
} from "../../../src/wire/format/struct_codec.ts";
import { viewFlat } from "../../../src/wire/format/struct_view.ts";
import { buildFlat } from "../../../src/wire/format/struct_writer.ts";

describe("a field table", () => {
  it("stores each property in the schema field of that name, in any order of the table", () => {
    const expected = buildFlat(kvLeaseLayout, (root) => {
      root.integer(0, 1);
      root.integer(8, 2);
    });
    for (const table of [{ id: integer, ttlMs: integer }, { ttlMs: integer, id: integer }]) {
      const { write } = structCodec(kvLeaseLayout, table);
      assert.deepEqual(
        buildFlat(kvLeaseLayout, (root) => write(root, { id: 1, ttlMs: 2 })),
        expected,
      );
    }
  });

  it("binds a nested table only if its struct is present", () => {
    let bindings = 0;
    const counted: typeof integer = (scope, name) => {
      bindings += 1;
      return integer(scope, name);
    };
    const { read, write } = structCodec(kvChangeLayout, {
      previous: nullable({ version: counted }),
    });
    const roundTrip = (previous: { version: number } | null): unknown =>
      read(
        viewFlat(buildFlat(kvChangeLayout, (root) => write(root, { previous })), kvChangeLayout),
      );
    assert.deepEqual(roundTrip(null), { previous: null });
    assert.equal(bindings, 0);
    assert.deepEqual(roundTrip({ version: 7 }), { previous: { version: 7 } });
    assert.equal(bindings, 1);
  });

  it("matches the schema in every module of the product", async () => {
    const source = new URL("../../../src/", import.meta.url);
    const modules = readdirSync(source, { recursive: true, encoding: "utf8" })
      .filter((path) => path.endsWith(".ts"))
      .map((path) => new URL(path, source))
      .filter((url) => readFileSync(url, "utf8").includes('/struct_codec.ts"'));
    for (const url of modules) await import(url.href);
    assert.ok(modules.length > 10, `found only ${modules.length} modules`);
    // Binding a table appends the binders of its nested tables, which this loop visits too.
    for (const bind of tableBinders) assert.doesNotThrow(bind);
  });

  const mistakes: Record<string, () => unknown> = {
    "an unknown field": () => structField(kvItemLayout, "name", data),
    "a field of another type": () => structField(kvItemLayout, "key", text),
    "a signed field as unsigned": () =>
      unionMember(kvCommandLayout, "increment", group({ amount: integer })),
    "an unknown union member": () => unionMember(kvCommandLayout, "append", group({})),
    "a field of another union member": () =>
      unionMember(kvCommandLayout, "delete", group({ value: data })),
    "swapped enum values": () => structField(kvAccessRuleLayout, "may", choice(["write", "read"])),
    "the codec of another struct": () =>
      unionMember(
        kvCommandLayout,
        "setAccess",
        group({ rules: list(structCodec(kvItemLayout, {})) }),
      ),
  };
  for (const [what, declare] of Object.entries(mistakes)) {
    it(`cannot declare ${what}`, () => assert.throws(declare, AssertionError));
  }
});

describe("the generated layouts and tags", () => {
  it("were generated from the current schema and not edited (run npm run schema)", () => {
    const root = fileURLToPath(new URL("../../..", import.meta.url));
    for (const name of ["layouts", "tags"]) {
      const source = readFileSync(`${root}/src/wire/format/generated/${name}.ts`, "utf8");
      const [_header, fingerprint, ...code] = source.split(/\r?\n/);
      assert.equal(`${fingerprint}\n`, fingerprintLine(root, code.join("\n")), name);
    }
  });
});
