/**
 * The commands that act on the nodes of a demo: the same words at its prompt and in its script,
 * beside all that a shell has.
 *
 * @module
 */
import { settings, texts } from "../../../config/settings.ts";
import { UsageError } from "../../../config/usage_error.ts";
import { wordFor } from "../../../counted.ts";
import type { ClusterPages } from "../../../pages/cluster_pages.ts";
import type { Runtime } from "../../../runtime/runtime.ts";
import type { Address, NodeId } from "../../../types.ts";
import type { Cluster } from "../../cluster/cluster.ts";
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
import { STEP_TIMEOUT_MS, tellStory } from "./demo_story.ts";
import type { LocalCluster, NodeState } from "./local_cluster.ts";

/** Where the commands are listed. */
const HEADING = "THIS DEMO";

/** How long each step of the story is left to be looked at, in milliseconds. */
const STORY_PAUSE_MS = 2_000;

/** The word for whoever leads. */
const LEADER = "leader";

/** The word for the witness, where there is one. */
const WITNESS = "witness";

/** What the commands work with. */
export interface DemoStage {
  readonly nodes: LocalCluster;
  readonly cluster: Cluster;
  readonly runtime: Runtime;
  /** Where another node may listen. */
  readonly spareAddress: Address;
  /** Null in a demo that is headless. */
  readonly page: ClusterPages | null;
}

/** `node 2 is`, `nodes 2 and 3 are` */
function subject(ids: readonly NodeId[], [one, many]: readonly [string, string]): string {
  return ids.length === 1
    ? `node ${listIds(ids, "and")} ${one}`
    : `nodes ${listIds(ids, "and")} ${many}`;
}

/** The words that name a node, beside its id. */
function namesOf({ witness }: LocalCluster): string[] {
  return witness === null ? [LEADER] : [LEADER, WITNESS];
}

/** The nodes that words name, each once. */
async function named(words: readonly string[], { nodes, cluster }: DemoStage): Promise<NodeId[]> {
  const ids = new Set<NodeId>();
  const known = [...nodes.nodes.map(({ id }) => String(id)), ...namesOf(nodes)];
  for (const word of words) {
    if (!known.includes(word)) {
      throw new UsageError(`There is no node "${word}": want ${known.join(", ")}`);
    }
    if (word === LEADER) ids.add((await cluster.leader({ timeoutMs: 5_000 })).id);
    else ids.add(word === WITNESS ? nodes.witness!.id : Number(word));
  }
  return [...ids].sort((a, b) => a - b);
}

/** What people should know of the cluster as it is now. */
export function consequences(
  nodes: Pick<LocalCluster, "nodes" | "witness" | "largestSide">,
): string[] {
  const servers = nodes.nodes.map(({ id }) => id).filter((id) => id !== nodes.witness?.id);
  // Beside an odd number of servers it has no vote.
  const witness = servers.length % 2 === 0 ? nodes.witness?.id : undefined;
  const voters = witness === undefined ? servers : [...servers, witness];
  const side = nodes.largestSide();
  const away = voters.filter((id) => !side.includes(id));
  const [together, all] = [voters.length - away.length, voters.length];
  if (2 * together <= all) {
    return [
      `no majority is left (${together} of ${all}): writes wait until more nodes work together`,
    ];
  }
  if (witness === undefined || away.length === 0) return [];
  const isNeeded = !away.includes(witness) && 2 * (together - 1) <= all;
  if (!isNeeded) return ["the servers are a majority without the witness: writes go on"];
  const whom = `${wordFor(away.length, "node")} ${listIds(away, "and")}`;
  return [`the witness is called: writes go on, and it stores them for ${whom}`];
}

/** Refuses what needs a process where there is none. */
function requireLiving(ids: readonly NodeId[], { nodes }: DemoStage, verb: string): void {
  const dead = ids.filter((id) => nodes.stateOf(id) === "dead");
  if (dead.length === 0) return;
  throw new CommandFailure(
    `cannot ${verb} ${listIds(ids, "and")}: ${subject(dead, ["is", "are"])} dead`,
    {
      exit: ExitCode.condition,
      fix: [`bring it back first: restart ${dead.join(" ")}`],
    },
  );
}

