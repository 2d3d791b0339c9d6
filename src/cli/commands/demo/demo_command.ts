/**
 * `raft demo`: a cluster on this machine that loses its leader and nothing else. What happens in it
 * is told in cli/commands/demo.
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
} from "../../../config/settings.ts";
import { UsageError } from "../../../config/usage_error.ts";
import { counted } from "../../../counted.ts";
import type { HostProcess, SignalName } from "../../../runtime/process.ts";
import type { Address } from "../../../types.ts";
import { connectCluster } from "../../cluster/cluster.ts";
import { type CommandContext, type CommandResult, declareCommand } from "../../command.ts";
import { makeDemoCertificates } from "./demo_certificates.ts";
import { DemoGuard } from "./demo_guard.ts";
import { openDemoPage, pageLines } from "./demo_page.ts";
import { tellStory } from "./demo_story.ts";
import { hasPrompt, invitation, openPrompt, runScript } from "./demo_visit.ts";
import { findFreeAddresses, LocalCluster } from "./local_cluster.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { onStopSignals, readAllLines, readLines, standardInputOf } from "../../terminal.ts";
import { tlsFilesOf } from "../../tls_flags.ts";

const NODES_MIN = 3;
const NODES_MAX = 9;
/** With ten nodes in steps of 10 behind it. */
const PORT_MAX = 65_535 - 10 * NODES_MAX;

const demoSettings = settings({
  nodes: integer({
    placeholder: "N",
    summary: "How many nodes",
    min: NODES_MIN,
    max: NODES_MAX,
    defaultText: "3",
  }),
  witness: toggle({ summary: "The last of the nodes is a witness: a vote without the data" }),
  port: optional(integer({
    placeholder: "P",
    summary: "The port of the first node; the others follow in steps of 10 (default 7238, or " +
      "what is free)",
    min: 1,
    max: PORT_MAX,
  })),
  keep: optional(text({ placeholder: "DIR", summary: "Keep data and logs in this directory" })),
  script: optional(text({
    placeholder: "FILE",
    summary: "Then run the commands in this file, one a line, until one fails; - reads them from " +
      "standard input as they come",
  })),
  tls: toggle({
    summary: "Encrypt, with certificates made for the demo; also if RAFT_TLS_DIR is set",
  }),
  headless: toggle({ summary: "Exit at the end: with 0, or non-zero if a step failed" }),
});

type DemoOptions = SettingValues<typeof demoSettings.shape>;

/** The lines of a script. A file is read before anything begins: it may not be there. */
type Lines = readonly string[] | AsyncIterable<string>;

async function linesOf(host: HostProcess, script: string): Promise<Lines> {
  if (script !== "-") return await readAllLines(host.files.chunks(script));
  return readLines(standardInputOf(host, ["name a file: raft demo --script FILE"]));
}

/** Refuses a witness that would have no vote, and so nothing to show. */
function checkWitness({ witness, nodes }: DemoOptions): void {
  if (!witness || nodes % 2 === 1) return;
  throw new UsageError(
    `Cannot show a witness among ${nodes} nodes as it has no vote beside ${nodes - 1} servers: ` +
      `want --nodes ${nodes - 1} or ${nodes + 1}`,
  );
}

/** The failure of the demo, with what the nodes said last. */
async function explain(error: unknown, cluster: LocalCluster): Promise<unknown> {
  if (error instanceof CommandFailure) return error;
  const logs = await Promise.all(cluster.nodes.map(({ id }) => cluster.lastLogLines(id)));
  return new CommandFailure(`the demo failed: ${error instanceof Error ? error.message : error}`, {
    exit: ExitCode.failed,
    why: logs.flat(),
    fix: ["keep the data and logs to look at them: raft demo --keep DIR"],
    cause: error,
  });
}

/** The nodes of a demo, of which none runs yet, and all that belongs to them. */
interface Stage {
  readonly cluster: LocalCluster;
  readonly spareAddress: Address;
  /** What commands prove themselves with; nothing is encrypted where there is none. */
  readonly tlsDir: string | undefined;
}

/** What is undone at the end, the latest first. */
type Undo = (() => Promise<void> | void)[];

/** Makes the folder and the certificates; `undo` gets each thing before there is another one. */
async function prepare(context: CommandContext, options: DemoOptions, undo: Undo): Promise<Stage> {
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
  const guard = new DemoGuard(host, keep === undefined ? directory : null);
  undo.push(() => guard.end());
  const isSecured = tls || tlsFilesOf(globals) !== undefined;
  const certificates = isSecured ? `${directory}/tls` : undefined;
  const onStart = (pids: readonly number[]): void => guard.watch(pids);
  const place = { host, runtime, directory, addresses, hasWitness, certificates, onStart };
  const cluster = new LocalCluster(place);
  // Where this process ends at once, it kills the nodes first, and then removes what they wrote.
  undo.push(host.onExit(remove), () => cluster.stop());
  const tlsDir = certificates === undefined ? undefined : await makeDemoCertificates(files, {
    path: certificates,
    nodeCount: nodes + 1,
    nowMs: runtime.clock.wallMs(),
  });
  return { cluster, spareAddress, tlsDir };
}

