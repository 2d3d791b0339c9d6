/**
 * Removes the comments from a list of node addresses.
 *
 * `#` always starts a comment. `;` is also a separator, so it starts a comment only in these cases:
 *
 * - It is at the start of a line, in a list with several lines.
 * - It follows whitespace and is followed by several words. `a ; b` is two nodes, but `a ; old
 *   node` is one node.
 * - In a list with several lines, it is between an IP address or a dotted name and a single word:
 *   `10.0.0.1 ; primary`.
 *
 * @module
 */

/** Does not match most host names, because they contain a digit, a dot or a hyphen. */
const PLAIN_WORD = /^\(?\p{L}+[):!?]?$/u;

/**
 * Removes the comments and labels from a list of addresses. Preserves line numbers, and converts
 * line endings to `\n`.
 */
export function removeComments(text: string): string {
  const lines = text.replace(/#.*/g, "").split(/\r\n?|\n/);
  // In a single-line list, a leading `;` is not a comment. A script that joins addresses for
  // `--find` may produce ";a;b".
  const hasCommentLines = lines.length > 1;
  return lines
    .map((line) => hasCommentLines && /^\s*;/.test(line) ? "" : removeTrailingComment(line))
    .map((line) => hasCommentLines ? removeLabel(line) : line)
    .join("\n");
}

function removeTrailingComment(line: string): string {
  const parts = line.split(";");
  const start = parts.findIndex((part, at) =>
    at > 0 && /\s$/.test(parts[at - 1]!) && part.split(",").some(looksLikeProse)
  );
  return start < 0 ? line : parts.slice(0, start).join(";");
}

function removeLabel(line: string): string {
  const [, entry, word = ""] = /^\s*([^\s,;]+)\s+;\s*(\S+)\s*$/.exec(line) ?? [];
  if (entry === undefined || !/[.[]/.test(entry)) return line;
  return PLAIN_WORD.test(word) && word.toLowerCase() !== "localhost" ? entry : line;
}

function looksLikeProse(text: string): boolean {
  const words = text.trim().split(/\s+/);
  return words.length > 1 && words.some((word) => PLAIN_WORD.test(word));
}
