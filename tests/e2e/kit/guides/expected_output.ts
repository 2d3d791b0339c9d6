/**
 * Compares the output of a command with the output that a page shows.
 *
 * @module
 */

/** Replaces the values that differ between runs: ids, hashes, numbers, units and spacing. */
function normalizedLines(text: string): string[] {
  return text
    .replace(/\b[0-9a-f]{8,}\b/g, "N")
    .replace(/\d+(?:[.,]\d+)*/g, "N")
    .replace(/N ?(?:[µm]?s|min|m|h|[KMG]i?B|kB|B|bytes?)\b/g, "N")
    .split("\n")
    .map((line) => line.replace(/\s+/g, " ").trim())
    .filter((line) => line !== "");
}

/** A pattern for one line, in which `...` matches any text. */
function linePattern(line: string): string {
  return line.split(/ ?\.\.\. ?/).map((part) => part.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&"))
    .join(".*");
}

/** Whether the lines match in order. A line of only `...` matches any number of lines. */
export function matchesInOrder(actual: string, expected: string): boolean {
  const pattern = normalizedLines(expected)
    .map((line) => line === "..." ? "(?:.*\\n)*" : `${linePattern(line)}\\n`).join("");
  const text = normalizedLines(actual).map((line) => `${line}\n`).join("");
  return new RegExp(`^${pattern}$`).test(text);
}

/** Removes every line that matches `optionalLine`. */
export function withoutLine(actual: string, optionalLine: string | undefined): string {
  if (optionalLine === undefined) return actual;
  return actual.split("\n").filter((line) => !matchesInOrder(line, optionalLine)).join("\n");
}

/** Like {@linkcode matchesInOrder} in any order, for tables whose rows depend on the leader. */
export function matchesInAnyOrder(actual: string, expected: string): boolean {
  const unmatched = normalizedLines(actual);
  const lines = normalizedLines(expected);
  for (const line of lines.filter((line) => line !== "...")) {
    const index = unmatched.findIndex((one) => new RegExp(`^${linePattern(line)}$`).test(one));
    if (index < 0) return false;
    unmatched.splice(index, 1);
  }
  return unmatched.length === 0 || lines.includes("...");
}
