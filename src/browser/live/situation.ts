/**
 * The situation of the cluster, in the words that a person needs first: who leads, whether all is
 * well, and what mends it where it is not.
 *
 * @module
 */
import type { LiveMember, LiveView } from "../../wire/messages/live_view.ts";
import type { Picture } from "../parts/picture.ts";
import { sidesOf } from "../parts/picture.ts";
import { capital, nodesOf } from "../parts/sentences.ts";

/** How bad it is: well; to look after soon; wait a moment; nobody can write. */
export type Tone = "well" | "warning" | "waiting" | "alarm";

/** Something to do, with the command line that does it. */
export interface Remedy {
  readonly text: string;
  readonly command: string;
}

/** Something that is wrong. */
export interface Trouble {
  /** Tells it from all others. */
  readonly key: string;
  readonly what: string;
  readonly remedies: readonly Remedy[];
}

export interface Situation {
  readonly tone: Tone;
  /** The one thing to know. */
  readonly headline: string;
  /** What that means for whoever uses the cluster. */
  readonly meaning: string;
  readonly troubles: readonly Trouble[];
}

/** What was seen of the voters. */
interface Votes {
  readonly voters: readonly LiveMember[];
  readonly needed: number;
  /** Those that reach each other, the largest side of them. */
  readonly together: readonly number[];
  readonly sides: readonly (readonly number[])[];
  readonly silent: readonly LiveMember[];
}

/** A headline names so many nodes, and counts more. */
const NAMED_MAX = 2;

/** Judges what was seen. */
export function judge(view: LiveView, { nodes }: Pick<Picture, "nodes">): Situation {
  const voters = view.members.filter(({ isVoter }) => isVoter);
  const sides = sidesOf({ nodes });
  const votersOf = (side: readonly number[]) => voters.filter(({ id }) => side.includes(id));
  const largest = [...sides].sort((a, b) => votersOf(b).length - votersOf(a).length)[0] ?? [];
  const votes: Votes = {
    voters,
    needed: Math.floor(voters.length / 2) + 1,
    together: votersOf(largest).map(({ id }) => id),
    sides,
    silent: view.members.filter(({ status }) => status === null),
  };
  if (isForming(view)) return forming(votes);
  const leader = leaderOf(view);
  const isLed = leader !== null && votes.together.includes(leader.id) &&
    votes.together.length >= votes.needed;
  const troubles = [
    // That of the witness stands beneath the headline.
    ...view.alarms.filter((alarm) => !isLed || alarm !== view.witness?.risk).map(sayAlarm),
    ...cutOff(view, votes),
    ...votes.silent.map((member) => silence(member, view, isLed)),
    ...lostMajority(view, votes),
  ];
  return isLed
    ? { ...led(leader, votes, { view, troubles }), troubles }
    : { ...leaderless(view, votes), troubles };
}

/** The situation where the server of the page has not answered since `view`, seen at `time`. */
export function serverSilent(view: LiveView, time: string): Situation {
  const server = view.members.find(({ id }) => id === view.servedBy);
  const endpoints = view.endpoints.filter((endpoint) => endpoint !== server?.address);
  const who = isDemo(view)
    ? "the demo"
    : server === undefined
    ? "the server of this page"
    : `node ${server.id}`;
  const remedy = isDemo(view)
    ? { text: "Has the demo ended? Another one has a link of its own", command: "raft demo" }
    : { text: "Ask on a shell", command: atCluster("raft status", { ...view, endpoints }) };
  return {
    tone: "waiting",
    headline: `No answer from ${who}`,
    meaning: `What you see is from ${time}. The page goes on by itself.`,
    troubles: [{ key: "server", what: "This page hears nothing new.", remedies: [remedy] }],
  };
}

/** Whether `raft demo` serves the page. A node that starts names neither itself nor anybody. */
function isDemo({ servedBy, endpoints }: LiveView): boolean {
  return servedBy === null && endpoints.length > 0;
}

/** Whether the nodes wait for each other: there was no term yet. */
function isForming({ members }: LiveView): boolean {
  return members.some(({ status }) => status !== null) &&
    members.every(({ status }) => status === null || status.term === 0);
}

