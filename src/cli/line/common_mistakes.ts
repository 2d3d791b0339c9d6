/**
 * Advice for two kinds of command-line mistakes: commands that users expect but that deliberately
 * do not exist, and typographic dashes or quotes copied from a web page or a chat.
 *
 * @module
 */

const STOP: readonly string[] = [
  "to stop a node, stop its process with Ctrl-C, kill PID, or systemctl stop raft",
  "to prepare a node for maintenance: raft drain ID",
  "to remove a node permanently: raft member remove ID",
];

const RESTART: readonly string[] = [
  "to restart a node, stop its process and start it with the same data directory, or run " +
  "systemctl restart raft",
  "for a rolling restart or upgrade of all nodes: raft help restart",
];

const AUTH: readonly string[] = [
  "clients authenticate with TLS certificates: raft help tls client",
  "to list the access rules for keys: raft access ls",
];

const NO_COMMANDS: ReadonlyMap<string, readonly string[]> = new Map([
  ...["stop", "kill", "shutdown", "halt", "down", "quit", "exit"].map((word) =>
    [word, STOP] as const
  ),
  ...["restart", "reload", "upgrade", "update"].map((word) => [word, RESTART] as const),
  ...["auth", "login", "user", "role", "passwd"].map((word) => [word, AUTH] as const),
]);

export function commonMistakeAdvice(word: string): readonly string[] {
  return NO_COMMANDS.get(word.toLowerCase()) ?? [];
}

/** Matches leading dashes if at least one is not an ASCII hyphen. */
const DASHES = /^[-\u2010-\u2015\u2212]*[\u2010-\u2015\u2212][-\u2010-\u2015\u2212]*(?=\w)/;

const QUOTES = /[\u2018-\u201f]/;

/** Returns advice if the argument has typographic dashes or curly quotes. */
export function pasteAdvice(word: string): readonly string[] {
  const name = word.replace(DASHES, "");
  if (name !== word) {
    const isShort = name.split("=")[0]!.length === 1;
    return [
      `this is a typographic dash; for a flag, type plain hyphens: ${isShort ? "-" : "--"}${name}`,
    ];
  }
  return QUOTES.test(word)
    ? [`the shell does not recognize curly quotes; type plain quotes, ' or "`]
    : [];
}
