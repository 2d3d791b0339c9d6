/**
 * Commands that are printed to be typed later, in another shell: they name the cluster as this line
 * has reached it, also where variables or a file said so.
 *
 * @module
 */
import { shellWord, toBytes } from "../bytes_text.ts";
import type { CommandContext } from "../command.ts";

/** The global flags that say which cluster it is, and those among them that are paths. */
const REACH = /^(?:endpoints|cluster|tls-.*)$/;
const PATH = /^tls-/;

/** `raft`, these words, and the flags that lead to the same cluster. */
export function typedAgain(
  { resolved, host }: CommandContext,
  words: readonly (string | Uint8Array)[],
): string {
  const flags = new Map<string, string>();
  for (const { field: { flag }, raw, source } of resolved) {
    if (!REACH.test(flag) || source === "default" || typeof raw !== "string") continue;
    const value = PATH.test(flag) ? host.files.absolute(raw) : raw;
    flags.set(flag === "endpoints" ? "-e" : `--${flag}`, value);
  }
  const quoted = (word: string | Uint8Array): string =>
    typeof word === "string" ? word : shellWord(word);
  const reach = [...flags].map(([flag, value]) => `${flag} ${shellWord(toBytes(value))}`);
  // Whatever stands behind two dashes is no flag.
  const end = words.includes("--") ? words.indexOf("--") : words.length;
  const [before, behind] = [words.slice(0, end), words.slice(end)];
  return ["raft", ...before.map(quoted), ...reach, ...behind.map(quoted)].join(" ");
}
