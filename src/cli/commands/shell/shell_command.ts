/**
 * `raft shell`: the same commands, a line each, on one connection. How lines are taken from people
 * and from files is told in cli/commands/shell.
 *
 * @module
 */
import { settings, toggle } from "../../../config/settings.ts";
import { declareCommand } from "../../command.ts";
import type { ExitCode } from "../../errors/exit_codes.ts";
import { runBatch } from "./run_batch.ts";

/** `raft shell` */
export const shell = declareCommand({
  name: "shell",
  summary: "The same commands with history, TAB and one open connection",
  description: "On a terminal: TAB completion of commands, flags and keys, and a history in " +
    "~/.raft_history, without lines that begin with a space.\nWith piped input: one command a " +
    "line, # begins a comment. It stops at the first error, unless you give --keep-going. With " +
    "-o json every command prints exactly one line.",
  examples: {
    "raft shell": "then: put greeting hello",
    "raft shell < commands.txt": "a batch on one connection",
    "raft shell -o json --keep-going < commands.txt": "a document a line",
  },
  isForShell: false,
  hasNoFields: true,
  options: settings({ keepGoing: toggle({ summary: "Go on after an error (piped input)" }) }),
  async run(context, { options: { keepGoing } }) {
    if (context.host.standardInput.isTerminal) {
      const { runInteractive } = await import("./run_interactive.ts");
      const greeting = ["raft shell: TAB completes, help explains, Ctrl-D leaves"];
      await runInteractive(context, { greeting });
      return { document: { exit: 0 }, isPrinted: true };
    }
    const exit = await runBatch(context, { keepsGoing: keepGoing });
    return { document: { exit }, exit: exit as ExitCode, isPrinted: true };
  },
});
