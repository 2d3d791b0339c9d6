/** Adds TLS and store flags to the `raft start` commands that errors and reports suggest. */
import { shellQuote, tlsFlagsFor } from "./advice.ts";
import { MachineKind } from "./types.ts";

const START_COMMAND = /(?:^|: )(?:env -i \S+ )?raft start (?:--data \S+ )?--id (\S+)/;

/** The flags to suggest if the paths of the node's certificates are unknown. */
export const TLS_PLACEHOLDER: readonly string[] = ["--tls-dir", "TLS_DIR"];

export const SECRET_FILE_FLAG = "--secret-file";

/** The flags to suggest if the node has a secret, but no known file contains it. */
export const SECRET_PLACEHOLDER: readonly string[] = [SECRET_FILE_FLAG, "SECRET_FILE"];

export const TLS_OPTIONAL_FLAG = "--tls-optional";

/** Returns the quoted flags, each with a leading space. */
export function flagsText(flags: readonly string[]): string {
  return flags.map((flag) => ` ${shellQuote(flag)}`).join("");
}

/** Appends `flags` if `text` ends with a start command that has no TLS flag. */
export function withTlsFlags(text: string, flags: readonly string[] = TLS_PLACEHOLDER): string {
  const id = START_COMMAND.exec(text)?.[1];
  if (id === undefined || / --(?:tls-|secret-file)/.test(text)) return text;
  return text + flagsText(tlsFlagsFor(id, flags));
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
