/**
 * The command history of the interactive shell. Each line is appended immediately, so concurrent
 * shells lose no lines. File errors are ignored, because a warning would only distract the user.
 *
 * @module
 */
import * as fs from "node:fs";
import process from "node:process";

export const HISTORY_LINES_MAX = 1000;

/** The file is append-only until it exceeds this length, and is then trimmed. */
const FILE_LINES_MAX = 2 * HISTORY_LINES_MAX;

/** Longer lines are not saved. */
const LINE_CHARACTERS_MAX = 4096;

/** Owner-only access, because the history contains the values that the user wrote. */
const MODE = 0o600;

export class HistoryFile {
  readonly #path: string;
  /** The lines from earlier sessions, newest first. */
  readonly lines: readonly string[];

  /** Also restricts the file's permissions if other users can access it. */
  constructor(path: string) {
    this.#path = path;
    this.lines = this.#readAndTrimLines();
  }

  /** A line that starts with a space is not saved, so that users can enter secrets. */
  add(line: string): void {
    if (/^\s|^$/.test(line) || line.length > LINE_CHARACTERS_MAX) return;
    try {
      fs.appendFileSync(this.#path, `${line}\n`, { mode: MODE });
    } catch {
      // The line stays only in memory.
    }
  }

  #readAndTrimLines(): string[] {
    try {
      const lines = fs.readFileSync(this.#path, "utf8").split("\n").filter((line) => line !== "");
      if ((fs.statSync(this.#path).mode & 0o077) !== 0) fs.chmodSync(this.#path, MODE);
      const kept = lines.slice(-HISTORY_LINES_MAX);
      if (lines.length > FILE_LINES_MAX) {
        const fresh = `${this.#path}.${process.pid}`;
        fs.writeFileSync(fresh, `${kept.join("\n")}\n`, { mode: MODE, flag: "wx" });
        fs.renameSync(fresh, this.#path);
      }
      return kept.reverse();
    } catch {
      return [];
    }
  }
}
