/**
 * Types for the part of capnp/schema.capnp that the generator reads. capnp-ts has no compatible
 * types for it.
 *
 * @module
 */

export interface CapnpList<Element> {
  toArray(): Element[];
}

export interface CodeGeneratorRequest {
  getNodes(): CapnpList<SchemaNode>;
}

/** A struct, an enum, a group or a file. */
export interface SchemaNode {
  getId(): { toString(): string };
  getDisplayName(): string;
  getDisplayNamePrefixLength(): number;
  isStruct(): boolean;
  isEnum(): boolean;
  getEnum(): { getEnumerants(): CapnpList<{ getName(): string }> };
  getStruct(): SchemaStruct;
}

export interface SchemaStruct {
  getIsGroup(): boolean;
  getDataWordCount(): number;
  getPointerCount(): number;
  getDiscriminantCount(): number;
  /** In units of 16 bits. */
  getDiscriminantOffset(): number;
  getFields(): CapnpList<SchemaField>;
}

export interface SchemaField {
  getName(): string;
  /** 65535 outside of a union. */
  getDiscriminantValue(): number;
  isGroup(): boolean;
  getGroup(): { getTypeId(): { toString(): string } };
  getSlot(): { getOffset(): number; getType(): SchemaType; getHadExplicitDefault(): boolean };
}

export interface SchemaType {
  isVoid(): boolean;
  isBool(): boolean;
  isUint16(): boolean;
  isUint32(): boolean;
  isUint64(): boolean;
  isInt64(): boolean;
  isText(): boolean;
  isData(): boolean;
  isEnum(): boolean;
  getEnum(): { getTypeId(): { toString(): string } };
  isStruct(): boolean;
  getStruct(): { getTypeId(): { toString(): string } };
  isList(): boolean;
  getList(): { getElementType(): SchemaType };
}
