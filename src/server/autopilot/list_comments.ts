/**
 * Removes the comments from a list of nodes.
 *
 * `#` always starts a comment. `;` also separates entries, so it starts a comment only at the start
 * of a line, or after a blank if a phrase follows: `a ; b` is two nodes, `a ; old node` is one.
 * In a file, one word after an IP address or a dotted name is a comment too: `10.0.0.1 ; primary`.
 *
 * @module
 */

/** A word of a phrase. Most host names in a list contain a digit, a dot or a hyphen. */
const PLAIN_WORD = /^\(?\p{L}+[):!?]?$/u;

/** The lines of a list without their comments, joined by `\n`. Line numbers do not change. */
export function removeComments(text: string): string {
  const lines = text.replace(/#.*/g, "").split(/\r\n?|\n/);
  // A script that joins addresses for `--find` may produce a leading separator: ";a;b".
  const hasCommentLines = lines.length > 1;
  return lines
    .map((line) => hasCommentLines && /^\s*;/.test(line) ? "" : removeTrailingComment(line))
    .map((line) => hasCommentLines ? removeLabel(line) : line)
    .join("\n");
}

function removeTrailingComment(line: string): string {
  const parts = line.split(";");
  const start = parts.findIndex((part, at) =>
    at > 0 && /\s$/.test(parts[at - 1]!) && part.split(",").some(isPhrase)
  );
  return start < 0 ? line : parts.slice(0, start).join(";");
}

function removeLabel(line: string): string {
  const [, entry, word = ""] = /^\s*([^\s,;]+)\s+;\s*(\S+)\s*$/.exec(line) ?? [];
  if (entry === undefined || !/[.[]/.test(entry)) return line;
  return PLAIN_WORD.test(word) && word.toLowerCase() !== "localhost" ? entry : line;
}

function isPhrase(text: string): boolean {
  const words = text.trim().split(/\s+/);
  return words.length > 1 && words.some((word) => PLAIN_WORD.test(word));
}
