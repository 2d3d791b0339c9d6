/**
 * The extra shell commands of `raft demo`, such as `kill`, `pause` and `isolate`. They are
 * available at the demo's prompt and in its script, in addition to the commands of `raft shell`.
 *
 * @module
 */
import { settings, texts } from "../../flags/settings.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { plural } from "../../../base/text/counted.ts";
import { majorityOf } from "../../../base/majority.ts";
import type { ClusterPages } from "../../../server/pages/cluster_pages.ts";
import type { Runtime } from "../../../base/runtime/runtime.ts";
import type { Address, NodeId } from "../../../base/types.ts";
import type { Cluster } from "../../cluster_client.ts";
import {
  type Catalogue,
  type Command,
  type CommandContext,
  type CommandResult,
  declareCommand,
  type Examples,
} from "../../command.ts";
import { listIds } from "../../errors/error_report.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { pageLines } from "./demo_page.ts";
import { runTour, STEP_TIMEOUT_MS } from "./demo_tour.ts";
import type { LocalCluster, NodeState } from "./local_cluster.ts";

const HEADING = "THIS DEMO";

/** Gives the user time to watch each step of a repeated tour. */
const TOUR_PAUSE_MS = 2_000;

const LEADER = "leader";

const WITNESS = "witness";

/** The running demo that the commands act on. */
export interface DemoEnv {
  readonly nodes: LocalCluster;
  readonly cluster: Cluster;
  readonly runtime: Runtime;
  /** Free address for the node that the tour adds. */
  readonly spareAddress: Address;
  /** Null with `--headless`. */
  readonly page: ClusterPages | null;
}

/** Formats node ids with a singular or plural verb: "node 2 is", "nodes 2 and 3 are". */
function nodesWithVerb(ids: readonly NodeId[], [one, many]: readonly [string, string]): string {
  return ids.length === 1
    ? `node ${listIds(ids, "and")} ${one}`
    : `nodes ${listIds(ids, "and")} ${many}`;
}

function nodeAliases({ witness }: LocalCluster): string[] {
  return witness === null ? [LEADER] : [LEADER, WITNESS];
}

/** Resolves arguments such as `2` or `leader` to sorted node ids, without duplicates. */
async function resolveIds(args: readonly string[], { nodes, cluster }: DemoEnv): Promise<NodeId[]> {
  const ids = new Set<NodeId>();
  const known = [...nodes.nodes.map(({ id }) => String(id)), ...nodeAliases(nodes)];
  for (const arg of args) {
    if (!known.includes(arg)) {
      throw new UsageError(`Unknown node "${arg}": expected one of ${known.join(", ")}`);
    }
    if (arg === LEADER) ids.add((await cluster.leader({ timeoutMs: 5_000 })).id);
    else ids.add(arg === WITNESS ? nodes.witness!.id : Number(arg));
  }
  return [...ids].sort((a, b) => a - b);
}

/** Explains how the current faults affect the quorum and the witness. */
export function quorumNotes(
  nodes: Pick<LocalCluster, "nodes" | "witness" | "largestPartition">,
): string[] {
  const servers = nodes.nodes.map(({ id }) => id).filter((id) => id !== nodes.witness?.id);
  // A witness votes only if the number of servers is even.
  const witness = servers.length % 2 === 0 ? nodes.witness?.id : undefined;
  const voters = witness === undefined ? servers : [...servers, witness];
  const side = nodes.largestPartition();
  const down = voters.filter((id) => !side.includes(id));
  const [together, all] = [voters.length - down.length, voters.length];
  if (together < majorityOf(all)) {
    return [
      `no quorum (${together} of ${all} voters connected): writes wait until a majority is back`,
    ];
  }
  if (witness === undefined || down.length === 0) return [];
  const isNeeded = !down.includes(witness) && 2 * (together - 1) <= all;
  if (!isNeeded) return ["the servers are a majority without the witness: writes continue"];
  const whom = `${plural(down.length, "node")} ${listIds(down, "and")}`;
  return [`the witness is active: writes continue, and the witness stores them for ${whom}`];
}

function requireAlive(ids: readonly NodeId[], { nodes }: DemoEnv, verb: string): void {
  const dead = ids.filter((id) => nodes.stateOf(id) === "dead");
  if (dead.length === 0) return;
  throw new CommandFailure(
    `cannot ${verb} ${listIds(ids, "and")}: ${nodesWithVerb(dead, ["is", "are"])} not running`,
    {
      exit: ExitCode.condition,
      fix: [`run this first: restart ${dead.join(" ")}`],
    },
  );
}

