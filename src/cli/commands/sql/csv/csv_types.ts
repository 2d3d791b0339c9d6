/**
 * Infers the type of a new column from its values in a CSV file. A numeric column loses the
 * spelling of a value: `007` becomes `7`, and `1.50` becomes `1.5`. `InferredType` therefore tries
 * these rules in order:
 *
 * 1. Use an _exact_ type: a numeric type or BLOB in which every value prints back unchanged.
 * 2. Use a numeric type if only spellings change, as for the price `1.50` (`NumberDetector`).
 *    Identifiers such as `007` and software releases such as `1.10` (`ReleaseDetector`) would
 *    change their meaning, so they do not count as numbers. An _ambiguous_ column, which has
 *    another plausible reading, needs `--detect-types`.
 * 3. Otherwise use TEXT.
 *
 * @module
 */
import { type CsvField, fieldText } from "./csv_fields.ts";
import { fitsFloat, isInt64, NUMBER, SHORT_INTEGER, THOUSANDS_WITH_DOT } from "./csv_values.ts";

/** A number within this many first rows suggests that the user expects a numeric column. */
const SAMPLE_ROWS = 20;
const INTEGER = /^(0|-?[1-9]\d*)$/;
/** A leading zero marks an identifier, such as a postal code. */
const IDENTIFIER = /^0\d+$/;
/** Excludes leading zeros, and the plus sign of a phone number. */
const DECIMAL = /^-?((0|[1-9]\d*)(\.\d+)?|\.\d+)(e[-+]?\d+)?$/i;
/** Programs print `1.2E+04`. Any other form, such as `12e3`, may be a code. */
const PRINTED_EXPONENT = /\.\d+e[-+]/i;
/** Captures the major and the minor number. `120.00` is not a release. */
const RELEASE = /^(\d+)(?:\.(?!00)(\d{1,3}))?$/;
/** Few products reach a higher minor number, but many prices end with 50 or 90. */
const COMMON_MINOR_MAX = 20;
/** A product that stays at one major number gets further, as with 1.29 and 1.30. */
const SERIES_MINOR_MAX = 45;
/** Spaces, thousands separators, percent and currency signs, and the parentheses of a debit. */
const NUMBER_FORMATTING = /[\s,%()\p{Sc}]|\.(?=\d{3}\b)/gu;

interface Cell {
  readonly line: number;
  readonly text: string;
}

/** True if `raft sql` prints the same text after a column of `type` has stored the field. */
function printsBack(field: NonNullable<CsvField>, type: string): boolean {
  // A field that is not a string is a blob, written as `x'00ff'`.
  if (typeof field !== "string") return type === "BLOB";
  if (type === "BLOB") return false;
  // A REAL column would print 7 as `7.0`.
  if (INTEGER.test(field)) return type !== "REAL" && isInt64(field);
  const number = Number(field);
  if (type === "INTEGER" || !Number.isFinite(number)) return false;
  // Only REAL keeps `7.0`, because NUMERIC stores it as the integer 7.
  return field === String(number) || (type === "REAL" && field === `${number}.0`);
}

/** Also true for a number that a spreadsheet has formatted, such as `$1,200` or `5%`. */
function resemblesNumber(text: string): boolean {
  return NUMBER.test(text.replace(NUMBER_FORMATTING, ""));
}

/**
 * Distinguishes software releases from decimals such as prices. The price 1.10 may become 1.1, but
 * the release 1.10 must not. The _major_ number precedes the dot, and the _minor_ number follows
 * it. A column counts as releases if all of these hold:
 *
 * - Every value has the form of `RELEASE`.
 * - The minor numbers differ in length, as in 1.9 and 1.10, but not in 9.99 and 10.50.
 * - There is further evidence (`#hasSignOfReleases`), because 9.5 and 10.50 are probably prices.
 */
