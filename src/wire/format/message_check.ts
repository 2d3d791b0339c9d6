/**
 * Validates an untrusted Cap'n Proto message in a single pass over its pointers, before it is read.
 *
 * Without validation, a crafted message could cause a denial of service: with a list of 2^29 empty
 * elements, with many pointers to the same data, or with unbounded nesting. Therefore every pointer
 * must stay within the segment and be of the kind that the schema specifies. Also, the total size
 * of all pointer targets must not exceed the size of the segment. This bounds the work by the
 * number of bytes received.
 *
 * A valid message contains only UTF-8 text, integers within ±(2^53 − 1), and union members and enum
 * values that this build knows. The data and pointer sections of a struct may be shorter than in
 * the schema (missing fields are zero) or longer (unknown fields are skipped). List elements are
 * the exception, and must not be shorter than in the first release that had them. Release 0.1.0
 * reads some lists with capnp-ts 0.9.3, which widens short elements incorrectly.
 *
 * The layout tables in generated/layouts.ts are generated from schema/*.capnp. A "body" is the set
 * of fields of a struct, or of a group within a struct. The codecs take their offsets from the
 * same tables (struct_codec.ts).
 *
 * @module
 */
import { getUint32 } from "../../base/bytes.ts";
import { ProtocolError } from "../../base/errors.ts";

/** Our deepest message has depth 4. */
const DEPTH_MAX = 8;

/** Upper 32 bits of the largest allowed integer, 2^53 − 1. */
const INTEGER_HIGH_MAX = 0x1fffff;
/** Upper 32 bits of the smallest allowed integer, −(2^53 − 1). Its lower 32 bits are 1. */
const INTEGER_HIGH_MIN = 0xffe00000;

const POINTER_STRUCT = 0;
const POINTER_LIST = 1;
const ELEMENT_BYTE = 2;
const ELEMENT_POINTER = 6;
const ELEMENT_COMPOSITE = 7;

/**
 * The first sizes of the list elements that a later release has extended. Never add a struct of
 * kv.capnp, because all releases must accept the same key-value commands and queries.
 */
const FIRST_ELEMENT_SIZES = new Map([
  // Before release 0.6.0.
  ["Recovery", { dataWords: 4, pointers: 2 }],
]);

/** Thrown for an unknown union member or enum value, which may come from a newer build. */
export class UnknownMemberError extends ProtocolError {}

const utf8 = new TextDecoder("utf-8", { fatal: true });

/** A field that needs validation. `tag` is its union tag, or -1 if the field is not in a union. */
export type FieldLayout =
  | {
    /** A 64-bit integer, which must be within ±(2^53 − 1). */
    readonly kind: "integer";
    readonly name: string;
    readonly tag: number;
    /** Byte offset of the field in the data section. */
    readonly byte: number;
    readonly signed: boolean;
  }
  | {
    /** A 16-bit enum, whose value must be an index of `values`. */
    readonly kind: "enum";
    readonly name: string;
    readonly tag: number;
    readonly byte: number;
    readonly values: readonly string[];
  }
  | {
    readonly kind: "data" | "text" | "textList";
    readonly name: string;
    readonly tag: number;
    /** Index of the pointer in the pointer section. */
    readonly slot: number;
  }
  | {
    readonly kind: "struct" | "structList";
    readonly name: string;
    readonly tag: number;
    readonly slot: number;
    readonly layout: StructLayout;
  }
  | {
    /** A Cap'n Proto group, whose fields are stored in the sections of the enclosing struct. */
    readonly kind: "group";
    readonly name: string;
    readonly tag: number;
    readonly body: BodyLayout;
  };

/** A field that needs no validation, because every bit pattern is valid. */
export interface UncheckedField {
  readonly kind: "void" | "bool" | "uint16" | "uint32";
  readonly name: string;
  readonly tag: number;
  /** Offset in the data section: in bits for a Bool, and otherwise in bytes. */
  readonly offset: number;
}

export interface BodyLayout {
  /** Byte offset of the 16-bit union tag in the data section, or -1 if there is no union. */
  readonly tagByte: number;
  readonly tagCount: number;
  readonly fields: readonly FieldLayout[];
  readonly unchecked: readonly UncheckedField[];
}

export interface StructLayout {
  /** The struct's name in the schema, for error messages. */
  readonly name: string;
  readonly dataWords: number;
  readonly pointers: number;
  readonly body: BodyLayout;
}

export interface MessageCheckOptions {
  /** The segment extends from this offset to the end of the buffer. */
  readonly segmentStart: number;
  readonly layout: StructLayout;
}

/**
 * Validates the message in `bytes`.
 *
 * @returns The number of words visited, as a measure of the work. At most the size of the segment.
 * @throws {ProtocolError} If the message is invalid.
 */