function forming({ voters, silent }: Votes): Situation {
  const peers = voters.map(({ id, address }) => `${id}=${address}`).join(",");
  const missing = silent.length === 0
    ? ""
    : ` It waits for ${nodesOf(silent.map(({ id }) => id))}.`;
  return {
    tone: "waiting",
    headline: "No cluster yet",
    meaning: `It forms as soon as all its nodes are there.${missing}`,
    troubles: silent.map(({ id, address }) => ({
      key: `missing ${id}`,
      what: `Node ${id} at ${address} has not come yet.`,
      remedies: [{
        text: "Start it there, with the same list of nodes",
        command: `raft start --id ${id} --listen ${address} --peers ${peers}`,
      }],
    })),
  };
}

function sayAlarm(alarm: string): Trouble {
  const remedies = commandsIn(alarm).map((command) => ({ text: "", command }));
  return { key: alarm, what: alarm, remedies };
}

/** The command lines that a sentence names: in quotes, or up to the end of its part. */
export function commandsIn(sentence: string): string[] {
  const named = sentence.matchAll(/"(raft [^"]+)"|\b(raft [a-z][^;,"]*)/g);
  return [...named].map(([, quoted, plain]) => (quoted ?? plain!).trim());
}

/** The leader of the newest term: one of an older term has not heard of it yet. */
export function leaderOf({ members }: Pick<LiveView, "members">): LiveMember | null {
  return members
    .filter(({ status }) => status?.role === "leader")
    .sort((a, b) => b.status!.term - a.status!.term)[0] ?? null;
}

type Judgement = Omit<Situation, "troubles">;

const HANDING_OVER: Judgement = {
  tone: "waiting",
  headline: "The witness leads, and hands over",
  meaning: "It brings a server up to date, which then leads. Writes wait, and nothing is lost.",
};

function led(
  leader: LiveMember,
  votes: Votes,
  { view, troubles }: { readonly view: LiveView; readonly troubles: readonly Trouble[] },
): Judgement {
  const { witness } = view;
  if (leader.id === witness?.id) return HANDING_OVER;
  const leads = `Node ${leader.id} leads`;
  const meaning = witness?.risk ? `${capital(witness.risk)}.` : sayMargin(votes);
  if (witness?.hasOneCopy) {
    return { tone: "alarm", headline: `${leads}, but there is only one copy`, meaning };
  }
  if (troubles.length === 0 && witness?.risk) {
    const but = witness.isCalled ? "the witness stands in" : "not all is well";
    return { tone: "warning", headline: `${leads}, but ${but}`, meaning };
  }
  if (troubles.length === 0) {
    const headline = view.notes.length === 0 ? `${leads}, all is well` : leads;
    return { tone: "well", headline, meaning };
  }
  if (view.alarms.length > 0) {
    return { tone: "alarm", headline: `${leads}, but something needs you`, meaning };
  }
  const { sides, silent } = votes;
  const apart = sides.filter((side) => !side.includes(leader.id)).flat().sort((a, b) => a - b);
  const [who, what] = silent.length > 0
    ? [silent.map(({ id }) => id), ["does not answer", "do not answer"]]
    : [apart, ["is cut off", "are cut off"]];
  const isWitness = who.length === 1 && who[0] === witness?.id;
  const subject = isWitness
    ? "the witness"
    : who.length > NAMED_MAX
    ? `${who.length} nodes`
    : nodesOf(who);
  const but = `${subject} ${what[who.length === 1 ? 0 : 1]}`;
  return { tone: "warning", headline: `${leads}, but ${but}`, meaning };
}

/** How many voters there are to lose. */
function sayMargin({ voters, needed, together }: Votes): string {
  const spare = together.length - needed;
  const count = together.length < voters.length
    ? `${together.length} of ${voters.length} voters are together`
    : voters.length === 2
    ? "Both voters answer"
    : `All ${voters.length} voters answer`;
  return voters.length === 1
    ? "It is the only voter: each write is on one disk."
    : spare === 0
    ? `${count}: the loss of one${
      together.length < voters.length ? " more" : ""
    } would stop all writes.`
    : `${count}: the cluster would survive the loss of ${spare === 1 ? "one" : spare}.`;
}

