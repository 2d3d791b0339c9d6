/**
 * Pins the key-value commands that each cluster format allows. A node stops at a command that it
 * does not know, and ignores a field that it does not know, which makes its state diverge. So every
 * new command, transaction step, field and enum value needs a new format.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, it } from "node:test";
import { FORMAT_MAX } from "../../../src/base/types.ts";
import { KeyValueStore } from "../../../src/stores/key_value/key_value_store.ts";
import { kvCommandLayout } from "../../../src/wire/format/generated/layouts.ts";
import type {
  BodyLayout,
  FieldLayout,
  UncheckedField,
} from "../../../src/wire/format/message_check.ts";
import { buildFlat, type StructWriter } from "../../../src/wire/format/struct_writer.ts";

const PINNED = new URL("../../testdata/formats/commands.txt", import.meta.url);

/** One thing that a command can contain, and the code that writes it. */
type Feature = readonly [description: string, write: (struct: StructWriter) => void];

function featuresOf({ tagByte, fields, unchecked }: BodyLayout): Feature[] {
  return [...fields, ...unchecked].flatMap((field) =>
    valuesOf(field).map(([rest, write]): Feature => [
      `${field.name}${field.tag < 0 ? "" : `#${field.tag}`}${rest}`,
      (struct) => {
        if (field.tag >= 0) struct.uint16(tagByte, field.tag);
        write(struct);
      },
    ])
  );
}

function valuesOf(field: FieldLayout | UncheckedField): Feature[] {
  switch (field.kind) {
    case "void":
      return [["", () => {}]];
    case "bool":
      return [[` bool@${field.offset}`, (struct) => struct.bool(field.offset, true)]];
    case "uint16":
    case "uint32":
      return [[` ${field.kind}@${field.offset}`, (struct) => struct.uint16(field.offset, 1)]];
    case "integer": {
      const type = field.signed ? "int64" : "uint64";
      return [[` ${type}@${field.byte}`, (struct) => struct.integer(field.byte, 1)]];
    }
    case "enum":
      return field.values.map((name, value) => [
        `=${name}#${value} enum@${field.byte}`,
        (struct) => struct.uint16(field.byte, value),
      ]);
    case "data":
    case "text":
      return [[` ${field.kind}@${field.slot}`, (struct) => struct.text(field.slot, "a")]];
    case "textList":
      return [[` texts@${field.slot}`, (struct) => struct.texts(field.slot, ["a"])]];
    case "group": {
      const features = featuresOf(field.body);
      return features.length === 0
        ? [["", () => {}]]
        : features.map(([rest, write]) => [`.${rest}`, write]);
    }
    case "struct":
    case "structList": {
      const { slot, layout: size } = field;
      return featuresOf(size.body).map(([rest, write]) => [
        `@${slot}.${rest}`,
        (struct) =>
          field.kind === "struct"
            ? write(struct.struct(slot, size))
            : struct.structs(slot, { size, values: [0] }, write),
      ]);
    }
  }
}

describe("KeyValueStore.formatOf", () => {
  const store = new KeyValueStore();
  const actual = featuresOf(kvCommandLayout.body).map(([description, write]) =>
    `${store.formatOf(buildFlat(kvCommandLayout, write))} ${description}`
  );
  const pinned = readFileSync(PINNED, "utf8").split(/\r?\n/).filter((line) => /^\d/.test(line));

  for (let format = 1; format <= FORMAT_MAX; format += 1) {
    it(`allows exactly the pinned commands and fields in format ${format}`, () => {
      const allowed = (lines: readonly string[]): string[] =>
        lines.filter((line) => parseInt(line) <= format).sort((a, b) => a.localeCompare(b));
      assert.deepEqual(allowed(actual), allowed(pinned));
    });
  }

  it("requires no format that this build cannot read", () => {
    assert.deepEqual(actual.filter((line) => parseInt(line) > FORMAT_MAX), []);
  });
});
