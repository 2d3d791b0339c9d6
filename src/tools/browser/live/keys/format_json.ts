/**
 * Indents JSON for display. Only whitespace changes, because parsing and printing the value would
 * round large numbers, reorder numeric keys and hide duplicate keys.
 *
 * @module
 */

/** Limits the indentation, so that a deeply nested value cannot produce gigabytes of spaces. */
const DEPTH_MAX = 32;

/** A string, an empty object or array, a punctuation mark, or whitespace. */
const TOKEN = /"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g;

/** Indents a JSON object or array. Returns any other text unchanged. */
export function formatJson(text: string): string {
  if (!isJsonContainer(text)) return text;
  let depth = 0;
  const newLine = (step: number): string => {
    depth += step;
    return `\n${"  ".repeat(Math.min(depth, DEPTH_MAX))}`;
  };
  return text.replace(TOKEN, (token) => {
    if (token === "{" || token === "[") return token + newLine(1);
    if (token === "}" || token === "]") return newLine(-1) + token;
    if (token === ",") return token + newLine(0);
    return token === ":" ? ": " : token.trim();
  });
}

function isJsonContainer(text: string): boolean {
  try {
    return JSON.parse(text) instanceof Object;
  } catch {
    return false;
  }
}
