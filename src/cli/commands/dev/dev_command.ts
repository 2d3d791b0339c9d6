/**
 * `raft dev`: runs the user's state machine on one node, and reloads it when its code changes.
 *
 * The node runs in a child process, which `Reloader` replaces after each edit. This process keeps
 * the parts that outlive a reload: the web page and the prompt.
 *
 * @module
 */
import { shellQuote } from "../../../base/text/shell_quote.ts";
import { integer, optional, settings, text, toggle } from "../../flags/settings.ts";
import { type Cluster, connectCluster } from "../../cluster_client.ts";
import { type CommandContext, declareCommand } from "../../command.ts";
import { onStopSignals } from "../../terminal.ts";
import { openDemoPage, pageLines } from "../demo/demo_page.ts";
import { openDevPrompt } from "./dev_prompt.ts";
import type { DevSettings } from "./node_process.ts";
import { notRunningError, Reloader } from "./reloader.ts";

const FILE_NAME = /[^/\\]+$/;
/** Erases the prompt, so that a message does not appear after it. */
const CLEAR_LINE = "\r\x1b[K";

interface DevPage {
  readonly client: Cluster;
  close(): Promise<void>;
}

/** Serves the web page from this process, so that it stays available during a reload. */
async function openPage(
  context: CommandContext,
  { dataPath, listen }: DevSettings,
): Promise<DevPage> {
  const { globals, host, info } = context;
  const runtime = await context.runtime();
  // `context.cluster()` would use the endpoints and certificates from the user's flags and
  // environment, which may belong to another cluster. Connect to the local node directly.
  const client = await connectCluster({ runtime, endpoints: [listen] });
  const page = await openDemoPage(runtime, { client, firstNode: listen, command: "dev" });
  [`The data is in ${dataPath}`, ...pageLines(page, host)].forEach(info);
  // Other commands connect to `globals.endpoints`, so they need no hint if that is this node.
  if (globals.endpoints.join() !== listen) {
    info(`For other raft commands: export RAFT_ENDPOINTS=${shellQuote(listen)}`);
  }
  if (context.isJson) await context.emitJson({ address: listen, data: dataPath, page: page.link });
  return { client, close: () => page.close().finally(() => client.close()) };
}

async function serve(context: CommandContext, dev: DevSettings, reset: boolean): Promise<void> {
  const { host, style } = context;
  const runtime = await context.runtime();
  // A prompt needs a user at a terminal, and its text would corrupt JSON output.
  const hasPrompt = host.standardInput.isTerminal && host.standardOutput.isTerminal &&
    !context.isJson;
  const stopping = new AbortController();
  const { signal } = stopping;
  const stop = (): void => stopping.abort();
  const info = (line: string): void => context.info(hasPrompt ? CLEAR_LINE + line : line);
  let page = null as DevPage | null;
  // A reset creates a new cluster. The page's client cannot switch to it, so the page opens again.
  const onNewCluster = async (): Promise<void> => {
    await page?.close();
    page = await openPage({ ...context, info }, dev);
  };
  const reloader = new Reloader({
    host,
    info,
    warn: context.warn,
    style,
    signal,
    runtime,
    settings: dev,
    onNewCluster,
  });
  // These steps run in reverse order, so the signal handlers stay until the node has stopped.
  const cleanUps: (() => unknown)[] = [
    // The first signal stops the node cleanly. A second one kills it.
    onStopSignals(context, stop, () => void reloader.kill()),
    host.onSignal("SIGHUP", stop),
    () => page?.close(),
    () => reloader.close(),
  ];
  try {
    await reloader.reload({ reset });
    if (!hasPrompt) return await reloader.watch(() => {});
    info('Type "help" for the commands.');
    // There is no page until a node has started, for example while the code has a syntax error.
    const cluster = () => page ? Promise.resolve(page.client) : Promise.reject(notRunningError());
    const prompt = openDevPrompt({ ...context, cluster }, reloader, stop);
    cleanUps.push(prompt.close);
    await reloader.watch(prompt.show);
  } finally {
    for (const cleanUp of cleanUps.reverse()) await cleanUp();
    // An open standard input would otherwise keep the process alive.
    host.exitAfterFlush();
  }
}

export const dev = declareCommand({
  name: "dev",
  summary: "Run your state machine, and reload it after each edit",
  description: "Runs one node on the loopback interface, with its web page. When FILE or one of " +
    "its local imports changes, the node restarts with the new code and keeps its state. If the " +
    "new code does not load, the previous code keeps serving.\n\n" +
    "On a terminal, a prompt accepts the commands state, work, reload, reset and help.",
  examples: {
    "raft dev inventory.ts": "then use raft propose and raft query in another terminal",
    "raft dev inventory.ts --reset": "start with the initial state",
  },
  canRunInShell: false,
  hasNoFields: true,
  arguments: settings({
    file: text({ placeholder: "FILE", summary: "The module that exports the state machine" }),
  }),
  options: settings({
    data: optional(text({
      placeholder: "DIR",
      summary: "The data directory (default .raft-dev/FILE, in the folder of FILE)",
    })),
    port: integer({
      placeholder: "P",
      summary: "The node's port. The web page uses the next one",
      min: 1,
      max: 65_534,
      defaultText: "7238",
    }),
    reset: toggle({ summary: "Delete the state of earlier runs" }),
  }),
  async run(context, { arguments: { file }, options: { data, port, reset } }) {
    // Fail now if the path is wrong. The reloader would only report it, and wait for an edit.
    await context.host.files.read(file);
    const dataPath = data ?? file.replace(FILE_NAME, (name) => `.raft-dev/${name}`);
    const listen = `127.0.0.1:${port}`;
    const { isColored } = context.style;
    await serve(context, { file, dataPath, listen, isColored }, reset);
    return { document: { stopped: true }, isPrinted: true };
  },
});