export function checkMessage(bytes: Uint8Array, options: MessageCheckOptions): number {
  const segmentBytes = bytes.length - options.segmentStart;
  if (segmentBytes < 8 || segmentBytes % 8 !== 0) {
    throw new ProtocolError(
      `Cannot read a message of ${segmentBytes} bytes: expected a multiple of 8 bytes`,
    );
  }
  return new MessageCheck(bytes, options.segmentStart).run(options.layout);
}

/** Position and size of a struct's data and pointer sections, in words, and its nesting depth. */
interface StructSections {
  readonly dataWord: number;
  readonly dataWords: number;
  readonly pointers: number;
  readonly depth: number;
}

class MessageCheck {
  readonly #bytes: Uint8Array;
  readonly #start: number;
  readonly #wordCount: number;
  /** Total number of words reached through pointers. Starts at 1 for the root pointer. */
  #visitedWords = 1;
  /** Names of the struct and the field being checked, for error messages. */
  #structName = "";
  #fieldName = "";

  constructor(bytes: Uint8Array, start: number) {
    this.#bytes = bytes;
    this.#start = start;
    this.#wordCount = (bytes.length - start) / 8;
  }

  run(layout: StructLayout): number {
    if (this.#readLow32(0) === 0 && this.#readHigh32(0) === 0) {
      throw new ProtocolError(`Cannot read a message without a root: expected a "${layout.name}"`);
    }
    this.#checkStruct(0, layout, 1);
    return this.#visitedWords;
  }

