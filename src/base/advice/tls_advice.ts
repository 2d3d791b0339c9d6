/** Adds TLS and store flags to the `raft start` commands that errors and reports suggest. */
import { shellQuote } from "../text/shell_quote.ts";
import { MachineKind } from "../types.ts";

const START_COMMAND = /(?:^|: )(?:env -i \S+ )?raft start (?:--data \S+ )?--id (\S+)/;

/** The flags to suggest if the paths of the node's certificates are unknown. */
export const TLS_PLACEHOLDER: readonly string[] = ["--tls-dir", "TLS_DIR"];

export const SECRET_FILE_FLAG = "--secret-file";

const UNKNOWN_SECRET_FILE = "SECRET_FILE";

/** Stands for a secret that no known file contains, such as the one in RAFT_SECRET. */
export const SECRET_PLACEHOLDER: readonly string[] = [SECRET_FILE_FLAG, UNKNOWN_SECRET_FILE];

export const TLS_OPTIONAL_FLAG = "--tls-optional";

/**
 * Rewrites the paths in the `--tls-` flags so that they name the files of node `id`.
 * `raft tls issue` writes to a directory named `node-ID`, so each node id has its own paths.
 */
export function tlsFlagsFor(id: number | string, flags: readonly string[]): string[] {
  return flags.map((flag, at) =>
    flags[at - 1]?.startsWith("--tls-") ? flag.replace(/\bnode-\d+(?=\/|$)/, `node-${id}`) : flag
  );
}

/** Returns the quoted flags, each with a leading space. */
export function flagsText(flags: readonly string[]): string {
  return flags.map((flag) => ` ${shellQuote(flag)}`).join("");
}

/** Like `flagsText`, but for a complete command, which reads a secret without a file from RAFT_SECRET. */
export function startFlagsText(flags: readonly string[]): string {
  return flagsText(withSecretFile(flags, null));
}

/** Replaces the placeholder of a secret by the flag for `file`, or removes it if `file` is null. */
export function withSecretFile(flags: readonly string[], file: string | null): readonly string[] {
  if (secretFileIn(flags) !== UNKNOWN_SECRET_FILE) return flags;
  const replacement = file === null ? [] : [SECRET_FILE_FLAG, file];
  return flags.toSpliced(flags.indexOf(SECRET_FILE_FLAG), 2, ...replacement);
}

/** Returns the value of `--secret-file`, or an empty string. */
export function secretFileIn(flags: readonly string[]): string {
  return flags.find((_, at) => flags[at - 1] === SECRET_FILE_FLAG) ?? "";
}

/** Returns the flags for a node of a cluster with TLS. `secret` is from the status of a member. */
export function credentialFlags(secret: { readonly file: string } | undefined): readonly string[] {
  if (secret === undefined) return TLS_PLACEHOLDER;
  return secret.file === "" ? SECRET_PLACEHOLDER : [SECRET_FILE_FLAG, secret.file];
}

/** Appends `flags` if `text` ends with a start command that has no TLS flag. */
export function withTlsFlags(text: string, flags: readonly string[]): string {
  const id = START_COMMAND.exec(text)?.[1];
  if (id === undefined || / --(?:tls-|secret-file)/.test(text)) return text;
  return text + startFlagsText(tlsFlagsFor(id, flags));
}

/** Returns the flags of `raft start` that select this kind of store. Only SQL needs any. */
export function storeFlags(kind: MachineKind | undefined): readonly string[] {
  return kind === MachineKind.sql ? ["--store", "sql"] : [];
}

/** True if `path` has the name that `saveWholeLogFix` gives to the copy. */
export function isRescueCopy(path: string): boolean {
  return /(?:^|\/)raft-copy(?:-\d+)?\/*$/.test(path);
}

/** Returns `--pause-effects` if `path` is a rescue copy, and otherwise no flags. */
export function rescueCopyFlags(path: string): readonly string[] {
  return isRescueCopy(path) ? ["--pause-effects"] : [];
}

/** Appends `--store sql` if `text` ends with the start command of a server. */
export function withSqlStore(text: string): string {
  return START_COMMAND.test(text) && !/ --(?:store|witness)\b/.test(text)
    ? `${text} --store sql`
    : text;
}
