/**
 * Quotes arguments for a POSIX shell, in commands that the user can copy and paste.
 *
 * @module
 */

/** Puts `text` in single quotes, within which a shell expands nothing. */
export function singleQuote(text: string): string {
  return `'${text.replaceAll("'", "'\\''")}'`;
}

/** Quotes a shell argument if necessary. Control characters become `?`. */
export function shellQuote(text: string): string {
  if (/^[\w%+=:,./@-]+$/.test(text)) return text;
  return singleQuote(text.replace(/\p{Cc}/gu, "?"));
}
