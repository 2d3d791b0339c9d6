/**
 * The prompt of `raft dev`. The `cliffy` library parses its commands and prints their help.
 *
 * @module
 */
import { CLI } from "cliffy";
import type { CommandContext } from "../../command.ts";
import { resolveSettings } from "../../settings/resolve_settings.ts";
import type { Reloader } from "./reloader.ts";

/**
 * Private members of `cliffy`, whose version is pinned. The library's own input loop drops lines
 * that are typed during a command, and does not report the end of input. `openDevPrompt` therefore
 * uses these members to run its own loop.
 */
interface CliInternals {
  executeCommand(line: string): Promise<void>;
  readonly readline: {
    on(event: "line" | "close", listener: (line: string) => void): void;
    setPrompt(text: string): void;
    prompt(keepsCursor: boolean): void;
    close(): void;
  };
}

export interface DevPrompt {
  show(): void;
  close(): void;
}

/**
 * Runs `raft work ls` with its default options. The context's timeout counts from the start of
 * `raft dev`, so each run gets a new one.
 */
async function listWork(context: CommandContext, id: string | undefined): Promise<void> {
  const workLs = await context.catalogue.find(({ name }) => name === "work ls")!.load();
  const endMs = context.host.nowMs() + context.globals.timeoutMs;
  const remainingMs = (): number => Math.max(0, endMs - context.host.nowMs());
  const options = resolveSettings(workLs.options, { flags: {}, environment: {}, file: null });
  const input = { arguments: { id }, options };
  await context.print(await workLs.run({ ...context, remainingMs }, input));
}

function declareCommands(context: CommandContext, reloader: Reloader): CLI {
  const report = (error: unknown): Promise<void> => reloader.report(error);
  return new CLI({ quietBlank: true }).setInfo("Press Ctrl-C to stop the node.").addCommands({
    state: {
      description: "Print the state, or one top-level field",
      parameters: [{ label: "field", optional: true }],
      action: ({ field }) => reloader.showState(field).catch(report),
    },
    work: {
      description: "List the timers and effects, or show one",
      parameters: [{ label: "id", optional: true }],
      action: ({ id }) => listWork(context, id).catch(report),
    },
    reload: {
      description: "Load the code again, and keep the state",
      action: () => reloader.reload({ reset: false }).catch(report),
    },
    reset: {
      description: "Delete the state, and load the code again",
      action: () => reloader.reload({ reset: true }).catch(report),
    },
  });
}

/**
 * Starts the interactive prompt of the development server. `context.cluster` must reach the node.
 * Ctrl-C and Ctrl-D call `onClose`.
 */
export function openDevPrompt(
  context: CommandContext,
  reloader: Reloader,
  onClose: () => void,
): DevPrompt {
  const cli = declareCommands(context, reloader) as unknown as CliInternals;
  const { readline } = cli;
  let isClosed = false;
  // Each line waits for the previous command, so that commands run in the order of typing.
  let running = Promise.resolve();
  // A command or a reload can finish after Ctrl-C, and must not show the prompt again.
  const show = (): void => isClosed ? undefined : readline.prompt(true);
  readline.setPrompt(context.style.cyan("dev> "));
  readline.on("line", (line) => {
    running = running.then(() => cli.executeCommand(line))
      .catch((error) => reloader.report(error)).then(show);
  });
  readline.on("close", () => {
    isClosed = true;
    onClose();
  });
  show();
  return { show, close: () => isClosed ? undefined : readline.close() };
}
