/**
 * Parses and formats durations and sizes, such as `5s` and `16MiB`. The unit is required, except
 * for 0.
 *
 * @module
 */
import { INTEGER_MAX } from "../types.ts";
import { UsageError } from "../usage_error.ts";

const DURATION_UNITS_MS: ReadonlyMap<string, number> = new Map([
  ["ms", 1],
  ["s", 1000],
  ["m", 60_000],
  ["h", 3_600_000],
  ["d", 86_400_000],
]);

const DURATION_ALIASES: readonly (readonly [word: RegExp, unit: string])[] = [
  [/^(?:msecs?|millis(?:econds?)?)$/, "ms"],
  [/^sec(?:ond)?s?$/, "s"],
  [/^min(?:ute)?s?$/, "m"],
  [/^(?:hr|hour)s?$/, "h"],
  [/^days?$/, "d"],
];

const SIZE_UNITS_BYTES: ReadonlyMap<string, number> = new Map([
  ["B", 1],
  ["KiB", 2 ** 10],
  ["MiB", 2 ** 20],
  ["GiB", 2 ** 30],
  ["kB", 1e3],
  ["KB", 1e3],
  ["MB", 1e6],
  ["GB", 1e9],
]);

export const DURATION_FORMS = "500ms, 5s, 2m, 1h or 1d";

export const SIZE_FORMS = "512B, 64KiB, 16MiB or 1GiB (also kB, MB, GB)";

/** The allowed values of a duration or size. Default: 0 to `INTEGER_MAX`. */
export interface QuantityRange {
  readonly min?: number;
  readonly max?: number;
  readonly step?: number;
}

interface QuantityKind {
  readonly noun: string;
  readonly acceptedForms: string;
  readonly units: ReadonlyMap<string, number>;
  readonly format: (amount: number) => string;
  /** Returns the units to suggest if the user wrote `number` without a unit. */
  readonly suggestedUnits: (number: number) => readonly string[];
}

const DURATION: QuantityKind = {
  noun: "a duration",
  acceptedForms: DURATION_FORMS,
  units: DURATION_UNITS_MS,
  format: formatDuration,
  suggestedUnits: (number) => Number.isInteger(number) ? ["ms", "s"] : ["s"],
};
const SIZE: QuantityKind = {
  noun: "a size",
  acceptedForms: SIZE_FORMS,
  units: SIZE_UNITS_BYTES,
  format: formatSize,
  // A number of 1024 or more probably means bytes, so do not suggest MiB.
  suggestedUnits: (number) => number < 1024 ? ["B", "MiB"] : ["B"],
};

/** Converts `1h30m` or `5 minutes` to `<number>ms`. Returns invalid text unchanged. */
function normalizeDuration(text: string): string {
  if (!/^(?:\d+(?:\.\d+)?\s*[a-z]+\s*)+$/.test(text)) return text;
  let [totalMs, lastUnitMs] = [0, Infinity];
  for (const [, number, word = ""] of text.matchAll(/([\d.]+)\s*([a-z]+)/g)) {
    const unit = DURATION_ALIASES.find(([pattern]) => pattern.test(word))?.[1] ?? word;
    const unitMs = DURATION_UNITS_MS.get(unit) ?? Infinity;
    if (unitMs >= lastUnitMs) return text;
    totalMs += Number(number) * unitMs;
    lastUnitMs = unitMs;
  }
  return Number.isFinite(totalMs) ? `${BigInt(Math.round(totalMs))}ms` : text;
}