class ReleaseDetector {
  #hasOnlyReleases = true;
  readonly #minorLengths = new Set<number>();
  /** The length of the last minor number of each major number. */
  readonly #lengthByMajor = new Map<string, number>();
  /**
   * True after a small minor number that ends with a zero (3.10), or after minor numbers of
   * different lengths under the same major number (1.9 and 1.50).
   */
  #hasSignOfReleases = false;
  /** The first value such as 1.10, which would become 1.1. */
  #firstTrailingZero: Cell | undefined;
  #highestMinor = 0;

  add(text: string, line: number): void {
    // One other value rules out releases, whatever follows.
    if (!this.#hasOnlyReleases) return;
    const release = RELEASE.exec(text);
    if (release === null) {
      this.#hasOnlyReleases = false;
      return;
    }
    const minor = release[2];
    // A whole number can be a release or a price, so it is no evidence.
    if (minor === undefined) return;
    this.#addMinorLength(release[1]!, minor.length);
    this.#highestMinor = Math.max(this.#highestMinor, Number(minor));
    // As a number, 1.0 still names the same release, unlike 1.10.
    const hasTrailingZero = minor !== "0" && minor.endsWith("0");
    if (!hasTrailingZero) return;
    this.#firstTrailingZero ??= { line, text };
    if (Number(minor) <= COMMON_MINOR_MAX) this.#hasSignOfReleases = true;
  }

  #addMinorLength(major: string, length: number): void {
    this.#minorLengths.add(length);
    // Using only the last three digits bounds the size of the map. If two major numbers collide,
    // the column may be mistaken for releases and stay TEXT, which loses no data.
    const key = major.slice(-3);
    const previousLength = this.#lengthByMajor.get(key);
    if (previousLength !== undefined && previousLength !== length) this.#hasSignOfReleases = true;
    this.#lengthByMajor.set(key, length);
  }

  /** True for 3.10, 3.11 and 3.12, which are equally plausible as prices. */
  get isAmbiguous(): boolean {
    // Values below 1, such as 0.29 and 0.30, are usually rates.
    const hasOneMajor = this.#lengthByMajor.size === 1 && !this.#lengthByMajor.has("0");
    const minorMax = hasOneMajor ? SERIES_MINOR_MAX : COMMON_MINOR_MAX;
    const hasSign = this.#hasSignOfReleases ||
      (hasOneMajor && this.#firstTrailingZero !== undefined);
    return this.#hasOnlyReleases && this.#highestMinor <= minorMax && hasSign;
  }

  /** If the values look like releases: the first one that a numeric column would change. */
  get firstChangedRelease(): Cell | undefined {
    const hasMixedLengths = this.#minorLengths.size > 1;
    const mayBeReleases = this.#hasOnlyReleases && this.#hasSignOfReleases && hasMixedLengths;
    return mayBeReleases ? this.#firstTrailingZero : undefined;
  }
}

/** Finds the numeric type that keeps the value of every cell, whatever its spelling is. */
class NumberDetector {
  readonly #releases = new ReleaseDetector();
  #firstNonNumber: Cell | undefined;
  #hasLargeInteger = false;
  #mayHaveCode = false;
  /** True while every dot may separate thousands, as in `12.500`. */
  #mayGroupWithDots: boolean;

  constructor(mayGroupWithDots: boolean) {
    this.#mayGroupWithDots = mayGroupWithDots;
  }

