/**
 * Guards the deletion of an empty prefix. It matches every key, and often comes from an unset shell
 * variable.
 *
 * @module
 */
import { clusterLabel } from "../cluster/cluster_label.ts";
import type { CommandContext } from "../command.ts";
import { CommandFailure, ExitCode } from "../errors/exit_codes.ts";
import { askYesNo } from "../read_lines.ts";

export function emptyPrefixError(): CommandFailure {
  return new CommandFailure("nothing was deleted", {
    exit: ExitCode.refused,
    why: ["the prefix is empty, so it matches every key"],
    fix: [
      "check whether the prefix comes from an unset variable",
      "to delete every key without confirmation, add --yes",
    ],
  });
}

/** Throws unless the user passed `--yes`, or confirms on a terminal. */
export async function confirmDeleteAll(context: CommandContext): Promise<void> {
  const { host, globals, isInShell } = context;
  if (globals.yes) return;
  const canAsk = host.standardInput.isTerminal && host.standardError.isTerminal && !isInShell;
  if (!canAsk) throw emptyPrefixError();
  const { keyValue } = await context.cluster();
  const options = { timeoutMs: context.remainingMs(), dryRun: true };
  const { count } = await keyValue.deletePrefix(new Uint8Array(), options);
  if (count === 0) return;
  const keys = count === 1 ? "the only key" : `all ${count} keys`;
  const label = await clusterLabel(context);
  const question = `The prefix is empty: delete ${keys} of the cluster ${label}?`;
  if (!await askYesNo(host, question)) throw emptyPrefixError();
}
