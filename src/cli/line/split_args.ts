/**
 * Separates the flags of a command line from its _operands_ (positional arguments).
 *
 * @module
 */
import { util } from "../../base/runtime/lazy_builtins.ts";
import type { SettingField } from "../flags/settings.ts";
import { UsageError } from "../../base/usage_error.ts";

/** Unvalidated values from the command line, keyed by the property name of the setting. */
export type RawFlags = Record<string, unknown>;

export interface SplitArgs {
  readonly flags: RawFlags;
  readonly operands: string[];
  /** The first unknown flag, or null. The operands end before it. */
  readonly unknown: string | null;
}

const NEGATIVE_NUMBER = /^-(?:\d*\.)?\d+(?:e[+-]?\d+)?$/i;

export function repeatedFlagError(flag: string): UsageError {
  return new UsageError(`Cannot use --${flag} twice: it takes one value`, {
    fix: ["keep one of the values, or run the command once for each"],
  });
}

/** If `stopsAtOperand` is true, the arguments after the first operand are returned unparsed. */
export function splitArgs(
  words: readonly string[],
  known: readonly SettingField[],
  stopsAtOperand = false,
): SplitArgs {
  // Fast path, because loading node:util takes milliseconds.
  const own = stopsAtOperand ? words.slice(0, 1) : words;
  if (!own.some((word) => word.startsWith("-"))) {
    return { flags: {}, operands: [...words], unknown: null };
  }
  const flags: RawFlags = {};
  const operands: string[] = [];
  let unknown: string | null = null;
  for (const token of tokensOf(words, known)) {
    const word = words[token.index]!;
    if (token.kind === "option-terminator") {
      if (unknown === null) operands.push(...words.slice(token.index + 1));
      break;
    }
    const field = token.kind === "option" && known.find(({ flag }) => flag === token.name);
    if (field && !(field.isSwitch && token.inlineValue)) {
      // `tokensOf` may have replaced a separate value.
      const value = token.inlineValue ? token.value : words[token.index + 1];
      flags[field.key] = field.isSwitch || withValue(field, flags[field.key], value);
      continue;
    }
    const isFlag = /^-./s.test(word) && !NEGATIVE_NUMBER.test(word);
    if (isFlag) unknown ??= unknownShortsOf(word, known) ?? word;
    else if (stopsAtOperand) return { flags, operands: words.slice(token.index), unknown };
    else if (unknown === null) operands.push(word);
    if (stopsAtOperand) break;
  }
  return { flags, operands, unknown };
}

/**
 * Returns the part of a word that starts at its first unknown short flag, such as `-xy` for `-qxy`.
 * Returns null if there is none, or if a flag takes the rest of the word as its value.
 */
function unknownShortsOf(word: string, known: readonly SettingField[]): string | null {
  if (!/^-[^-]/.test(word)) return null;
  for (let at = 1; at < word.length; at += 1) {
    const field = known.find(({ short }) => short === word[at]);
    if (field === undefined) return `-${word.slice(at)}`;
    if (!field.isSwitch) break;
  }
  return null;
}

function tokensOf(words: readonly string[], known: readonly SettingField[]) {
  const options = known.map(({ flag, short, isSwitch }) =>
    [flag, { type: isSwitch ? "boolean" : "string", ...short && { short } }] as const
  );
  return util.parseArgs({
    // `parseArgs` would go on after an unknown letter, and find `-h` in `-vanish`, or `-e` in `-1e5`.
    args: words.map((word) => unknownShortsOf(word, known) === null ? word : "operand"),
    options: Object.fromEntries(options),
    strict: false,
    tokens: true,
  }).tokens;
}

/** Returns the raw value of a flag after one more occurrence. */
function withValue(field: SettingField, previous: unknown, value: string | undefined): unknown {
  const { flag, placeholder = "VALUE", isList, isVerbatim } = field;
  if (value === undefined) {
    throw new UsageError(`--${flag} needs a value`, { fix: [`write --${flag} ${placeholder}`] });
  }
  // A comma in a verbatim value is not a separator.
  if (isList && isVerbatim) return [...previous as string[] | undefined ?? [], value];
  if (previous === undefined) return value;
  if (isList) return `${previous},${value}`;
  if (previous !== value) throw repeatedFlagError(flag);
  return value;
}
