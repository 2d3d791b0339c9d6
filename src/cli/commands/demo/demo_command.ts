/**
 * `raft demo`: starts a local cluster and runs a tour, which shows that no data is lost when the
 * leader crashes. The steps of the tour are in demo_tour.ts.
 *
 * @module
 */
import {
  integer,
  optional,
  settings,
  type SettingValues,
  text,
  toggle,
} from "../../flags/settings.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { counted } from "../../../base/text/counted.ts";
import type { HostProcess, SignalName } from "../../../base/runtime/process.ts";
import type { Address } from "../../../base/types.ts";
import { connectCluster } from "../../cluster_client.ts";
import { type CommandContext, type CommandResult, declareCommand } from "../../command.ts";
import { DemoWatchdog } from "./demo_guard.ts";
import { openDemoPage, pageLines } from "./demo_page.ts";
import { runTour } from "./demo_tour.ts";
import { hasPrompt, openPrompt, runScript, usageHints } from "./demo_shell.ts";
import { findFreeAddresses, LocalCluster } from "./local_cluster.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { readAllLines, readLines } from "../../read_lines.ts";
import { onStopSignals, requireStandardInput } from "../../terminal.ts";
import { tlsFilesOf } from "../../tls_flags.ts";

const NODES_MIN = 3;
const NODES_MAX = 9;
/** Leaves space for nine more nodes, whose ports are 10 apart. */
const PORT_MAX = 65_535 - 10 * NODES_MAX;

const demoSettings = settings({
  nodes: integer({
    placeholder: "N",
    summary: "Number of nodes",
    min: NODES_MIN,
    max: NODES_MAX,
    defaultText: "3",
  }),
  witness: toggle({
    summary: "Make the last node a witness, which votes but has no copy of the data",
  }),
  port: optional(integer({
    placeholder: "P",
    summary: "Port of the first node; each further node adds 10 (default 7238, or a free port)",
    min: 1,
    max: PORT_MAX,
  })),
  keep: optional(text({ placeholder: "DIR", summary: "Keep data and logs in this directory" })),
  script: optional(text({
    placeholder: "FILE",
    summary: "After the tour, run the commands in this file, one per line, and stop at the first " +
      "failure; - reads them from standard input",
  })),
  tls: toggle({
    summary:
      "Secure the cluster with a new secret; also enabled if a secret or RAFT_TLS_DIR is set",
  }),
  headless: toggle({ summary: "Exit after the tour; the exit code is non-zero if a step failed" }),
});

type DemoOptions = SettingValues<typeof demoSettings.shape>;

/** A script file is read before the cluster starts, so that a missing file is reported early. */
type ScriptLines = readonly string[] | AsyncIterable<string>;

async function readScriptLines(host: HostProcess, script: string): Promise<ScriptLines> {
  if (script !== "-") return await readAllLines(host.files.chunks(script));
  return readLines(requireStandardInput(host, ["name a file: raft demo --script FILE"]));
}

function checkWitness({ witness, nodes }: DemoOptions): void {
  if (!witness || nodes % 2 === 1) return;
  throw new UsageError(
    `Cannot use --witness with ${nodes} nodes, because a witness has no vote with an odd number ` +
      `of servers (${nodes - 1}): use --nodes ${nodes - 1} or ${nodes + 1}`,
  );
}

/** Adds the last log lines of each node to an unexpected error. */
async function withNodeLogs(error: unknown, cluster: LocalCluster): Promise<unknown> {
  if (error instanceof CommandFailure) return error;
  const logs = await Promise.all(cluster.nodes.map(({ id }) => cluster.lastLogLines(id)));
  return new CommandFailure(`the demo failed: ${error instanceof Error ? error.message : error}`, {
    exit: ExitCode.failed,
    why: logs.flat(),
    fix: ["run it again and keep the data and logs for inspection: raft demo --keep DIR"],
    cause: error,
  });
}

interface DemoSetup {
  readonly cluster: LocalCluster;
  readonly spareAddress: Address;
  readonly secretFile: string | undefined;
}

/** Cleanup steps, which run in reverse order when the demo ends. */
type CleanupSteps = (() => Promise<void> | void)[];

/**
 * Adds a cleanup step to `undo` right after it creates each resource, so that a later failure leaks
 * nothing.
 */
async function setUpDemo(
  context: CommandContext,
  options: DemoOptions,
  undo: CleanupSteps,
): Promise<DemoSetup> {
  const { host, globals } = context;
  const { files } = host;
  const { nodes, port, keep, tls, witness: hasWitness } = options;
  const runtime = await context.runtime();
  const addresses = await findFreeAddresses(runtime, nodes + 1, port);
  const spareAddress = addresses.pop()!;
  if (keep !== undefined) await files.makeDirectory(keep);
  const directory = keep ?? await files.makeTemporaryDirectory("raft-demo-");
  const remove = (): void => keep === undefined ? files.removeDirectory(directory) : undefined;
  undo.push(remove);
  // On Windows, the nodes end with this process.
  const guard = host.isPosix ? new DemoWatchdog(host, keep === undefined ? directory : null) : null;
  undo.push(() => guard?.disarm());
  const isSecured = tls || tlsFilesOf(globals) !== undefined;
  const secretFile = isSecured ? files.absolutePath(`${directory}/secret`) : undefined;
  const onStart = (pids: readonly number[]): void => guard?.watch(pids);
  const config = { host, runtime, directory, addresses, hasWitness, secretFile, onStart };
  const cluster = new LocalCluster(config);
  // On a forced exit, the cluster's exit hook must kill the nodes before this hook removes their
  // files.
  undo.push(host.onExit(remove), () => cluster.stop());
  if (secretFile !== undefined) {
    const { newSecret } = await import("../../../wire/security/cluster_secret.ts");
    const { createKeyFile } = await import("../../key_file_writer.ts");
    const why = "it belongs to an earlier demo";
    await createKeyFile(runtime.files, secretFile, { text: `${newSecret()}\n`, why });
  }
  return { cluster, spareAddress, secretFile };
}

