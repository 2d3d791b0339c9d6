/**
 * Controls a child process of `raft dev` (dev_node.ts). Each load of the user's code gets a new
 * process, because no runtime can unload a module with its imports, timers and connections.
 *
 * The messages are lines of JSON on a pipe. Each request has one reply, and replies arrive in
 * order. Under Node.js, the child cannot exit while its read of the pipe is pending. It therefore
 * sends an empty line when it exits, and the parent closes the pipe.
 *
 * @module
 */
import type { HelperProcess, HostProcess } from "../../../base/runtime/process.ts";
import type { Clock } from "../../../base/runtime/runtime.ts";
import { DEV_NODE_FLAG } from "../../child/supervisor_messages.ts";
import type { ErrorReport } from "../../errors/error_report.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { readLines } from "../../read_lines.ts";

/** The child is killed after this time without a reply, because its code may loop forever. */
const REPLY_TIMEOUT_MS = 40_000;

export interface DevSettings {
  readonly file: string;
  readonly dataPath: string;
  readonly listen: string;
  readonly isColored: boolean;
}

export interface DevRequest {
  readonly action: "load" | "start" | "stop" | "state";
  /** For "state": the top-level field to print, instead of the whole state. */
  readonly field?: string | undefined;
}

export interface DevReply {
  readonly error?: ErrorReport;
  /** The local files that the code has loaded. */
  readonly files?: readonly string[];
  /** Warnings about the imports of the loaded code. */
  readonly warnings?: readonly string[];
}

export class NodeProcess {
  hasEnded = false;
  readonly #helper: HelperProcess;
  readonly #clock: Clock;
  /**
   * One for each pending request, oldest first. Null means that the child ended without a reply.
   */
  readonly #waiters: ((reply: DevReply | null) => void)[] = [];

  constructor(host: HostProcess, clock: Clock, settings: DevSettings) {
    this.#helper = host.startHelper([DEV_NODE_FLAG, JSON.stringify(settings)]);
    this.#clock = clock;
    void this.#readReplies();
  }

  async request(request: DevRequest): Promise<DevReply> {
    const timer = this.#clock.setTimer(() => this.#helper.kill(), REPLY_TIMEOUT_MS);
    const reply = await new Promise<DevReply | null>((resolve) => {
      if (this.hasEnded) return resolve(null);
      this.#waiters.push(resolve);
      this.#helper.pipe.write(`${JSON.stringify(request)}\n`);
    });
    this.#clock.clearTimer(timer);
    if (reply === null) {
      throw new CommandFailure("the node's process has exited, or did not respond", {
        exit: ExitCode.failed,
        fix: ["check the code for an uncaught error or an endless loop"],
      });
    }
    if (reply.error !== undefined) throw new CommandFailure(reply.error.message, reply.error);
    return reply;
  }

  /** Ends the process at once. For a clean shutdown of its node, send the request "stop" first. */
  kill(): Promise<void> {
    this.#helper.kill();
    return this.#helper.ended;
  }

  async #readReplies(): Promise<void> {
    const { pipe, ended } = this.#helper;
    for await (const line of readLines(pipe.chunks())) {
      if (line === "") break;
      this.#waiters.shift()?.(JSON.parse(line));
    }
    pipe.close();
    await ended;
    this.hasEnded = true;
    for (const resolve of this.#waiters.splice(0)) resolve(null);
  }
}
