/**
 * The lines that were typed in a shell, kept for the next one in a file of its user's alone.
 *
 * Each line is appended as it is typed, so shells that run side by side lose none. Where the file
 * cannot be read or written, the history is that of the one shell: nobody types commands to be told
 * of that.
 *
 * @module
 */
import * as fs from "node:fs";
import process from "node:process";

/** How many lines are kept. */
export const HISTORY_LINES_MAX = 1000;

/** A file much longer than what is kept is written anew; others only grow. */
const FILE_LINES_MAX = 2 * HISTORY_LINES_MAX;

/** Longer lines, such as a value that was pasted, are for the one shell. */
const LINE_CHARACTERS_MAX = 4096;

/** Only its user reads it, for it holds what was written. */
const MODE = 0o600;

/** The history of earlier shells, and of this one. */
export class HistoryFile {
  readonly #path: string;
  /** The lines of earlier shells, the latest first. */
  readonly lines: readonly string[];

  /** Reads what there is; a file that others could read is closed to them. */
  constructor(path: string) {
    this.#path = path;
    this.lines = this.#read();
  }

  /** Keeps a line, unless it begins with a space: so a secret is typed. */
  add(line: string): void {
    if (/^\s|^$/.test(line) || line.length > LINE_CHARACTERS_MAX) return;
    try {
      fs.appendFileSync(this.#path, `${line}\n`, { mode: MODE });
    } catch {
      // The history is then that of this shell alone.
    }
  }

  #read(): string[] {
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
