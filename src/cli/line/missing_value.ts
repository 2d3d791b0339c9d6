/**
 * Detects a flag whose value is missing in the middle of a command line. An unquoted empty shell
 * variable expands to nothing. Without this check, `--request-id $EMPTY --dry-run` would use
 * `--dry-run` as the request id, and the command would not be a dry run.
 *
 * @module
 */
import type { SettingField } from "../flags/settings.ts";
import { UsageError } from "../../base/usage_error.ts";

/** Returns the flag that the argument matches exactly: `--flag`, `-f` or `--flag=VALUE`. */
function flagNamed(word: string, flags: readonly SettingField[]): SettingField | undefined {
  return flags.find(({ flag, short, isSwitch }) =>
    word === `--${flag}` || (short !== undefined && word === `-${short}`) ||
    (!isSwitch && word.startsWith(`--${flag}=`))
  );
}

/**
 * Returns the flag in this argument that takes the next argument as its value, as in `--timeout`,
 * `-t` or `-qt`.
 */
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

function rejectAttachedValue(word: string, flags: readonly SettingField[]): void {
  const field = flags.find(({ flag, needsSeparateValue }) =>
    needsSeparateValue && word.startsWith(`--${flag}=`)
  );
  if (field === undefined) return;
  throw new UsageError(`Cannot attach a value to --${field.flag} with =`, {
    why: ["text from a single shell variable could otherwise act as this flag"],
    fix: [`write --${field.flag} ${field.placeholder}`, "if it is a value, put -- before it"],
  });
}

/**
 * Throws a `UsageError` if a flag is followed by another known flag instead of its value. Any other
 * value is valid, even if it starts with a dash. Also enforces `needsSeparateValue`.
 */
export function rejectFlagAsValue(words: readonly string[], flags: readonly SettingField[]): void {
  for (let position = 0; position < words.length; position += 1) {
    const word = words[position]!;
    if (word === "--") return;
    rejectAttachedValue(word, flags);
    const field = word.startsWith("-") ? flagAwaitingValue(word, flags) : undefined;
    if (field === undefined) continue;
    position += 1;
    const value = words[position];
    if (value === undefined || flagNamed(value, flags) === undefined) continue;
    const flag = `--${field.flag}`;
    throw new UsageError(`${flag} needs a value, but is followed by the flag ${value}`, {
      fix: [
        `write ${flag} ${field.placeholder ?? "VALUE"}; in a script, check for an empty variable`,
        `if "${value}" is the value, write ${flag}=${value}`,
      ],
    });
  }
}