/** Throws an error with a node's last log lines if the node exits or times out. */
async function waitUntilUp(ids: readonly NodeId[], { nodes, cluster }: DemoEnv): Promise<void> {
  const pending = new Set(ids);
  const responses = nodes.nodes.filter(({ id }) => pending.has(id)).map(async ({ id, address }) => {
    await cluster.status({ endpoint: address, timeoutMs: STEP_TIMEOUT_MS });
    pending.delete(id);
  });
  const exits = ids.map(async (id) => {
    await nodes.awaitExit(id);
    return id;
  });
  const all = Promise.all(responses).then(() => null, () => [...pending][0]!);
  const failed = await Promise.race([all, ...exits]);
  if (failed === null) return;
  throw new CommandFailure(`node ${failed} was started, but is unreachable`, {
    exit: ExitCode.failed,
    why: await nodes.lastLogLines(failed),
  });
}

interface FaultDeclaration {
  readonly name: string;
  readonly summary: string;
  readonly description: string;
  readonly examples: Examples;
  readonly needsPosix?: boolean;
  /** Returns the message to print after the command. */
  readonly outcomeText: (ids: readonly NodeId[]) => string;
  readonly state: NodeState | "isolated";
  readonly applyToNodes: (ids: readonly NodeId[], env: DemoEnv) => Promise<void> | void;
}

const declarations: readonly FaultDeclaration[] = [
  {
    name: "kill",
    summary: "Kill a node immediately, to simulate a crash",
    description: "Sends SIGKILL, so the node cannot notify its peers or write anything more. " +
      "Every acknowledged write is already on the disks of a majority.",
    examples: {
      "kill leader": "kill the leader; the other nodes elect a new one",
      "kill 2 3": "kill nodes 2 and 3; a three-node cluster loses its quorum",
    },
    outcomeText: (ids) =>
      `${nodesWithVerb(ids, ["is", "are"])} now unreachable; "restart ${ids.join(" ")}" brings ` +
      `${ids.length === 1 ? "it" : "them"} back`,
    state: "dead",
    applyToNodes: async (ids, { nodes }) => {
      const alive = ids.filter((id) => nodes.stateOf(id) !== "dead");
      await Promise.all(alive.map((id) => nodes.kill(id)));
    },
  },
  {
    name: "restart",
    summary: "Restart a node with its data; a running node is stopped first",
    description: "The node loads its data from disk, finds the leader and catches up.",
    examples: {
      "restart 2": "start a killed node, or cleanly restart a running one",
      "restart 1 2 3": "restart all nodes; no keys are lost",
    },
    outcomeText: (ids) => `${nodesWithVerb(ids, ["is running", "are running"])} again`,
    state: "running",
    applyToNodes: async (ids, env) => {
      const { nodes } = env;
      const alive = ids.filter((id) => nodes.stateOf(id) !== "dead");
      await Promise.all(alive.map((id) => nodes.stopNode(id)));
      ids.forEach((id) => nodes.start(id));
      await waitUntilUp(ids, env);
    },
  },
  {
    name: "pause",
    needsPosix: true,
    summary: "Pause a node, to simulate a machine that hangs",
    description: "Sends SIGSTOP. The node's connections stay open, but it does not respond. A " +
      "paused leader learns that it was replaced after you resume it.",
    examples: { "pause leader": "pause the leader; the other nodes elect a new one" },
    outcomeText: (ids) =>
      `${nodesWithVerb(ids, ["is", "are"])} paused; undo this with "resume ${ids.join(" ")}"`,
    state: "paused",
    applyToNodes: (ids, env) => {
      requireAlive(ids, env, "pause");
      ids.forEach((id) => env.nodes.pause(id));
    },
  },
  {
    name: "resume",
    needsPosix: true,
    summary: "Resume a paused node",
    description: "Sends SIGCONT. The node continues and receives the entries that it missed.",
    examples: { "resume 2": "node 2 continues and catches up" },
    outcomeText: (ids) => `${nodesWithVerb(ids, ["has", "have"])} resumed`,
    state: "running",
    applyToNodes: (ids, env) => {
      requireAlive(ids, env, "resume");
      ids.forEach((id) => env.nodes.resume(id));
    },
  },
  {
    name: "isolate",
    summary: "Partition the network between the given nodes and the rest",
    description: "Closes the connections between the two sides and blocks new ones. Nodes on the " +
      "same side can still reach each other. Clients can reach every node, so you can try a " +
      "write on the minority side.",
    examples: {
      "isolate leader": "cut off the leader; the other nodes elect a new one",
      "isolate 4 5": "cut off nodes 4 and 5; in a five-node cluster, the rest still accept writes",
    },
    outcomeText: (ids) =>
      `${nodesWithVerb(ids, ["is", "are"])} cut off from the others; undo this with "heal"`,
    state: "isolated",
    applyToNodes: (ids, { nodes }) => nodes.isolate(ids),
  },
];

