/**
 * Parses and prints scenario files, which list commands with their expected output.
 *
 * ```
 * # A comment.
 * elect 1
 * ----
 * 1 -> 2 …
 *
 * deliver to=2
 * ----
 * ok
 * ```
 *
 * A step is one command, a line of four dashes, and the output up to the next empty line.
 */
import assert from "node:assert/strict";

export interface ScenarioStep {
  /** The comments and empty lines before the command, verbatim. */
  readonly lead: string;
  readonly words: readonly string[];
  readonly command: string;
  readonly expected: string;
  /** The 1-based line number of the command. */
  readonly line: number;
}

const SEPARATOR = "----";

export function parseScenario(text: string): ScenarioStep[] {
  const lines = text.trimEnd().split("\n");
  const steps: ScenarioStep[] = [];
  let position = 0;
  while (position < lines.length) {
    const lead: string[] = [];
    while (position < lines.length && /^(#|$)/.test(lines[position]!)) {
      lead.push(lines[position]!);
      position += 1;
    }
    if (position === lines.length) break;
    const line = position + 1;
    const command = lines[position]!;
    assert.equal(lines[position + 1], SEPARATOR, `line ${line + 1} is not "${SEPARATOR}"`);
    position += 2;
    const output: string[] = [];
    while (position < lines.length && lines[position] !== "") {
      output.push(lines[position]!);
      position += 1;
    }
    const expected = output.join("\n");
    steps.push({
      lead: lead.join("\n"),
      words: command.trim().split(/\s+/),
      command,
      expected,
      line,
    });
  }
  return steps;
}

/** Formats a scenario, with `outputs` replacing the expected outputs. */
export function printScenario(
  steps: readonly ScenarioStep[],
  outputs: readonly string[],
): string {
  const parts = steps.map((step, i) => {
    const lead = step.lead === "" ? "" : `${step.lead}\n`;
    return `${lead}${step.command}\n${SEPARATOR}\n${outputs[i]}\n`;
  });
  // An empty line ends each output. The next step's `lead` may already start with one.
  return parts.map((part, i) => i === 0 || part.startsWith("\n") ? part : `\n${part}`).join("");
}
