/**
 * The child process of `raft dev`. It loads the user's state machine once, and runs a one-node
 * cluster with it. The parent (node_process.ts) sends requests through a pipe, as lines of JSON.
 * Loading and starting are separate requests, so that the previous process can keep serving until
 * the new code has loaded.
 *
 * @module
 */
import { hasReasonCode } from "../../../base/reason_codes.ts";
import { detectRuntime } from "../../../adapters/detect.ts";
import { sleep } from "../../../base/runtime/next_turn.ts";
import { loadedFiles } from "../../host/modules/source_files.ts";
import { ignoredAliasWarnings } from "../../host/modules/path_aliases.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { HashMismatchError } from "../../../core/driver/apply/apply_loop.ts";
import { createLogtapeLogger } from "../../output/logtape_logger.ts";
import { Raft } from "../../../server/library/raft.ts";
import type { CommandContext } from "../../command.ts";
import { toErrorReport } from "../../errors/error_report.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { readLines } from "../../read_lines.ts";
import { loadUserMachine, type UserMachine } from "../start/user_machine.ts";
import type { DevReply, DevRequest, DevSettings } from "./node_process.ts";

const REPLAY_CHECK_MS = 10;
const RESET_FIX = "or delete the state: raft dev FILE --reset";

type Context = Pick<CommandContext, "host" | "program">;

/** Explains the two errors that occur if edited code does not fit the stored data. */
function withDevAdvice(error: unknown): unknown {
  if (hasReasonCode(error, "machine_version_missing")) {
    const fix = ["restore that version in the code", RESET_FIX];
    return new CommandFailure((error as Error).message, { exit: ExitCode.badData, fix });
  }
  if (!(error instanceof HashMismatchError)) return error;
  return new CommandFailure("the edited code changes the results of earlier commands", {
    exit: ExitCode.failed,
    why: ["the node did not stop cleanly, so it must replay the commands since its last snapshot"],
    fix: ["undo the edit, and make it again while raft dev is serving", RESET_FIX],
  });
}

/** Each method handles the `DevRequest` whose action has its name. */
class DevNode {
  readonly #context: Context;
  readonly #settings: DevSettings;
  #machine: UserMachine | null = null;
  #raft: Raft | null = null;

  constructor(context: Context) {
    this.#context = context;
    // The parent passes a flag that selects this mode, and then the settings.
    this.#settings = JSON.parse(context.host.arguments[1]!);
  }

  /** Replies with the files that the user's code has loaded, which the parent watches for edits. */
  async load(): Promise<DevReply> {
    const { file } = this.#settings;
    const cliFiles = new Set(loadedFiles(file));
    this.#machine = await loadUserMachine(this.#context, file);
    const files = loadedFiles(file).filter((path) => !cliFiles.has(path));
    return { files, warnings: ignoredAliasWarnings() };
  }

  /**
   * Resolves only after the node has replayed its log. Edited code can fail during the replay, and
   * the parent must see that as a failed start, so that it returns to the previous code.
   */
  async start(): Promise<void> {
    const { host } = this.#context;
    const { dataPath, listen, isColored } = this.#settings;
    const runtime = await detectRuntime();
    const write = (line: string): void => void host.standardError.write(line).catch(() => {});
    const raft = this.#raft = await Raft.start({
      ...this.#machine!,
      runtime,
      dev: true,
      nodeId: 1,
      formation: { kind: "bootstrap" },
      dataPath,
      listen,
      usage: () => host.usage(),
      logger: createLogtapeLogger({ level: "warn", format: "text", isColored, write }),
    });
    await raft.ready("leader");
    const { lastIndex } = raft.status();
    while (raft.status().appliedIndex < lastIndex) {
      await sleep(runtime.clock, REPLAY_CHECK_MS);
      // This rejects if the replay has failed.
      await raft.ready("leader");
    }
    // The parent detects a failed node by the exit of this process. After a requested stop, the
    // process must stay alive to reply.
    void raft.stopped.then(({ error }) => {
      if (error !== null) host.exitNow(ExitCode.failed);
    });
  }

  async stop(): Promise<void> {
    await this.#raft?.stop();
  }

  state({ field }: DevRequest): void {
    const { state } = this.#machine!.stateMachine as { readonly state?: Record<string, unknown> };
    // A custom state machine implements the low-level interface, which does not expose its state.
    if (state === undefined) {
      throw new UsageError("Cannot show the state of a custom state machine: use raft query");
    }
    if (field !== undefined && !Object.hasOwn(state, field)) {
      throw new UsageError(`The state has no field "${field}"`, {
        why: [`its fields are: ${Object.keys(state).join(", ")}`],
      });
    }
    const options = { depth: Infinity, colors: this.#settings.isColored };
    console.dir(structuredClone(field === undefined ? state : state[field]), options);
  }
}

/** Serves requests until a signal arrives or the parent's pipe closes. Then stops the node. */
export async function runDevNode(context: Context): Promise<void> {
  const { host } = context;
  const pipe = host.parentPipe();
  const node = new DevNode(context);
  const exit = (): Promise<void> => node.stop().finally(() => host.exitNow(ExitCode.ok));
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) host.onSignal(signal, exit);
  // Node.js cannot exit while a read of the pipe is pending. An empty line makes the parent close
  // the pipe, which ends that read.
  host.onExit(() => pipe.write("\n"));
  for await (const line of readLines(pipe.chunks())) {
    const request: DevRequest = JSON.parse(line);
    let reply: DevReply;
    try {
      reply = await node[request.action](request) ?? {};
    } catch (error) {
      reply = { error: toErrorReport(withDevAdvice(error), { isWrite: false, name: "dev" }) };
    }
    pipe.write(`${JSON.stringify(reply)}\n`);
  }
  await exit();
}
