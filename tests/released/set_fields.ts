/** Finds the fields that messages set, to prove that a fixture leaves none out. */
import type {
  BodyLayout,
  FieldLayout,
  StructLayout,
  UncheckedField,
} from "../../src/wire/format/message_check.ts";
import type { StructView } from "../../src/wire/format/struct_view.ts";

/** Yields names such as `Recovery.index`, also for the fields of nested structs. */
export function setFields(view: StructView, { name, body }: StructLayout): Generator<string> {
  return setFieldsOfBody(view, body, name);
}

function* setFieldsOfBody(view: StructView, body: BodyLayout, prefix: string): Generator<string> {
  for (const field of [...body.fields, ...body.unchecked]) {
    const isUnionMember = field.tag >= 0;
    if (isUnionMember && view.uint16(body.tagByte) !== field.tag) continue;
    if (!isSet(view, field)) continue;
    const name = `${prefix}.${field.name}`;
    yield name;
    if (field.kind === "group") yield* setFieldsOfBody(view, field.body, name);
    if (field.kind === "struct") yield* setFields(view.struct(field.slot), field.layout);
    if (field.kind === "structList") {
      for (const element of view.structs(field.slot)) yield* setFields(element, field.layout);
    }
  }
}

function isSet(view: StructView, field: FieldLayout | UncheckedField): boolean {
  switch (field.kind) {
    case "void":
    case "group":
      return true;
    case "bool":
      return view.bool(field.offset);
    case "uint16":
    case "uint32":
      return view[field.kind](field.offset) !== 0;
    case "enum":
      return view.uint16(field.byte) !== 0;
    case "integer":
      return view.signedInteger(field.byte) !== 0;
    case "data":
    case "text":
      return view[field.kind](field.slot).length > 0;
    case "textList":
      return view.texts(field.slot).length > 0;
    case "structList":
      return view.structs(field.slot).length > 0;
    case "struct":
      return view.has(field.slot);
  }
}