function parseQuantity(text: string, quantity: QuantityKind, range: QuantityRange): number {
  const { noun, acceptedForms, units } = quantity;
  const plain = quantity === DURATION ? normalizeDuration(text.trim()) : text.trim();
  const [, number = "", unit = ""] = /^(\d+(?:\.\d+)?)\s*([A-Za-z]*)$/.exec(plain) ?? [];
  if (number === "" || (unit !== "" && !units.has(unit))) {
    throw new UsageError(`Cannot use "${text}" as ${noun}: it is not a number with a unit`, {
      fix: [`expected ${acceptedForms}`],
    });
  }
  if (unit === "" && Number(number) > 0) {
    throw new UsageError(`Cannot use "${text}" as ${noun}: the unit is missing`, {
      fix: [suggestUnit(number, quantity, range)],
    });
  }
  const amount = Math.round(Number(number) * (units.get(unit) ?? 0));
  if (isWithinRange(amount, range) && isMultipleOfStep(amount, range)) return amount;
  const wanted = isWithinRange(amount, range)
    ? stepText(quantity, range)
    : rangeText(quantity, range);
  throw new UsageError(`Cannot use "${text}" as ${noun}: expected ${wanted}`);
}

function isWithinRange(amount: number, { min = 0, max = INTEGER_MAX }: QuantityRange): boolean {
  return amount >= min && amount <= max;
}

function isMultipleOfStep(amount: number, { step = 1 }: QuantityRange): boolean {
  return amount % step === 0;
}

function stepText({ format }: QuantityKind, { step = 1 }: QuantityRange): string {
  return `a multiple of ${format(step)}`;
}

function rangeText(
  { format }: QuantityKind,
  { min = 0, max = INTEGER_MAX }: QuantityRange,
): string {
  return max === INTEGER_MAX ? `at least ${format(min)}` : `${format(min)} to ${format(max)}`;
}

/** The parser only suggests a unit, because a wrong guess would be off by a factor of 1000. */
function suggestUnit(number: string, quantity: QuantityKind, range: QuantityRange): string {
  const { acceptedForms, units, format, suggestedUnits } = quantity;
  const amountIn = (unit: string): number => Math.round(Number(number) * units.get(unit)!);
  const near = suggestedUnits(Number(number)).filter((unit) =>
    isWithinRange(amountIn(unit), range)
  );
  if (near.length === 0) return `expected ${rangeText(quantity, range)}`;
  const meant = near.filter((unit) => isMultipleOfStep(amountIn(unit), range));
  if (meant.length === 0) return `expected ${stepText(quantity, range)}`;
  const texts = meant.map((unit) => `${number}${unit}`);
  if (texts.length > 1) {
    return `write ${texts.join(" or ")}; accepted forms: ${acceptedForms}`;
  }
  const other = format(amountIn(meant[0]!));
  const same = other === texts[0] ? "" : `, which is ${other}`;
  return `write ${texts[0]}${same}; accepted forms: ${acceptedForms}`;
}

/** Parses a duration such as `500ms`, `1.5m`, `1h30m` or `5min` into milliseconds. */
export function parseDuration(text: string, range: QuantityRange = {}): number {
  return parseQuantity(text, DURATION, range);
}

/** Parses a size such as `64KiB` into bytes. */
export function parseSize(text: string, range: QuantityRange = {}): number {
  return parseQuantity(text, SIZE, range);
}

/** Formats a non-negative duration for display, such as `350ms`, `5s` or `2.5m`. */
export function formatDuration(durationMs: number): string {
  if (durationMs < 1000) return `${Math.round(durationMs)}ms`;
  const [unit, factor] = [...DURATION_UNITS_MS].findLast(([, ms]) => ms <= durationMs) ??
    ["d", NaN];
  return `${Math.round((durationMs / factor) * 10) / 10}${unit}`;
}

/** Formats a non-negative size for display, such as `512B`, `64KiB` or `1.5MiB`. */
export function formatSize(bytes: number): string {
  const power = bytes < 2 ** 10 ? 0 : bytes < 2 ** 20 ? 1 : bytes < 2 ** 30 ? 2 : 3;
  const unit = ["B", "KiB", "MiB", "GiB"][power];
  return `${Math.round((bytes / 2 ** (10 * power)) * 10) / 10}${unit}`;
}
