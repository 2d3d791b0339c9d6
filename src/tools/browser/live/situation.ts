/**
 * Converts the health report from `/live` into a headline and a list of suggested actions. The
 * server has already evaluated the cluster's health.
 *
 * @module
 */
import type {
  FindingCode,
  HealthAction,
  HealthFinding,
} from "../../../wire/messages/health_verdict.ts";
import type { LiveMember, LiveView } from "../../../wire/pages/live_view.ts";
import { capitalize, nodesText } from "../../incident/report/wording.ts";
import { shellQuote } from "../../../base/text/shell_quote.ts";
import { credentialFlags, startFlagsText } from "../../../base/advice/tls_advice.ts";

/**
 * `waiting` means that writes are paused briefly, and `alarm` that they fail or data is at risk.
 */
export type SituationTone = "well" | "warning" | "waiting" | "alarm";

export interface Remedy {
  readonly text: string;
  readonly command: string | null;
}

export interface Problem {
  readonly key: string;
  readonly description: string;
  readonly remedies: readonly Remedy[];
}

export interface ClusterSituation {
  readonly tone: SituationTone;
  readonly headline: string;
  /** Explains the impact on the users of the cluster. */
  readonly impact: string;
  readonly problems: readonly Problem[];
}

type Summary = Omit<ClusterSituation, "problems">;

/** For more nodes than this, a headline shows a count instead of ids. */
const NAMED_MAX = 2;

/** The headline already reports these findings, and they need no action. */
const IN_HEADLINE: readonly FindingCode[] = ["no_response", "no_leader", "witness_leading"];

/** Summarizes the cluster's health and lists its problems. */
export function situationOf(view: LiveView): ClusterSituation {
  if (isForming(view)) return formingSituation(view);
  const problems = view.health.findings.filter(isProblem).map((one) => findingToProblem(one, view));
  return { ...summarizeHealth(view), problems };
}

function isProblem({ code, severity }: HealthFinding): boolean {
  return severity !== "info" && !IN_HEADLINE.includes(code);
}

/** Returns the notes and informational findings that are not already listed as problems. */
export function otherNotes({ notes, health }: LiveView): string[] {
  const infos = health.findings.filter(({ severity }) => severity === "info");
  const all = new Set([...notes, ...infos.map(({ message }) => message)]);
  for (const { message } of health.findings.filter(isProblem)) all.delete(message);
  return [...all];
}

/**
 * Returns the situation to show if the page's server does not respond. `view` is the last response
 * of the page's server, and `time` is when it arrived.
 */
export function serverDownSituation(view: LiveView, time: string): ClusterSituation {
  const server = view.members.find(({ id }) => id === view.servedBy);
  const endpoints = view.endpoints.filter((endpoint) => endpoint !== server?.address);
  const command = view.command && `raft ${view.command}`;
  const who = command ?? (server === undefined ? "the server of this page" : `node ${server.id}`);
  const remedy = command !== undefined
    ? {
      text: `If ${command} has ended, run it again and open the link that it prints`,
      command: null,
    }
    : {
      text: "Check the cluster from a terminal",
      command: withEndpoints("raft status", { ...view, endpoints }),
    };
  return {
    tone: "waiting",
    headline: `No response from ${who}`,
    impact: `The data shown is from ${time}. The page reconnects automatically.`,
    problems: [{
      key: "server",
      description: "This page is not receiving updates.",
      remedies: [remedy],
    }],
  };
}

/** True if nodes respond, but none of them has seen a term yet. */
function isForming({ members }: LiveView): boolean {
  return members.some(({ status }) => status !== null) &&
    members.every(({ status }) => status === null || status.term === 0);
}

function formingSituation({ members }: LiveView): ClusterSituation {
  const peers = members.filter(({ isVoter }) => isVoter)
    .map(({ id, address }) => `${id}=${address}`).join(",");
  const secured = members.find(({ status }) => status?.usesTls)?.status;
  const tls = secured ? startFlagsText(credentialFlags(secured.secret)) : "";
  const isEmbedded = members.some(({ status }) => status?.isEmbedded);
  const store = members.some(({ status }) => status?.runsSql) ? " --store sql" : "";
  const absent = members.filter(({ status }) => status === null);
  const missing = absent.length === 0
    ? ""
    : ` Waiting for ${nodesText(absent.map(({ id }) => id))}.`;
  return {
    tone: "waiting",
    headline: "No cluster yet",
    impact: `The cluster forms after all initial members have started.${missing}`,
    problems: absent.map(({ id, address }) => ({
      key: `missing ${id}`,
      description: `Node ${id} at ${address} has not responded yet.`,
      remedies: [{
        text: "Start the node on that machine, with the same list of peers",
        command: isEmbedded ? null : `raft start --id ${id} --listen ${shellQuote(address)} ` +
          `--peers ${shellQuote(peers)}${store}${tls}`,
      }],
    })),
  };
}

