/**
 * Detects a flag whose value is missing in the middle of a command line. An empty shell variable
 * leaves no word, so in `--request-id $EMPTY --dry-run` the next flag would become the value, and
 * the command would run without that flag.
 *
 * @module
 */
import type { SettingField } from "../../../core/config/settings.ts";
import { UsageError } from "../../../core/config/usage_error.ts";

/** The flag that `word` names exactly: `--flag`, `-f`, or `--flag=VALUE` if it takes a value. */
function flagNamed(word: string, flags: readonly SettingField[]): SettingField | undefined {
  return flags.find(({ flag, short, isSwitch }) =>
    word === `--${flag}` || (short !== undefined && word === `-${short}`) ||
    (!isSwitch && word.startsWith(`--${flag}=`))
  );
}

/** The flag in `word` that takes the next word as its value: `--timeout`, `-t` or `-qt`. */
function flagAwaitingValue(word: string, flags: readonly SettingField[]): SettingField | undefined {
  if (word.startsWith("--")) {
    return flags.find(({ flag, isSwitch }) => !isSwitch && word === `--${flag}`);
  }
  for (let position = 1; position < word.length; position += 1) {
    const field = flags.find(({ short }) => short === word[position]);
    if (field?.isSwitch !== true) return position === word.length - 1 ? field : undefined;
  }
  return undefined;
}

/**
 * Rejects a flag that is followed by another flag instead of its value. Any other word is a valid
 * value, even if it starts with a dash.
 *
 * @param words The words to check. Words after `--` are not flags.
 * @param flags All flags that are valid in these words.
 * @throws {UsageError} If a value is missing.
 */
export function rejectFlagAsValue(words: readonly string[], flags: readonly SettingField[]): void {
  for (let position = 0; position < words.length - 1; position += 1) {
    const word = words[position]!;
    if (word === "--") return;
    const field = word.startsWith("-") ? flagAwaitingValue(word, flags) : undefined;
    if (field === undefined) continue;
    position += 1;
    const value = words[position]!;
    if (flagNamed(value, flags) === undefined) continue;
    const flag = `--${field.flag}`;
    throw new UsageError(`${flag} needs a value, but is followed by the flag ${value}`, {
      fix: [
        `write ${flag} ${field.placeholder ?? "VALUE"}; in a script, check for an empty variable`,
        `if "${value}" is the value, write ${flag}=${value}`,
      ],
    });
  }
}