  add(text: string, line: number): void {
    // One such value makes the column TEXT, whatever follows.
    if (this.#firstNonNumber !== undefined) return;
    // A short integer is no evidence for any of the questions below.
    if (SHORT_INTEGER.test(text)) return;
    const isInteger = INTEGER.test(text);
    const isNumber = isInteger ? isInt64(text) : DECIMAL.test(text) && fitsFloat(text);
    if (!isNumber) this.#firstNonNumber = { line, text };
    this.#hasLargeInteger ||= isInteger && !Number.isSafeInteger(Number(text));
    this.#mayHaveCode ||= /e/i.test(text) && !PRINTED_EXPONENT.test(text);
    this.#mayGroupWithDots &&= isInteger || THOUSANDS_WITH_DOT.test(text);
    this.#releases.add(text, line);
  }

  /** True if the values may also be codes such as `12e3`, releases, or grouped integers. */
  get isAmbiguous(): boolean {
    return this.#mayHaveCode || this.#releases.isAmbiguous || this.#mayGroupWithDots;
  }

  /** The value that requires the type TEXT, if there is one. */
  get textCause(): Cell | undefined {
    return this.#firstNonNumber ?? this.#releases.firstChangedRelease;
  }

  get type(): string {
    if (this.textCause !== undefined) return "TEXT";
    // REAL is preferred, because NUMERIC stores 120.00 as an integer, and dividing it by 7 would
    // then give 17. But REAL would round an integer above 2^53, which NUMERIC keeps.
    return this.#hasLargeInteger ? "NUMERIC" : "REAL";
  }
}

export class InferredType {
  readonly #detectsTypes: boolean;
  readonly #detector: NumberDetector;
  /** The types in which every value so far prints back unchanged, in order of preference. */
  #exactTypes = ["INTEGER", "REAL", "NUMERIC", "BLOB"];
  /** The value that ruled out the last of these types. */
  #firstInexact: Cell | undefined;
  #rowCount = 0;
  #hasValues = false;
  #hasOnlyIntegers = false;
  #hasNumberInSample = false;

  /** `mayGroupWithDots` is true if the file may write a thousand as `1.000`. */
  constructor(detectsTypes: boolean, mayGroupWithDots: boolean) {
    this.#detector = new NumberDetector(mayGroupWithDots);
    this.#detectsTypes = detectsTypes;
  }

  add(field: CsvField, line: number): void {
    this.#rowCount += 1;
    // An empty cell fits every type, because a numeric column stores it as NULL.
    if (field === null || field === "") return;
    this.#hasValues = true;
    const text = fieldText(field);
    if (this.#rowCount <= SAMPLE_ROWS) this.#hasNumberInSample ||= resemblesNumber(text);
    this.#detector.add(text, line);
    if (this.#firstInexact !== undefined) return;
    // The column has had only integers, so one more rules out no type.
    if (this.#hasOnlyIntegers && SHORT_INTEGER.test(text)) return;
    if (this.#exactTypes.every((type) => printsBack(field, type))) return;
    this.#exactTypes = this.#exactTypes.filter((type) => printsBack(field, type));
    this.#hasOnlyIntegers = this.#exactTypes[0] === "INTEGER";
    if (this.#exactTypes.length === 0) this.#firstInexact = { line, text };
  }

  get type(): string {
    if (!this.#hasValues) return "TEXT";
    const needsFlag = this.#detector.isAmbiguous && !this.#detectsTypes;
    return this.#exactTypes[0] ?? (needsFlag ? "TEXT" : this.#detector.type);
  }

  /**
   * Returns a warning if the column is TEXT although the user probably expects numbers. There is
   * none if an `IDENTIFIER` is the cause, because TEXT is then the right type.
   */
  warning(name: string): string | undefined {
    const cause = this.#detector.textCause ?? this.#firstInexact;
    if (this.type !== "TEXT" || cause === undefined || IDENTIFIER.test(cause.text)) {
      return undefined;
    }
    const isDetectable = this.#detector.type !== "TEXT";
    // This is an ordinary text column, such as one with names.
    if (!isDetectable && !this.#hasNumberInSample) return undefined;
    const fix = isDetectable
      ? "to store numbers, drop the table and run raft sql import with --detect-types"
      : "to choose its type, create the table before the import";
    return `line ${cause.line}: the column "${name}" is TEXT, to keep ` +
      `"${cause.text.slice(0, 40)}" unchanged, so it will compare alphabetically; ${fix}`;
  }
}