/** Extracts the `raft …` commands, which are quoted or end at the next comma or semicolon. */
export function extractCommands(sentence: string): string[] {
  // In phrases such as "an older raft release", "raft" is the product name and not a command.
  const named = sentence.matchAll(/"(raft [^"]+)"|\b(raft (?!release|itself)[a-z][^;,"]*)/g);
  return [...named].map(([, quoted, plain]) => (quoted ?? plain!).trim());
}

/**
 * Returns the leader with the highest term, or null. A deposed leader may still report itself as
 * leader.
 */
export function leaderOf({ members }: Pick<LiveView, "members">): LiveMember | null {
  return members
    .filter(({ status }) => status?.role === "leader")
    .sort((a, b) => b.status!.term - a.status!.term)[0] ?? null;
}

function summarizeHealth(view: LiveView): Summary {
  const { health, leaderId, members } = view;
  const has = (code: FindingCode): boolean => health.findings.some((one) => one.code === code);
  if (view.nodeState !== undefined) {
    const headline = view.nodeState === "starting"
      ? "This node is starting"
      : "This node has stopped";
    const impact = "This page shows the cluster while the node runs. Other nodes may be available.";
    return { tone: "waiting", headline, impact };
  }
  if (has("no_response")) {
    const impact = "The server of this page cannot reach any node.";
    return { tone: "alarm", headline: "No node responds", impact };
  }
  if (health.status === "unknown") {
    const silent = members.filter(({ status }) => status === null).map(({ id }) => id);
    const impact = "Writes may be unavailable: the leader or a majority does not respond.";
    return { tone: "alarm", headline: `Unknown: no response from ${nodesText(silent)}`, impact };
  }
  if (members.length === 0) {
    const impact = "The nodes have not formed a cluster yet.";
    return { tone: "waiting", headline: "No cluster yet", impact };
  }
  if (has("witness_leading")) {
    const impact = "The witness updates a server, then transfers leadership to it. Writes are " +
      "delayed.";
    return { tone: "waiting", headline: "The witness is temporary leader", impact };
  }
  if (has("no_leader") && !has("no_quorum")) {
    const impact = "A majority of the voters is connected. Writes are delayed for a moment.";
    return { tone: "waiting", headline: "Election in progress", impact };
  }
  if (health.canWrite !== true) {
    const cause = health.findings.find(({ code }) => code !== "no_leader")!;
    const headline = has("no_quorum")
      ? "No quorum: writes are unavailable"
      : "Writes are unavailable";
    return { tone: "alarm", headline, impact: `${capitalize(cause.message)}.` };
  }
  const meaning = toleranceText(health.failuresTolerated);
  if (health.status === "healthy") {
    return { tone: "well", headline: `Healthy: node ${leaderId} is the leader`, impact: meaning };
  }
  const tone = health.findings[0]!.severity === "critical" ? "alarm" : "warning";
  const headline = `Degraded: ${problemText(view)}`;
  return { tone, headline, impact: `${meaning} Node ${leaderId} is the leader.` };
}

function toleranceText(failures: number | null): string {
  if (failures === null) return "Writes are available. The fault tolerance is unknown.";
  if (failures === 0) return "Writes are available, but one more failure can stop them.";
  const more = failures === 1 ? "one more failure" : `${failures} more failures`;
  return `Writes are available, and the cluster survives ${more}.`;
}

/** The findings that can appear in a headline, each with its singular and plural text. */
const PREDICATES: readonly (readonly [readonly FindingCode[], string, string])[] = [
  [["member_down", "member_unreachable"], "is unreachable", "are unreachable"],
  [["member_disconnected"], "is cut off", "are cut off"],
  [["unreachable_from_client"], "is unreachable from here", "are unreachable from here"],
];

