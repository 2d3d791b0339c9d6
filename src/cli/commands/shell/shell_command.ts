/** `raft shell`: runs CLI commands, one per line, over a shared connection. */
import { settings, toggle } from "../../flags/settings.ts";
import { declareCommand } from "../../command.ts";
import type { ExitCode } from "../../errors/exit_codes.ts";
import { runBatch } from "./run_batch.ts";

export const shell = declareCommand({
  name: "shell",
  summary: "Run commands interactively or in a batch, on one connection",
  description: "On a terminal, TAB completes commands, flags and keys. The history is saved in " +
    "~/.raft_history, except for lines that begin with a space.\nWith piped input, each line " +
    "is one command, and # starts a comment. The shell stops at the first error unless you " +
    "pass --keep-going. With -o json, every command prints exactly one line. The exit code is " +
    "that of the last error, but 7 replaces 5 and 6 if the script has written.",
  examples: {
    "raft shell": "then type: put greeting hello",
    "raft shell < commands.txt": "run a batch on one connection",
    "raft shell -o json --keep-going < commands.txt": "print one JSON result per command",
  },
  canRunInShell: false,
  hasNoFields: true,
  options: settings({
    keepGoing: toggle({ summary: "Continue after an error (piped input only)" }),
  }),
  async run(context, { options: { keepGoing } }) {
    if (context.host.standardInput.isTerminal) {
      const { runInteractive } = await import("./run_interactive.ts");
      const greeting = ["raft shell: type help for commands, TAB to complete, Ctrl-D to quit"];
      await runInteractive(context, { greeting });
      return { document: { exit: 0 }, isPrinted: true };
    }
    const exit = await runBatch(context, { continuesOnError: keepGoing });
    return { document: { exit }, exit: exit as ExitCode, isPrinted: true };
  },
});