  #checkStruct(word: number, layout: StructLayout, depth: number): void {
    const low = this.#readLow32(word);
    const high = this.#readHigh32(word);
    if (low === 0 && high === 0) return;
    if ((low & 3) !== POINTER_STRUCT) {
      throw this.#invalidFieldError("expected a pointer to a struct");
    }
    const dataWords = high & 0xffff;
    const pointers = high >>> 16;
    const target = this.#followPointer(word, { low, count: dataWords + pointers, depth });
    this.#checkContent({ dataWord: target, dataWords, pointers, depth }, layout);
  }

  #checkContent(sections: StructSections, layout: StructLayout): void {
    const outer = this.#structName;
    this.#structName = layout.name;
    this.#checkBody(sections, layout.body);
    this.#structName = outer;
  }

  #checkBody(sections: StructSections, body: BodyLayout): void {
    const tag = body.tagByte < 0 ? -1 : this.#uint16(sections, body.tagByte);
    if (tag >= body.tagCount) {
      this.#fieldName = "union";
      throw this.#unknownMemberError(
        `its union tag is ${tag}: expected a value below ${body.tagCount}`,
      );
    }
    for (const field of body.fields) {
      if (field.tag !== -1 && field.tag !== tag) continue;
      this.#fieldName = field.name;
      this.#checkField(sections, field);
    }
  }

  #checkField(sections: StructSections, field: FieldLayout): void {
    switch (field.kind) {
      case "integer":
        this.#checkInteger(sections, field);
        return;
      case "enum": {
        const value = this.#uint16(sections, field.byte);
        const count = field.values.length;
        if (value < count) return;
        throw this.#unknownMemberError(`its value is ${value}: expected a value below ${count}`);
      }
      case "group":
        this.#checkBody(sections, field.body);
        return;
    }
    if (field.slot >= sections.pointers) return;
    const word = sections.dataWord + sections.dataWords + field.slot;
    const depth = sections.depth + 1;
    if (field.kind === "struct") this.#checkStruct(word, field.layout, depth);
    else if (field.kind === "structList") this.#checkStructList(word, field.layout, depth);
    else if (field.kind === "textList") this.#checkTextList(word, depth);
    else if (field.kind === "text") this.#checkText(word, depth);
    else this.#checkBytes(word, depth);
  }

  #checkInteger(sections: StructSections, field: FieldLayout & { readonly kind: "integer" }): void {
    if (field.byte + 8 > sections.dataWords * 8) return;
    const word = sections.dataWord + field.byte / 8;
    const high = this.#readHigh32(word);
    if (high <= INTEGER_HIGH_MAX) return;
    const negative = high > INTEGER_HIGH_MIN ||
      (high === INTEGER_HIGH_MIN && this.#readLow32(word) !== 0);
    if (field.signed && negative) return;
    throw this.#invalidFieldError(`its value is beyond 2^53 − 1`);
  }

  #checkBytes(word: number, depth: number): { readonly offset: number; readonly count: number } {
    const low = this.#readLow32(word);
    const high = this.#readHigh32(word);
    if (low === 0 && high === 0) return { offset: 0, count: 0 };
    if ((low & 3) !== POINTER_LIST || (high & 7) !== ELEMENT_BYTE) {
      throw this.#invalidFieldError("expected a pointer to bytes");
    }
    const count = high >>> 3;
    const target = this.#followPointer(word, { low, count: Math.ceil(count / 8), depth });
    return { offset: this.#start + target * 8, count };
  }

  #checkText(word: number, depth: number): void {
    if (this.#readLow32(word) === 0 && this.#readHigh32(word) === 0) return;
    const { offset, count } = this.#checkBytes(word, depth);
    if (count === 0 || this.#bytes[offset + count - 1] !== 0) {
      throw this.#invalidFieldError(`the text does not end with a NUL`);
    }
    if (isAscii(this.#bytes, offset, offset + count)) return;
    try {
      utf8.decode(this.#bytes.subarray(offset, offset + count));
    } catch (cause) {
      throw new ProtocolError(this.#invalidFieldError(`the text is not UTF-8`).message, { cause });
    }
  }

  #checkTextList(word: number, depth: number): void {
    const low = this.#readLow32(word);
    const high = this.#readHigh32(word);
    if (low === 0 && high === 0) return;
    if ((low & 3) !== POINTER_LIST || (high & 7) !== ELEMENT_POINTER) {
      throw this.#invalidFieldError("expected a pointer to a list of texts");
    }
    const count = high >>> 3;
    const target = this.#followPointer(word, { low, count, depth });
    for (let i = 0; i < count; i += 1) this.#checkText(target + i, depth + 1);
  }

  #checkStructList(word: number, layout: StructLayout, depth: number): void {
    const low = this.#readLow32(word);
    const high = this.#readHigh32(word);
    if (low === 0 && high === 0) return;
    if ((low & 3) !== POINTER_LIST || (high & 7) !== ELEMENT_COMPOSITE) {
      throw this.#invalidFieldError("expected a pointer to a list of structs");
    }
    const listWords = high >>> 3;
    const target = this.#followPointer(word, { low, count: listWords + 1, depth });
    const tag = this.#readLow32(target);
    const count = tag >>> 2;
    const dataWords = this.#readHigh32(target) & 0xffff;
    const pointers = this.#readHigh32(target) >>> 16;
    if (count === 0) return;
    if ((tag & 3) !== 0 || count * (dataWords + pointers) !== listWords) {
      throw this.#invalidFieldError(`its ${count} elements do not fill ${listWords} words`);
    }
    const shortest = FIRST_ELEMENT_SIZES.get(layout.name) ?? layout;
    if (dataWords < shortest.dataWords || pointers < shortest.pointers) {
      throw this.#invalidFieldError(`its elements are shorter than a "${layout.name}"`);
    }
    for (let i = 0; i < count; i += 1) {
      const dataWord = target + 1 + i * (dataWords + pointers);
      this.#checkContent({ dataWord, dataWords, pointers, depth: depth + 1 }, layout);
    }
  }

  /** Checks and counts the target of the pointer at `word`. Returns the target's first word. */
  #followPointer(
    word: number,
    to: { readonly low: number; readonly count: number; readonly depth: number },
  ): number {
    const target = word + 1 + (to.low >> 2);
    if (target < 0 || target + to.count > this.#wordCount) {
      throw this.#invalidFieldError("the pointer points outside the message");
    }
    if (to.depth > DEPTH_MAX) {
      throw this.#invalidFieldError(`it is nested deeper than ${DEPTH_MAX}`);
    }
    this.#visitedWords += to.count;
    if (this.#visitedWords > this.#wordCount) {
      throw this.#invalidFieldError("it overlaps another field");
    }
    return target;
  }

  #readLow32(word: number): number {
    return getUint32(this.#bytes, this.#start + word * 8) | 0;
  }

  #readHigh32(word: number): number {
    return getUint32(this.#bytes, this.#start + word * 8 + 4);
  }

  #uint16(sections: StructSections, byte: number): number {
    if (byte + 2 > sections.dataWords * 8) return 0;
    const offset = this.#start + sections.dataWord * 8 + byte;
    return this.#bytes[offset]! | (this.#bytes[offset + 1]! << 8);
  }

  #unknownMemberError(what: string): UnknownMemberError {
    return new UnknownMemberError(this.#invalidFieldError(what).message);
  }

  #invalidFieldError(what: string): ProtocolError {
    return new ProtocolError(
      `Invalid field "${this.#fieldName}" of "${this.#structName}": ${what}`,
    );
  }
}

/** Avoids a `TextDecoder` call for most strings, which are short and ASCII. */
function isAscii(bytes: Uint8Array, start: number, end: number): boolean {
  for (let i = start; i < end; i += 1) {
    if (bytes[i]! > 127) return false;
  }
  return true;
}
