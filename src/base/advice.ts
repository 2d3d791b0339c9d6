/**
 * Advice is text that tells the user how to resolve an error or a warning. Each feature keeps its
 * advice in a `*_advice.ts` file. This file has the type of such a text, and its helpers.
 *
 * @module
 */

/**
 * The text of an error or a piece of advice. A string is shown to all users. An object has two
 * variants: `program` for library users, which names options and methods, and `command` for CLI
 * users, which names flags.
 */
export type Words = string | {
  readonly program: string;
  readonly command: string;
  /**
   * Replaces `program` if the node to be started is a witness.
   *
   * @ignore
   */
  readonly witnessProgram?: string;
  /** @ignore Marks a step that applies only if the operator assigns the node ids. */
  readonly manualId?: "member" | "certificate";
};

/** Returns the wording of a text that is meant for users of the library. */
export function libraryText(words: Words): string {
  return typeof words === "string" ? words : words.program;
}

/** Returns the wording of a text that is meant for users of the CLI. */
export function cliText(words: Words): string {
  return typeof words === "string" ? words : words.command;
}

/** Builds the library advice to start a server or a witness with `options`. */
export function libraryStartAdvice(
  before: string,
  options: string,
): { readonly program: string; readonly witnessProgram: string } {
  return {
    program: `${before}: start it with ${options}`,
    witnessProgram: `${before}: start it with witness: true, ${options}`,
  };
}

/** Builds the advice for a step that only the CLI can perform. `before` starts the sentence. */
export function cliOnlyAdvice(before: string, command: string): Exclude<Words, string> {
  return {
    program: `${before}, with the command line: ${command}`,
    command: `${before}: ${command}`,
  };
}