/** Waits until nodes that were just started answer, or fails with what one said before it ended. */
async function answering(ids: readonly NodeId[], { nodes, cluster }: DemoStage): Promise<void> {
  const silent = new Set(ids);
  const answers = nodes.nodes.filter(({ id }) => silent.has(id)).map(async ({ id, address }) => {
    await cluster.status({ endpoint: address, timeoutMs: STEP_TIMEOUT_MS });
    silent.delete(id);
  });
  const endings = ids.map(async (id) => {
    await nodes.ended(id);
    return id;
  });
  const all = Promise.all(answers).then(() => null, () => [...silent][0]!);
  const failed = await Promise.race([all, ...endings]);
  if (failed === null) return;
  throw new CommandFailure(`node ${failed} was started and does not answer`, {
    exit: ExitCode.failed,
    why: await nodes.lastLogLines(failed),
  });
}

/** A command of this kind, as it is written below. */
interface FaultDeclaration {
  readonly name: string;
  readonly summary: string;
  readonly description: string;
  readonly examples: Examples;
  /** What is the case afterwards, behind the nodes. */
  readonly outcome: (ids: readonly NodeId[]) => string;
  readonly state: NodeState | "isolated";
  readonly act: (ids: readonly NodeId[], stage: DemoStage) => Promise<void> | void;
}

const declarations: readonly FaultDeclaration[] = [
  {
    name: "kill",
    summary: "End a node at once, as a crash does",
    description: "SIGKILL: the node has no time to say or to write anything. What was " +
      "acknowledged is on its disk, and on those of a majority.",
    examples: {
      "kill leader": "another one takes over",
      "kill 2 3": "of three nodes: no majority is left, and writes wait",
    },
    outcome: (ids) =>
      `${subject(ids, ["is", "are"])} dead; restart ${ids.join(" ")} brings ` +
      `${ids.length === 1 ? "it" : "them"} back`,
    state: "dead",
    act: async (ids, { nodes }) => {
      const living = ids.filter((id) => nodes.stateOf(id) !== "dead");
      await Promise.all(living.map((id) => nodes.kill(id)));
    },
  },
  {
    name: "restart",
    summary: "Start a node again on its data; one that runs is stopped before",
    description: "The node opens what is on its disk, finds the leader, and gets what it missed.",
    examples: {
      "restart 2": "back after a kill, or a stop in good order and a start",
      "restart 1 2 3": "all at once: the keys are still there",
    },
    outcome: (ids) => `${subject(ids, ["runs", "run"])} again`,
    state: "running",
    act: async (ids, stage) => {
      const { nodes } = stage;
      const living = ids.filter((id) => nodes.stateOf(id) !== "dead");
      await Promise.all(living.map((id) => nodes.end(id)));
      ids.forEach((id) => nodes.start(id));
      await answering(ids, stage);
    },
  },
  {
    name: "pause",
    summary: "Have a node stand still, as a machine that hangs",
    description: "SIGSTOP: its connections stand, and nobody answers. A leader that is paused " +
      "learns that it was replaced when it goes on.",
    examples: { "pause leader": "the others wait for it for a moment, and elect another one" },
    outcome: (ids) =>
      `${subject(ids, ["stands", "stand"])} still; resume ${ids.join(" ")} ends that`,
    state: "paused",
    act: (ids, stage) => {
      requireLiving(ids, stage, "pause");
      ids.forEach((id) => stage.nodes.pause(id));
    },
  },
  {
    name: "resume",
    summary: "Have a paused node go on",
    description: "SIGCONT: the node goes on where it stood, and hears what happened meanwhile.",
    examples: { "resume 2": "it catches up" },
    outcome: (ids) => `${subject(ids, ["goes", "go"])} on`,
    state: "running",
    act: (ids, stage) => {
      requireLiving(ids, stage, "resume");
      ids.forEach((id) => stage.nodes.resume(id));
    },
  },
  {
    name: "isolate",
    summary: "Cut nodes off from the others; named together, they reach each other",
    description: "Ends the connections between the two sides, and lets none come about. Clients " +
      "reach every node: try to write on the smaller side.",
    examples: {
      "isolate leader": "it steps down, as it hears of no majority; the others elect",
      "isolate 4 5": "of five nodes: two sides, of which the larger one goes on",
    },
    outcome: (ids) => `${subject(ids, ["is", "are"])} cut off from the others; heal ends that`,
    state: "isolated",
    act: (ids, { nodes }) => nodes.isolate(ids),
  },
];