function leaderless({ members }: LiveView, votes: Votes): Judgement {
  const { voters, needed, together, sides, silent } = votes;
  if (voters.length === 0) {
    const meaning = "The nodes have not formed a cluster yet.";
    return { tone: "waiting", headline: "No cluster yet", meaning };
  }
  const followed = silent.find(({ id }) =>
    members.some(({ status }) => status !== null && status.leaderId === id)
  );
  if (together.length >= needed && followed !== undefined) {
    return {
      tone: "waiting",
      headline: `Node ${followed.id} led, and does not answer`,
      meaning: "The others follow it still. If it is gone, they elect another one in a moment.",
    };
  }
  if (together.length >= needed) {
    const standing = members.filter(({ status }) => status?.role === "candidate")
      .map(({ id }) => id);
    const who = standing.length === 0
      ? "A new leader is about to be elected"
      : `${capital(nodesOf(standing))} ${standing.length === 1 ? "asks" : "ask"} for votes`;
    const meaning = `${who}. Writes wait for a moment, and nothing is lost.`;
    return { tone: "waiting", headline: "An election: nobody leads now", meaning };
  }
  const why = sides.length > 1 && sides.flat().length >= needed
    ? `the cluster is split, and no side has ${needed} of ${voters.length} voters`
    : voters.length === 1
    ? "the only voter does not answer"
    : `${together.length} of ${voters.length} voters ${
      together.length === 1 ? "answers" : "answer"
    }, and ${needed} are needed`;
  return {
    tone: "alarm",
    headline: "Nobody can lead",
    meaning: `${capital(why)}. Nothing can be written; what was written is kept.`,
  };
}

/** What brings a silent node of the demo back. A paused one keeps its connections, and is mute. */
function atPrompt({ id, problem }: LiveMember): Remedy {
  return /^no (?:answer|hello|sign of life)/.test(problem ?? "")
    ? { text: "Paused? Have it go on, at the prompt of the demo", command: `resume ${id}` }
    : { text: "Bring it back, at the prompt of the demo", command: `restart ${id}` };
}

function silence(member: LiveMember, view: LiveView, isLed: boolean): Trouble {
  const { id, address, problem } = member;
  const isWitness = id === view.witness?.id;
  const remedies = isDemo(view) ? [atPrompt(member)] : [{
    text: "Start it again on its data directory: it catches up by itself",
    command: `raft start --id ${id} --data DIR`,
  }];
  // Where nobody leads, none can be replaced; and whom another member reaches is not lost.
  const isReached = view.members.some(({ status }) => status?.reaches.includes(id));
  if (isLed && !isDemo(view) && !isReached) {
    const [what, command] = isWitness
      ? ["remove it, and have a new witness join", `raft member remove ${id}`]
      : ["put a new node in its place", `raft member replace ${id} NEW HOST:PORT`];
    remedies.push({
      text: `Only if its disk is lost for good, ${what}`,
      command: atCluster(command, view),
    });
  }
  const who = isWitness ? `Node ${id}, the witness,` : `Node ${id}`;
  return {
    key: `silent ${id}`,
    what: `${who} at ${address} does not answer${problem === null ? "" : `: ${problem}`}.`,
    remedies,
  };
}

function cutOff(view: LiveView, { sides }: Votes): Trouble[] {
  if (sides.length < 2) return [];
  const groups = sides.map((side) => nodesOf(side)).join(" | ");
  return [{
    key: "split",
    what: `The cluster is split: ${groups}. They answer here, and do not reach each other.`,
    remedies: isDemo(view)
      ? [{ text: "Connect them again, at the prompt of the demo", command: "heal" }]
      : [{ text: "See to the network between them", command: atCluster("raft doctor", view) }],
  }];
}

function lostMajority(view: LiveView, { voters, silent, needed }: Votes): Trouble[] {
  const left = voters.length - silent.filter(({ isVoter }) => isVoter).length;
  // A demo loses no disks.
  if (left >= needed || left === 0 || isDemo(view)) return [];
  return [{
    key: "majority",
    what: "A majority of the voters is away. Bring them back with their disks if you can.",
    remedies: [{
      text: "Their disks are gone for good? Stop the others, and compare what is left",
      command: "raft recover plan DIR",
    }],
  }];
}

/** Where a client asks unless it is told otherwise. */
const DEFAULT_ENDPOINT = "127.0.0.1:7238";

/** A command line for this cluster: it names a member that answers, which knows the others. */
export function atCluster(command: string, { endpoints, members, witness }: LiveView): string {
  const answers = (address: string) =>
    members.some((member) => member.address === address && member.status !== null);
  const witnessAddress = members.find(({ id }) => id === witness?.id)?.address;
  const answering = endpoints.filter(answers);
  const endpoint = answering.find((address) => address !== witnessAddress) ?? answering[0] ??
    endpoints[0] ?? DEFAULT_ENDPOINT;
  return endpoint === DEFAULT_ENDPOINT ? command : `${command} -e ${endpoint}`;
}
