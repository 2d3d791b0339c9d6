/**
 * Generates the layout tables for message_check.ts and struct_codec.ts from a parsed schema.
 *
 * @module
 */
import type { CodeGeneratorRequest, SchemaField, SchemaNode, SchemaType } from "./schema_node.ts";

const NO_DISCRIMINANT = 65535;

/** Matches a printed field for which every bit pattern is valid. */
const UNCHECKED = /^\{ kind: "(?:void|bool|uint16|uint32)"/;

/** Prints one exported constant per struct, after the structs that it refers to. */
export function printLayouts(request: CodeGeneratorRequest): string {
  return new LayoutPrinter(request).print();
}

class LayoutPrinter {
  readonly #nodes = new Map<string, SchemaNode>();
  /** The constants printed so far, by the name of the constant. */
  readonly #printed = new Map<string, string>();
  /** The structs being printed. This detects recursive structs, whose depth is unbounded. */
  readonly #open = new Set<string>();

  constructor(request: CodeGeneratorRequest) {
    for (const node of request.getNodes().toArray()) {
      this.#nodes.set(node.getId().toString(), node);
    }
  }

  print(): string {
    // Sort by name, because the order can differ between versions of `capnp`.
    const structs = [...this.#nodes.values()]
      .filter((node) => node.isStruct() && !node.getStruct().getIsGroup())
      .sort((one, other) => constantName(one) < constantName(other) ? -1 : 1);
    for (const node of structs) this.#struct(node);
    const imports = `import type { StructLayout } from "../message_check.ts";\n`;
    return `${imports}\n${[...this.#printed.values()].join("\n")}`;
  }

  /** Prints the struct once, and returns the name of its constant. */
  #struct(node: SchemaNode): string {
    const name = constantName(node);
    if (this.#printed.has(name)) return name;
    if (this.#open.has(name)) {
      throw new Error(`Cannot bound the depth of "${name}": it is recursive`);
    }
    this.#open.add(name);
    const body = this.#body(node, 0);
    this.#open.delete(name);
    const shortName = node.getDisplayName().slice(node.getDisplayNamePrefixLength());
    const struct = node.getStruct();
    this.#printed.set(
      name,
      `export const ${name}: StructLayout = { name: "${shortName}", ` +
        `dataWords: ${struct.getDataWordCount()}, pointers: ${struct.getPointerCount()}, ` +
        `body: ${body} };\n`,
    );
    return name;
  }

  #body(node: SchemaNode, indent: number): string {
    const struct = node.getStruct();
    const tagCount = struct.getDiscriminantCount();
    const tagByte = tagCount === 0 ? -1 : struct.getDiscriminantOffset() * 2;
    const space = " ".repeat(indent);
    const fields = struct.getFields().toArray().map((field) => this.#field(field, indent + 2));
    const list = (isChecked: boolean): string => {
      const lines = fields.filter((text) => UNCHECKED.test(text) !== isChecked)
        .map((text) => `${space}  ${text},\n`);
      return lines.length === 0 ? "[]" : `[\n${lines.join("")}${space}]`;
    };
    return `{ tagByte: ${tagByte}, tagCount: ${tagCount}, fields: ${list(true)}, ` +
      `unchecked: ${list(false)} }`;
  }

  #field(field: SchemaField, indent: number): string {
    const value = field.getDiscriminantValue();
    const tag = value === NO_DISCRIMINANT ? -1 : value;
    const start = `name: "${field.getName()}", tag: ${tag}`;
    if (field.isGroup()) {
      const body = this.#body(this.#node(field.getGroup().getTypeId()), indent);
      return `{ kind: "group", ${start}, body: ${body} }`;
    }
    const slot = field.getSlot();
    if (slot.getHadExplicitDefault()) {
      throw new Error(
        `Cannot use "${field.getName()}": only fields without a default are supported`,
      );
    }
    return this.#slot(slot.getType(), { start, offset: slot.getOffset() });
  }

  #slot(type: SchemaType, at: { readonly start: string; readonly offset: number }): string {
    const { start, offset } = at;
    if (type.isVoid()) return `{ kind: "void", ${start}, offset: 0 }`;
    if (type.isBool()) return `{ kind: "bool", ${start}, offset: ${offset} }`;
    if (type.isUint16()) return `{ kind: "uint16", ${start}, offset: ${offset * 2} }`;
    if (type.isUint32()) return `{ kind: "uint32", ${start}, offset: ${offset * 4} }`;
    if (type.isUint64() || type.isInt64()) {
      const signed = type.isInt64();
      return `{ kind: "integer", ${start}, byte: ${offset * 8}, signed: ${signed} }`;
    }
    if (type.isEnum()) {
      const values = this.#node(type.getEnum().getTypeId()).getEnum().getEnumerants().toArray()
        .map((value) => `"${value.getName()}"`);
      return `{ kind: "enum", ${start}, byte: ${offset * 2}, values: [${values.join(", ")}] }`;
    }
    if (type.isText()) return `{ kind: "text", ${start}, slot: ${offset} }`;
    if (type.isData()) return `{ kind: "data", ${start}, slot: ${offset} }`;
    if (type.isStruct()) {
      const layout = this.#struct(this.#node(type.getStruct().getTypeId()));
      return `{ kind: "struct", ${start}, slot: ${offset}, layout: ${layout} }`;
    }
    if (type.isList()) return this.#list(type.getList().getElementType(), at);
    throw new Error(`Cannot use a field of this type: ${start}`);
  }

  #list(element: SchemaType, at: { readonly start: string; readonly offset: number }): string {
    if (element.isText()) return `{ kind: "textList", ${at.start}, slot: ${at.offset} }`;
    if (element.isStruct()) {
      const layout = this.#struct(this.#node(element.getStruct().getTypeId()));
      return `{ kind: "structList", ${at.start}, slot: ${at.offset}, layout: ${layout} }`;
    }
    throw new Error(`Cannot use a list of this type: ${at.start}`);
  }

  #node(id: { toString(): string }): SchemaNode {
    const node = this.#nodes.get(id.toString());
    if (node === undefined) throw new Error(`Cannot find node ${id} in the schema`);
    return node;
  }
}

function constantName(node: SchemaNode): string {
  return node.getDisplayName().replace(/^.*?(\w+)\.capnp:(.*)$/, "$1$2Layout").replaceAll(".", "");
}