/** Tells the story, and stays for people to try the cluster, until `signaled`. */
async function play(
  context: CommandContext,
  { cluster, spareAddress, tlsDir, headless, lines, signaled }: Stage & {
    readonly headless: boolean;
    /** The commands of a script. */
    readonly lines: Lines | null;
    readonly signaled: Promise<SignalName>;
  },
  undo: Undo,
): Promise<CommandResult> {
  const { host } = context;
  const runtime = await context.runtime();
  const { endpoints, nodes } = cluster;
  const tls = tlsDir === undefined ? undefined : { directory: tlsDir };
  const client = await connectCluster({ runtime, endpoints, tls });
  undo.push(() => client.close());
  const page = headless ? null : await openDemoPage(runtime, { client, firstNode: endpoints[0]! });
  if (page !== null) {
    undo.push(() => page.close());
    pageLines(page, host).forEach(context.show);
    context.show("");
  }
  const stopped = signaled.then((signal) => {
    throw new CommandFailure(`the demo was stopped by ${signal}`, { exit: ExitCode.failed });
  });
  const died = cluster.endedByItself.then((id) => {
    throw new Error(`node ${id} ended by itself`);
  });
  for (const promise of [stopped, died]) promise.catch(() => {});
  const cast = cluster.witness === null
    ? counted(nodes.length, "node")
    : `${counted(nodes.length - 1, "server")} and a witness`;
  context.show(`${cast} of this same program on this machine:\n`);
  const stage = { nodes: cluster, cluster: client, spareAddress };
  const over = new AbortController();
  undo.push(() => over.abort());
  const story = tellStory(context, { runtime, ...stage, signal: over.signal });
  const steps = await Promise.race([stopped, story, died]);
  const document = {
    ok: true,
    nodes: nodes.map(({ id, address }) => ({ id, address, pid: cluster.pidOf(id) })),
    ...(cluster.witness === null ? {} : { witness: cluster.witness.id }),
    steps: steps.map((step) => ({ ...step })),
    ...(page === null ? {} : { page: page.link }),
  };
  const visit = { context, ...stage, tlsDir, page };
  if (lines !== null) {
    const exit = await Promise.race([stopped, runScript(visit, lines), died]);
    if (headless || exit !== 0) return { document: { exit }, exit, isPrinted: true };
  } else if (headless) return { document, text: "" };
  if (context.isJson) await context.emit(document);
  if (hasPrompt(context)) await openPrompt(visit, signaled);
  else {
    invitation(visit).forEach(context.show);
    await signaled;
  }
  return { document, isPrinted: true };
}

/** `raft demo` */
export const demo = declareCommand({
  name: "demo",
  summary: "Three nodes on this machine, a crash, and nothing lost",
  description: "Starts real processes of this same program on loopback, writes, reads through " +
    "every node, kills the leader, shows that nothing is lost, brings the node back, hands " +
    "leadership over, adds a node and removes it again. A page in the browser, whose link comes " +
    "first and last, shows all of it live.\n\nThen the cluster is yours until Ctrl-C: the prompt " +
    "takes the commands of raft shell, and kill, restart, pause, resume and isolate, each with " +
    "ids or the word leader, heal, story, and link, which says the link again. So does a script. " +
    "Everything is removed at the end.\n\nWith --witness the last node has a vote and no data. " +
    "It stores what is written while a server is away, and the word witness names it.",
  examples: {
    "raft demo": "then, at its prompt: kill leader",
    "raft demo --headless": "the same, then exit: with 0 if no step failed",
    "raft demo --headless --script checks.txt": "a cluster just for the commands in a file",
    "raft demo --script -": "the same for commands that another program writes, one by one",
    "raft demo --port 17238": "beside a cluster that runs on the usual ports",
    "raft demo --tls": "the same, encrypted",
    "raft demo --witness": "two servers and a witness; with --nodes 5 four and a witness",
    "raft demo --nodes 5 --keep ./demo": "five nodes; data and logs are kept",
  },
  isForShell: false,
  hasNoFields: true,
  options: demoSettings,
  async run(context, { options }) {
    const { host } = context;
    const { script, headless } = options;
    checkWitness(options);
    const lines = script === undefined ? null : await linesOf(host, script);
    let stop: (signal: SignalName) => void = () => {};
    const signaled = new Promise<SignalName>((resolve) => stop = resolve);
    // The second one ends this process at once, and with it the nodes.
    const release = onStopSignals(context, (signal) => stop(signal));
    // The terminal has gone away: nobody will press Ctrl-C any more.
    const undo: Undo = [release, host.onSignal("SIGHUP", () => stop("SIGHUP"))];
    try {
      const stage = await prepare(context, options, undo);
      try {
        return await play(context, { ...stage, headless, lines, signaled }, undo);
      } catch (error) {
        throw await explain(error, stage.cluster);
      }
    } finally {
      for (const step of undo.reverse()) await step();
      // Standard input may be open still, and is nothing to wait for.
      host.endOnceWritten();
    }
  },
});
