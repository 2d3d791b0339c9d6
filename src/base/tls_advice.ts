/** Adds TLS flags to the `raft start` commands that errors and reports suggest. */
import { shellQuote, tlsFlagsFor } from "./advice.ts";

/** The flags to suggest if the paths of the node's certificates are unknown. */
export const TLS_PLACEHOLDER: readonly string[] = ["--tls-dir", "TLS_DIR"];

export const TLS_OPTIONAL_FLAG = "--tls-optional";

/** Returns the quoted flags, each with a leading space. */
export function flagsText(flags: readonly string[]): string {
  return flags.map((flag) => ` ${shellQuote(flag)}`).join("");
}

/** Appends `flags` if `text` ends with a start command that has no TLS flag. */
export function withTlsFlags(text: string, flags: readonly string[] = TLS_PLACEHOLDER): string {
  const id = /(?:^|: )(?:env -i \S+ )?raft start (?:--data \S+ )?--id (\S+)/.exec(text)?.[1];
  if (id === undefined || text.includes(" --tls-")) return text;
  return text + flagsText(tlsFlagsFor(id, flags));
}
