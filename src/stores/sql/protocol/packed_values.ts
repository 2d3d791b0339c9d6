/**
 * A form of many values for JSON. Parsing thousands of short strings is slow, so all of them are
 * joined into one.
 *
 * @module
 */

export interface PackedValues<Other> {
  readonly text: string;
  /** A number is the length of the next string in `text`. A list encloses any other value. */
  readonly parts: readonly (number | null | readonly [Other])[];
}

export function packValues<Other>(values: readonly (string | null | Other)[]): PackedValues<Other> {
  const texts: string[] = [];
  const parts = values.map((value): number | null | [Other] => {
    if (value === null) return null;
    if (typeof value !== "string") return [value];
    texts.push(value);
    return value.length;
  });
  return { text: texts.join(""), parts };
}

/** Throws a `SyntaxError` if a part is invalid. It does not validate the enclosed values. */
export function unpackValues<Other>(
  { text, parts }: PackedValues<Other>,
): (string | null | Other)[] {
  let end = 0;
  return parts.map((part) => {
    if (part === null) return null;
    if (typeof part === "object") return part[0];
    if (!Number.isInteger(part) || part < 0 || end + part > text.length) {
      throw new SyntaxError("The length of a packed string must lie within the text");
    }
    end += part;
    return text.slice(end - part, end);
  });
}