/** The findings that mean that a member does not do its work, each with the member's label. */
const FAILURES: ReadonlyMap<FindingCode, string> = new Map([
  ["member_down", "unreachable"],
  ["member_unreachable", "unreachable"],
  ["member_disconnected", "cut off"],
  ["member_not_following", "not following"],
  ["state_divergence", "diverged"],
  ["stuck", "stuck"],
  ["disk_full", "disk full"],
  ["disk_stalled", "disk stalled"],
  ["data_directory_lost", "data directory lost"],
]);

/** Returns the label of a failed member, or null if the member works. */
export function failureLabel({ id, status }: LiveMember, { health }: LiveView): string | null {
  const finding = health.findings.find(({ code, nodes }) =>
    FAILURES.has(code) && nodes.includes(id)
  );
  if (finding !== undefined) return FAILURES.get(finding.code)!;
  return status === null ? "unreachable" : null;
}

/** Describes the most severe finding of a cluster that still accepts writes. */
function problemText({ health: { findings }, witness }: LiveView): string {
  const nodesWith = (...codes: FindingCode[]): number[] =>
    findings.filter(({ code }) => codes.includes(code)).flatMap(({ nodes }) => nodes);
  if (nodesWith("one_copy").length > 0) return "the data has only one copy";
  if (findings[0]!.severity === "critical") return "there is an alarm";
  for (const [codes, one, several] of PREDICATES) {
    const nodes = nodesWith(...codes);
    if (nodes.length === 0) continue;
    if (nodes.length > NAMED_MAX) return `${nodes.length} nodes ${several}`;
    if (nodes.length > 1) return `${nodesText(nodes)} ${several}`;
    return `${nodes[0] === witness?.id ? "the witness" : nodesText(nodes)} ${one}`;
  }
  return nodesWith("witness_active").length > 0
    ? "the witness is active"
    : "the cluster needs attention";
}

/** `raft dev` starts its node itself, so advice for operators does not apply. */
const DEV_REMEDY: Remedy = { text: "See the output of raft dev in its terminal", command: null };

function findingToProblem(finding: HealthFinding, view: LiveView): Problem {
  const { code, nodes, message, actions } = finding;
  const named = extractCommands(message).map((command) => ({ text: "", command }));
  // The user of a command can choose its host and its credentials, but a viewer cannot.
  const possible = actions.filter((action) => action.code !== "check_client_access");
  const remedies = view.command === "demo"
    ? demoRemedies(finding)
    : view.command === "dev"
    ? [DEV_REMEDY]
    : [...named, ...possible.map((action) => actionToRemedy(action, view))];
  // One node can have several findings with the same code, so the key includes the message.
  return { key: `${code} ${nodes.join()} ${message}`, description: capitalize(message), remedies };
}

function actionToRemedy({ code, text, command }: HealthAction, view: LiveView): Remedy {
  // These two commands work on a data directory, and take no endpoints.
  const isLocal = code === "start_node" || code === "recover_cluster";
  return {
    text: capitalize(text),
    command: command === null || isLocal ? command : withEndpoints(command, view),
  };
}

/** Demo nodes fail only through commands at the demo prompt, so each action undoes one. */
function demoRemedies({ code, nodes }: HealthFinding): Remedy[] {
  const atPrompt = (text: string, command: string): Remedy => ({
    text: `${text} (type this at the demo prompt)`,
    command,
  });
  switch (code) {
    case "member_down":
      return nodes.map((id) => atPrompt("Start it again", `restart ${id}`));
    case "member_unreachable":
    case "unreachable_from_client":
      return nodes.map((id) => atPrompt("If it is paused, resume it", `resume ${id}`));
    case "member_disconnected":
    case "link_down":
      return [atPrompt("Reconnect the nodes", "heal")];
    default:
      return [];
  }
}

/** The endpoint that the CLI uses if none is specified. */
const DEFAULT_ENDPOINT = "127.0.0.1:7238";

/**
 * Adds `-e ENDPOINT` to a command, preferring a responding server to the witness. One endpoint is
 * enough, because the client learns the other members from it.
 */
export function withEndpoints(command: string, { endpoints, members, witness }: LiveView): string {
  const responds = (address: string) =>
    members.some((member) => member.address === address && member.status !== null);
  const witnessAddress = members.find(({ id }) => id === witness?.id)?.address;
  const responding = endpoints.filter(responds);
  const endpoint = responding.find((address) => address !== witnessAddress) ?? responding[0] ??
    endpoints[0] ?? DEFAULT_ENDPOINT;
  return endpoint === DEFAULT_ENDPOINT ? command : `${command} -e ${shellQuote(endpoint)}`;
}
