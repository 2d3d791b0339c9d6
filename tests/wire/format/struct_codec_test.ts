import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { fingerprintLine } from "../../../scripts/schema/fingerprint.ts";
import { AssertionError } from "../../../src/base/assert.ts";
import {
  kvAccessRuleLayout,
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
  structCodec,
  structField,
  text,
  unionMember,
} from "../../../src/wire/format/struct_codec.ts";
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
