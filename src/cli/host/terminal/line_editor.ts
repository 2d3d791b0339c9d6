/**
 * Line input for the interactive shell, based on node:readline.
 *
 * @module
 */
import { homedir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import * as readline from "node:readline";
import type { LineEditor, LineEditorOptions } from "../../../base/runtime/process.ts";
import { HISTORY_LINES_MAX, HistoryFile } from "./history_file.ts";
import { inputStream } from "./input_stream.ts";

const HISTORY_NAME = ".raft_history";

/**
 * Opens an interactive prompt with history and completion. Standard input and standard output must
 * be a terminal.
 */
export function openSystemLineEditor(options: LineEditorOptions): LineEditor {
  let isClosed = false;
  const history = new HistoryFile(join(homedir(), options.historyName ?? HISTORY_NAME));
  const editor = readline.createInterface({
    input: inputStream(),
    output: process.stdout,
    terminal: true,
    prompt: options.prompt,
    history: [...history.lines],
    historySize: HISTORY_LINES_MAX,
    removeHistoryDuplicates: true,
    completer: (text: string, done: (error: null, result: [string[], string]) => void): void => {
      options.complete(text).then(
        ({ candidates, replacedText }) => done(null, [[...candidates], replacedText]),
        () => done(null, [[], text]),
      );
    },
  });
  const prompt = (): void => {
    editor.setPrompt(options.prompt);
    editor.prompt();
  };
  editor.on("line", (line) => {
    history.add(line);
    options.onLine(line);
  });
  // Keep lines that start with a space out of the history. The listener may modify the array.
  editor.on("history", (lines: string[]) => {
    if (lines[0]?.startsWith(" ") === true) lines.shift();
  });
  editor.on("SIGINT", () => {
    if (options.onInterrupt(editor.line)) {
      process.stdout.write("^C\n");
      return;
    }
    process.stdout.write(editor.line === "" ? `^C\n${options.exitHint}\n` : "^C\n");
    editor.write(null, { ctrl: true, name: "e" });
    editor.write(null, { ctrl: true, name: "u" });
    prompt();
  });
  const end = (): void => {
    if (isClosed) return;
    isClosed = true;
    options.onClose();
  };
  editor.on("close", end);
  return {
    // Deno and Bun throw if `prompt` is called after the end of input.
    prompt: () => isClosed ? undefined : prompt(),
    close(): void {
      try {
        if (!isClosed) editor.close();
      } catch {
        // The terminal has been disconnected, so its mode cannot be restored.
        end();
      }
    },
  };
}