/** What was done to nodes and is still so, each with the word that ends it. */
export function standingFaults(nodes: LocalCluster): string[] {
  const all = nodes.nodes.map(({ id }) => id);
  return declarations.filter(({ state }) => state !== "running").flatMap(({ state, outcome }) => {
    const ids = state === "isolated"
      ? nodes.isolated()
      : all.filter((id) => nodes.stateOf(id) === state);
    return ids.length === 0 ? [] : [outcome(ids)];
  });
}

/** The command that does it to the nodes that are named. */
function faultCommand(declaration: FaultDeclaration, stage: DemoStage): Command {
  const { name, summary, description, examples, outcome, state, act } = declaration;
  const names = namesOf(stage.nodes);
  const choices = [...stage.nodes.nodes.map(({ id }) => String(id)), ...names];
  return declareCommand({
    name,
    summary,
    description,
    examples,
    arguments: settings({
      nodes: texts({ placeholder: "NODE", summary: `Its id, or ${names.join(" or ")}`, choices }),
    }),
    async run(_context: CommandContext, { arguments: { nodes } }): Promise<CommandResult> {
      const ids = await named(nodes, stage);
      await act(ids, stage);
      const notes = consequences(stage.nodes);
      return { document: { nodes: ids, state }, text: outcome(ids), notes };
    },
  });
}

function healCommand(stage: DemoStage): Command {
  return declareCommand({
    name: "heal",
    summary: "All nodes reach each other again",
    description: "Ends what isolate has done. Nodes that are dead or paused stay so.",
    examples: { heal: "the two sides become one cluster, with one leader and one log" },
    run(): Promise<CommandResult> {
      const healed = stage.nodes.heal();
      const text = healed.length === 0
        ? "no node was cut off"
        : `${subject(healed, ["reaches", "reach"])} the others again`;
      return Promise.resolve({
        document: { nodes: healed },
        text,
        notes: consequences(stage.nodes),
      });
    },
  });
}

function storyCommand(stage: DemoStage): Command {
  return declareCommand({
    name: "story",
    summary: "Tell the story of the demo again, slowly enough to watch it on the page",
    description: "First brings back, resumes and reconnects what is not as it was. Ctrl-C ends it.",
    examples: { story: "write, read, crash, fail over, restart, grow, shrink" },
    async run(context): Promise<CommandResult> {
      const { signal } = context;
      const steps = await tellStory(context, { ...stage, pauseMs: STORY_PAUSE_MS, signal });
      return { document: { steps: steps.map((step) => ({ ...step })) }, text: "" };
    },
  });
}

function linkCommand({ page }: DemoStage): Command {
  return declareCommand({
    name: "link",
    summary: "Say the link of the live page again",
    description: "The page shows the cluster in a browser for as long as this demo runs.",
    examples: { link: "then open it in a browser" },
    run({ host }): Promise<CommandResult> {
      if (page === null) {
        throw new CommandFailure("this demo has no page, as it is headless", {
          exit: ExitCode.notFound,
          fix: ["leave out --headless"],
        });
      }
      const text = pageLines(page, host).join("\n");
      return Promise.resolve({ document: { page: page.link }, text });
    },
  });
}

/** The commands, for the nodes that there are when one of them is run. */
export function demoCatalogue(stage: DemoStage): Catalogue {
  const commands = [
    ...declarations.map((declaration) => () => faultCommand(declaration, stage)),
    () => healCommand(stage),
    () => storyCommand(stage),
    () => linkCommand(stage),
  ];
  return commands.map((make) => ({
    name: make().name,
    heading: HEADING,
    load: () => Promise.resolve(make()),
  }));
}