/**
 * Runs the tour and the script. Unless the demo is headless, it then waits for the user to quit.
 */
async function runDemo(
  context: CommandContext,
  { cluster, spareAddress, secretFile, headless, lines, signaled }: DemoSetup & {
    readonly headless: boolean;
    readonly lines: ScriptLines | null;
    readonly signaled: Promise<SignalName>;
  },
  undo: CleanupSteps,
): Promise<CommandResult> {
  const { host } = context;
  const runtime = await context.runtime();
  const { endpoints, nodes } = cluster;
  const tls = secretFile === undefined ? undefined : { secretFile };
  const client = await connectCluster({ runtime, endpoints, tls });
  undo.push(() => client.close());
  const page = headless
    ? null
    : await openDemoPage(runtime, { client, firstNode: endpoints[0]!, command: "demo" });
  if (page !== null) {
    undo.push(() => page.close());
    pageLines(page, host).forEach(context.show);
    context.show("");
  }
  const stopped = signaled.then((signal) => {
    throw new CommandFailure(`the demo was stopped by ${signal}`, { exit: ExitCode.failed });
  });
  const died = cluster.unexpectedExit.then((id) => {
    throw new Error(`node ${id} exited unexpectedly`);
  });
  for (const promise of [stopped, died]) promise.catch(() => {});
  const roster = cluster.witness === null
    ? counted(nodes.length, "node")
    : `${counted(nodes.length - 1, "server")} and a witness`;
  context.show(`Starting ${roster} as separate processes on this machine:\n`);
  const setup = { nodes: cluster, cluster: client, spareAddress };
  const over = new AbortController();
  undo.push(() => over.abort());
  const tour = runTour(context, { runtime, ...setup, signal: over.signal });
  const steps = await Promise.race([stopped, tour, died]);
  const document = {
    ok: true,
    nodes: nodes.map(({ id, address }) => ({ id, address, pid: cluster.pidOf(id) })),
    ...(cluster.witness === null ? {} : { witness: cluster.witness.id }),
    steps: steps.map((step) => ({ ...step })),
    ...(page === null ? {} : { page: page.link }),
  };
  const shell = { context, ...setup, secretFile, page };
  if (lines !== null) {
    const exit = await Promise.race([stopped, runScript(shell, lines), died]);
    if (headless || exit !== 0) return { document: { exit }, exit, isPrinted: true };
  } else if (headless) return { document, text: "" };
  if (context.isJson) await context.emitJson(document);
  if (hasPrompt(context)) await openPrompt(shell, signaled);
  else {
    usageHints(shell).forEach(context.show);
    await signaled;
  }
  return { document, isPrinted: true };
}

export const demo = declareCommand({
  name: "demo",
  summary: "Run a local three-node cluster and watch it survive a crash",
  description: "Starts real raft processes on the loopback interface, and runs a short tour with " +
    "a failover and a membership change. It prints a link to a web page that shows the cluster " +
    "live.\n\n" +
    "The cluster then runs until Ctrl-C. The prompt and --script accept all raft shell commands. " +
    "They also accept kill, restart, pause, resume and isolate, each followed by node ids, " +
    '"leader" or "witness". Use heal to end a partition, story to repeat the tour, and link to ' +
    "print the link again. All data is deleted on exit unless you use --keep.",
  examples: {
    "raft demo": `run the tour, then try "kill leader" at the prompt`,
    "raft demo --headless": "run the tour and exit, with code 0 if no step failed",
    "raft demo --headless --script checks.txt": "run a file of commands on a temporary cluster",
    "raft demo --script -": "read the commands from standard input",
    "raft demo --port 17238": "start at port 17238, for example if the default ports are in use",
    "raft demo --tls": "encrypt all connections",
    "raft demo --witness": "two servers and a witness; add --nodes 5 for four servers",
    "raft demo --nodes 5 --keep ./demo": "run five nodes, and keep their data and logs in ./demo",
  },
  canRunInShell: false,
  hasNoFields: true,
  options: demoSettings,
  async run(context, { options }) {
    const { host } = context;
    const { script, headless } = options;
    checkWitness(options);
    const lines = script === undefined ? null : await readScriptLines(host, script);
    let stop: (signal: SignalName) => void = () => {};
    const signaled = new Promise<SignalName>((resolve) => stop = resolve);
    // The first signal stops the demo gracefully. A second signal kills it.
    const release = onStopSignals(context, (signal) => stop(signal));
    // Also stop on SIGHUP: after the terminal is closed, the user cannot press Ctrl-C.
    const undo: CleanupSteps = [release, host.onSignal("SIGHUP", () => stop("SIGHUP"))];
    try {
      const setup = await setUpDemo(context, options, undo);
      try {
        return await runDemo(context, { ...setup, headless, lines, signaled }, undo);
      } catch (error) {
        throw await withNodeLogs(error, setup.cluster);
      }
    } finally {
      for (const step of undo.reverse()) await step();
      // An open standard input would otherwise keep the process alive.
      host.exitAfterFlush();
    }
  },
});
