/**
 * Formats commands that the CLI suggests to the user. A suggested command includes the connection
 * flags of the running command, even if their values came from environment variables or the
 * configuration file. It therefore reaches the same cluster from another shell.
 *
 * @module
 */
import { shellWord, toBytes } from "../bytes_text.ts";
import type { CommandContext } from "../command.ts";
import { clusterSelection } from "./cluster_selection.ts";

const DASH = 0x2d;

/**
 * Formats a flag and its quoted value. A value that could be mistaken for a flag is attached with
 * `=`.
 */
export function flagWithValue(flag: string, value: string | Uint8Array): string {
  const bytes = typeof value === "string" ? toBytes(value) : value;
  return `${flag}${bytes[0] === DASH ? "=" : " "}${shellWord(bytes)}`;
}

/**
 * Returns a `raft` command line with the connection flags of the running command.
 *
 * @param words Strings are printed unchanged. Byte arrays are positional arguments: they are
 * quoted, and moved after `--` if any starts with a dash.
 */
export function commandHint(
  context: CommandContext,
  words: readonly (string | Uint8Array)[],
  { endpoints }: { readonly endpoints?: readonly string[] } = {},
): string {
  const flags = new Map<string, string>();
  for (const { field: { flag }, value } of clusterSelection(context)) {
    flags.set(flag === "endpoints" ? "-e" : `--${flag}`, value);
  }
  if (endpoints !== undefined) flags.set("-e", endpoints.join(","));
  const connection = [...flags].map(([flag, value]) => flagWithValue(flag, value));
  const operands = words.filter((word) => typeof word !== "string");
  const ordered = operands.some((operand) => operand[0] === DASH)
    ? [...words.filter((word) => typeof word === "string"), ...connection, "--", ...operands]
    : [...words, ...connection];
  return ["raft", ...ordered.map((word) => typeof word === "string" ? word : shellWord(word))]
    .join(" ");
}