/** Describes the faults that are still active, each with the command that ends it. */
export function activeFaults(nodes: LocalCluster): string[] {
  const all = nodes.nodes.map(({ id }) => id);
  return declarations.filter(({ state }) => state !== "running").flatMap(
    ({ state, outcomeText }) => {
      const ids = state === "isolated"
        ? nodes.isolated()
        : all.filter((id) => nodes.stateOf(id) === state);
      return ids.length === 0 ? [] : [outcomeText(ids)];
    },
  );
}

function faultCommand(declaration: FaultDeclaration, env: DemoEnv): Command {
  const { name, summary, description, examples, outcomeText, state, applyToNodes } = declaration;
  const names = nodeAliases(env.nodes);
  const choices = [...env.nodes.nodes.map(({ id }) => String(id)), ...names];
  return declareCommand({
    name,
    summary,
    description,
    examples,
    arguments: settings({
      nodes: texts({ placeholder: "NODE", summary: `Its id, or ${names.join(" or ")}`, choices }),
    }),
    async run(_context: CommandContext, { arguments: { nodes } }): Promise<CommandResult> {
      const ids = await resolveIds(nodes, env);
      await applyToNodes(ids, env);
      const notes = quorumNotes(env.nodes);
      return { document: { nodes: ids, state }, text: outcomeText(ids), notes };
    },
  });
}

function healCommand(env: DemoEnv): Command {
  return declareCommand({
    name: "heal",
    summary: "End the network partition",
    description: "Undoes isolate. It does not restart killed nodes or resume paused ones.",
    examples: { heal: "reconnect both sides, so that all nodes follow one leader" },
    run(): Promise<CommandResult> {
      const healed = env.nodes.heal();
      const text = healed.length === 0
        ? "no node was cut off"
        : `${nodesWithVerb(healed, ["can", "can"])} reach the others again`;
      return Promise.resolve({
        document: { nodes: healed },
        text,
        notes: quorumNotes(env.nodes),
      });
    },
  });
}

function tourCommand(env: DemoEnv): Command {
  return declareCommand({
    name: "story",
    summary: "Repeat the tour slowly, so that you can watch it on the live page",
    description: "First restarts, resumes and reconnects all nodes as needed. Press Ctrl-C to " +
      "stop the tour.",
    examples: { story: "write, read, crash, fail over, restart, grow, shrink" },
    async run(context): Promise<CommandResult> {
      const { signal } = context;
      const steps = await runTour(context, { ...env, pauseMs: TOUR_PAUSE_MS, signal });
      return { document: { steps: steps.map((step) => ({ ...step })) }, text: "" };
    },
  });
}

function linkCommand({ page }: DemoEnv): Command {
  return declareCommand({
    name: "link",
    summary: "Print the link to the live page",
    description: "The page shows the cluster in a browser while this demo is running.",
    examples: { link: "print the link to open in a browser" },
    run({ host }): Promise<CommandResult> {
      if (page === null) {
        throw new CommandFailure("this demo has no live page because it runs with --headless", {
          exit: ExitCode.notFound,
          fix: ["start the demo without --headless"],
        });
      }
      const text = pageLines(page, host).join("\n");
      return Promise.resolve({ document: { page: page.link }, text });
    },
  });
}

/**
 * Returns the extra commands of the demo's shell. Each command is rebuilt when it is loaded, so
 * that it accepts the current node ids.
 */
export function demoCatalogue(env: DemoEnv, { isPosix }: { readonly isPosix: boolean }): Catalogue {
  const faults = declarations.filter(({ needsPosix }) => isPosix || !needsPosix);
  const commands = [
    ...faults.map((declaration) => () => faultCommand(declaration, env)),
    () => healCommand(env),
    () => tourCommand(env),
    () => linkCommand(env),
  ];
  return commands.map((make) => ({
    name: make().name,
    heading: HEADING,
    load: () => Promise.resolve(make()),
  }));
}
