/**
 * Attaches strace(1) to running nodes, to time system calls or to make them fail.
 *
 * All processes share one clock, and a thread is paused while its call is recorded. So the order of
 * calls in the traces is their real order.
 *
 * @module
 */
import { Buffer } from "node:buffer";
import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { needsTool, skipReason } from "../../kit/tools.ts";
import { eventually } from "./eventually.ts";
import { OwnProcess } from "./own_process.ts";
import type { TestNode } from "./test_node.ts";

/** The reason to skip tests that need strace, or false. */
export const straceSkip: string | false = (() => {
  const missing = needsTool("strace");
  if (missing !== false) return missing;
  const probe = spawnSync("strace", ["-o", "/dev/null", "true"]);
  return probe.status === 0 ? false : skipReason("permission to trace processes");
})();

/** A system call that returned. */
export interface SystemCall {
  readonly name: string;
  /** The arguments as strace prints them. Descriptors include their path or socket. */
  readonly arguments: string;
  readonly result: number;
  readonly startSeconds: number;
  readonly endSeconds: number;
}

export interface StraceOptions {
  /** The system calls, such as `fdatasync,write`. */
  readonly calls: string;
  /** The fault to inject, such as `fdatasync:error=EIO`. */
  readonly inject?: string;
}

/** `SECONDS NAME(ARGUMENTS) = RESULT ... <SECONDS>` */
const callPattern = /^(\d+\.\d+) (\w+)\((.*)\) += (-?\d+).* <(\d+\.\d+)>$/;

let count = 0;

/** A running trace of all threads of a node. */
export class Strace {
  /** Each thread's trace is in the file `PATH.THREAD_ID`. */
  readonly #path: string;
  readonly #process: OwnProcess;

  private constructor(path: string, process: OwnProcess) {
    this.#path = path;
    this.#process = process;
  }

  /** Attaches to a node; resolves when its calls are traced. */
  static async attach(node: TestNode, { calls, inject }: StraceOptions): Promise<Strace> {
    count += 1;
    const path = `${node.dataPath}.strace-${count}`;
    const process = new OwnProcess({
      command: [
        ...["strace", "-ff", "-o", path, "-p", String(node.process.pid), "-e", `trace=${calls}`],
        ...["-ttt", "-T", "-yy", "-s", "65536"],
        ...(inject === undefined ? [] : ["-e", `inject=${inject}`]),
      ],
    });
    await eventually({
      what: "strace to attach",
      look: () => {
        const text = Buffer.concat(process.output.stderr).toString();
        if (!process.isRunning) throw new Error(`strace ended: ${text}`);
        return /attached/.test(text) || null;
      },
    });
    return new Strace(path, process);
  }

  /** Stops tracing and waits until the trace is completely written. */
  async detach(): Promise<void> {
    this.#process.signal("SIGINT");
    await this.#process.ended;
  }

  /** Kills strace, even while it delays a call. The end of the trace may be lost. */
  async abandon(): Promise<void> {
    await this.#process.kill();
  }

  /** The calls that returned, sorted by start time. Complete only after tracing ends. */
  get calls(): SystemCall[] {
    const folder = dirname(this.#path);
    const prefix = `${basename(this.#path)}.`;
    return readdirSync(folder)
      .filter((name) => name.startsWith(prefix))
      .flatMap((name) => readFileSync(join(folder, name), "latin1").split("\n"))
      .flatMap((line) => parseCall(line) ?? [])
      .sort((a, b) => a.startSeconds - b.startSeconds);
  }
}

function parseCall(line: string): SystemCall | null {
  const [, start, name, args, result, duration] = callPattern.exec(line) ?? [];
  if (name === undefined) return null;
  return {
    name,
    arguments: args ?? "",
    result: Number(result),
    startSeconds: Number(start),
    endSeconds: Number(start) + Number(duration),
  };
}
