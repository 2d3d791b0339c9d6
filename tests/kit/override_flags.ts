import { fieldsOf } from "../../src/cli/flags/settings.ts";
import { startSettings } from "../../src/cli/flags/start_settings.ts";

const SINGLE_VALUE_FLAGS = fieldsOf(startSettings)
  .filter(({ isSwitch, isList }) => !isSwitch && !isList)
  .map(({ flag }) => `--${flag}`);

/**
 * Keeps only the last value of each flag of `raft start`, which refuses a repeated flag. A test can
 * then override the defaults of a fixture.
 */
export function overrideFlags(words: readonly string[]): string[] {
  const isOverridden = (at: number): boolean =>
    SINGLE_VALUE_FLAGS.includes(words[at] ?? "") && words.includes(words[at]!, at + 1);
  return words.filter((_, at) => !isOverridden(at) && !isOverridden(at - 1));
}
