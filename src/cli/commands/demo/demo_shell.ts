/**
 * Lets the user work with the demo cluster after the tour.
 *
 * Commands come from a script or from an interactive prompt. Both accept the commands of `raft
 * shell` and the fault commands in demo_commands.ts. Without a terminal, the demo prints commands
 * to try in another terminal.
 *
 * @module
 */
import type { ClusterPages } from "../../../server/pages/cluster_pages.ts";
import type { CommandContext } from "../../command.ts";
import { runBatch } from "../shell/run_batch.ts";
import { shellQuote } from "../../../base/text/shell_quote.ts";
import type { Address } from "../../../base/types.ts";
import type { ConnectedCluster } from "../../cluster_client.ts";
import { ExitCode } from "../../errors/exit_codes.ts";
import { activeFaults, demoCatalogue } from "./demo_commands.ts";
import { pageLines } from "./demo_page.ts";
import { DEMO_CLUSTER, type LocalCluster } from "./local_cluster.ts";

export interface DemoShellOptions {
  readonly context: CommandContext;
  readonly nodes: LocalCluster;
  readonly cluster: ConnectedCluster;
  /** Free address for the node that the tour adds. */
  readonly spareAddress: Address;
  readonly secretFile: string | undefined;
  /** Null with `--headless`. */
  readonly page: ClusterPages | null;
}

/** The demo lists its active faults after these commands, and after these exit codes. */
const HEALTH_COMMANDS: readonly string[] = ["status", "health", "doctor"];
const OUTAGE_EXITS: readonly number[] = [
  ExitCode.unreachable,
  ExitCode.noQuorum,
  ExitCode.unknownOutcome,
];

async function demoContext(
  { context, nodes, cluster, spareAddress, secretFile, page }: DemoShellOptions,
): Promise<CommandContext> {
  const env = { nodes, cluster, spareAddress, page, runtime: await context.runtime() };
  const catalogue = [...context.catalogue, ...demoCatalogue(env, context.host)];
  return {
    ...context,
    catalogue,
    cluster: () => Promise.resolve(cluster),
    async runLine(words, options) {
      const outcome = await context.runLine(words, {
        ...options,
        catalogue,
        flags: {
          endpoints: nodes.endpoints.join(","),
          cluster: DEMO_CLUSTER,
          secretFile: secretFile ?? null,
          // The user's certificate is for another cluster, and would override the demo's secret.
          ...{ tlsDir: null, tlsCa: null, tlsCert: null, tlsKey: null, tlsRevoked: null },
        },
      });
      // The command's own advice assumes a real outage, so also list the injected faults.
      if (
        options.print &&
        (HEALTH_COMMANDS.includes(words[0]!) || OUTAGE_EXITS.includes(outcome.exit))
      ) {
        for (const fault of activeFaults(nodes)) context.info(`in this demo: ${fault}`);
      }
      return outcome;
    },
  };
}

/**
 * Runs each line as a command of the demo's shell. Returns the exit code of the first command that
 * fails, or 0.
 */
export async function runScript(
  options: DemoShellOptions,
  lines: Iterable<string> | AsyncIterable<string>,
): Promise<number> {
  return await runBatch(await demoContext(options), { lines });
}

/** Callers print these lines last, so that the link does not scroll out of view. */
function pageLinkLines({ context, page }: DemoShellOptions): string[] {
  return page === null ? [] : ["", ...pageLines(page, context.host)];
}

/** True if the demo can show an interactive prompt: it runs at a terminal, without JSON output. */
export function hasPrompt({ host, isJson }: CommandContext): boolean {
  return host.standardInput.isTerminal && host.standardOutput.isTerminal && !isJson;
}

/** Runs the interactive prompt until the user quits or `ended` resolves. */
export async function openPrompt(
  options: DemoShellOptions,
  ended: Promise<unknown>,
): Promise<void> {
  const { context: { style }, nodes } = options;
  const { runInteractive } = await import("../shell/run_interactive.ts");
  const examples = [
    ["story", "repeat the tour slowly, to watch it on the live page"],
    ["kill leader", "the other nodes elect a new leader"],
    ...nodes.witness === null ? [] : [
      ["status", "show what the witness stores, and for which server"],
      ["kill witness", "writes continue while the servers are all up"],
    ] as const,
    ["isolate 2", `cut node 2 off from the others; "heal" undoes it`],
    ["put color green", "write a key; other raft commands work too"],
    ["link", "print the link to the live page"],
    ["help", "list all commands; TAB completes them"],
  ] as const;
  const greeting = [
    "",
    "The cluster is ready. Try these commands:",
    ...examples.map(([line, does]) => `  ${style.cyan(line.padEnd(17))} ${style.dim(does)}`),
    "",
    "Ctrl-C or Ctrl-D stops the demo and deletes its data (unless --keep is set).",
    ...pageLinkLines(options),
  ];
  await runInteractive(await demoContext(options), { greeting, exitsOnInterrupt: true, ended });
}

export function usageHints(options: DemoShellOptions): string[] {
  const { context: { style, host, globals }, nodes, secretFile } = options;
  const setVariable = (name: string, value: string): string =>
    host.isPosix ? `export ${name}=${shellQuote(value)}` : `$env:${name} = "${value}"`;
  const endpoints = nodes.endpoints.join(",");
  const isDefault = nodes.endpoints[0] === "127.0.0.1:7238";
  const commands = [
    ...(isDefault ? [] : [setVariable("RAFT_ENDPOINTS", endpoints)]),
    ...(secretFile === undefined ? [] : [setVariable("RAFT_SECRET_FILE", secretFile)]),
    ...(globals.tlsDir === undefined ? [] : [setVariable("RAFT_TLS_DIR", "")]),
    "raft get greeting",
    "raft put color green",
    "raft status",
    "raft bench put --for 5s",
    "raft shell",
  ];
  return [
    "",
    `The cluster runs at ${style.bold(endpoints)}. Try in another terminal:`,
    ...commands.map((command) => `  ${style.cyan(command)}`),
    "",
    `Ctrl-C stops it.`,
    ...pageLinkLines(options),
  ];
}
