/**
 * The tutorial lessons, ordered so that each builds on the previous ones.
 *
 * @module
 */
import { leaderOf, partitionSides, type Picture } from "../parts/picture.ts";
import { haveSameLog, type Lesson, termAt, unreachableNodes } from "./lesson.ts";
import type { WorldFacts } from "./world.ts";
import { figure8, Script, type Setup } from "./world_scenarios.ts";

/** Makes node 1 the leader, so that the lesson text can refer to the leader by id. */
function ledByNodeOne(setup: Setup): Script {
  return new Script(setup).elect(1).until(({ picture }) =>
    haveVotersConverged(picture, setup.voters)
  );
}

/** True if there are exactly `voters` voters, all with the same non-empty, committed log. */
function haveVotersConverged({ nodes }: Picture, voters: number): boolean {
  const members = nodes.filter(({ isVoter }) => isVoter);
  return members.length === voters && haveSameLog(members) && members[0]!.lastIndex > 0;
}

const elect: Lesson = {
  id: "elect",
  title: "Elect a leader",
  question: "How does a cluster choose its leader?",
  // With this seed, the first leader is not node 3, so the task does not solve itself.
  scenario: { seed: 2, voters: 3, spares: 0, before: [], startMs: 0 },
  notes: [
    {
      text:
        "Raft keeps the same list of commands, the *log*, on several computers, even if some of " +
        "them fail. One node, the *leader*, decides the order of the commands. These three " +
        "nodes start without a leader. Press Play.",
    },
    {
      when: ({ picture }) => picture.nodes.some(({ role }) => role !== "follower"),
      text: "Each node has an *election timer*, shown as the arc around it. The node whose timer " +
        "expires first becomes a *candidate*. It checks whether the others would vote for it (a " +
        "*pre-vote*, added to Raft after the paper). If a majority would, it starts a new " +
        "*term* and requests their votes.",
    },
    {
      when: ({ picture }) => leaderOf(picture) !== undefined,
      text: "Two votes out of three are a *majority*. The new leader sends *heartbeats*, which " +
        "reset the timers of the other nodes. While heartbeats arrive, no node starts an " +
        "election.",
    },
  ],
  goal: {
    task: "Make node 3 the leader.",
    hint:
      "The node whose timer expires first usually wins. Press Start over, select node 3, press " +
      "Expire timer, then press Play. A node rejects candidates for a while after each " +
      "heartbeat. So if there already is a leader, pause and kill it. Kill and start the other " +
      "follower, which makes it forget the heartbeat. Then expire the timer of node 3.",
    isReached: ({ picture }) => leaderOf(picture)?.id === 3,
    conclusion:
      "Node 3 is the leader. Each node has one vote per term, so a term cannot have two leaders. " +
      "If two candidates split the votes, both wait for a random time and try again.",
  },
  paper: { section: "5.2", title: "Leader election" },
};

/** True if the leader has committed a command that at least two unreachable nodes do not have. */
function isCommittedWithoutTwoNodes({ picture, committed }: WorldFacts): boolean {
  const leader = leaderOf(picture);
  return leader?.entries.some(({ index, text }) =>
    index <= leader.commitIndex && committed.includes(text) &&
    unreachableNodes(picture).filter(({ lastIndex }) => lastIndex < index).length >= 2
  ) ?? false;
}

const minority: Lesson = {
  id: "minority",
  title: "Lose a minority",
  question: "How many nodes can fail?",
  get scenario() {
    return ledByNodeOne({ seed: 1, voters: 5, spares: 0 }).scenario();
  },
  notes: [
    {
      text:
        "Node 1 starts as the leader. Press Play and send it a command. The leader appends the " +
        "command to its log and replicates it to the other nodes.",
    },
    {
      when: ({ committed }) => committed.length > 0,
      text: "After a majority (three of five) has stored the entry, it is *committed* and cannot " +
        "be lost. Only then does the leader report success to the client.",
    },
    {
      when: ({ picture }) => unreachableNodes(picture).length > 0,
      text: "An unreachable node does not respond. The leader keeps retrying, but does not wait " +
        "for that node.",
    },
  ],
  goal: {
    task: "Commit a command while two nodes are unreachable.",
    hint:
      "Select a node and kill it, then kill a second one. Send the leader a command and press " +
      "Play. If you killed the leader, wait until a new one is elected.",
    isReached: isCommittedWithoutTwoNodes,
    conclusion:
      "Three of five nodes are enough. Kill a third node and send another command: it does not " +
      "commit, and the leader soon steps down. Raft never acknowledges a write that it could " +
      "lose. Restart the killed nodes and watch them catch up.",
  },
  paper: { section: "5.3", title: "Log replication" },
};

function isHealed(picture: Picture): boolean {
  return partitionSides(picture)[0]?.length === picture.nodes.length;
}

/** The log index of "red", the last command that the lesson itself sends. */
const RED_INDEX = 3;

const heal: Lesson = {
  id: "heal",
  title: "Heal a partition",
  question: "What if the network splits in two?",
  isAboutLogs: true,
  get scenario() {
    return ledByNodeOne({ seed: 1, voters: 5, spares: 0 })
      .act({ type: "propose", node: 1, text: "blue" })
      .until(({ picture }) => picture.nodes.every(({ commitIndex }) => commitIndex === 2))
      .act({ type: "split", nodes: [1, 2] })
      .act({ type: "propose", node: 1, text: "red" })
      .until(({ picture }) => picture.nodes[1]!.lastIndex === RED_INDEX)
      .scenario();
  },
  notes: [
    {
      text:
        "This lesson starts with a partition: nodes 1 and 2 cannot reach the other three. Node 1 " +
        `is still the leader and has just received the command "red". It can replicate that ` +
        "command only to node 2. Press Play.",
    },
    {
      when: ({ picture, hasCutLinks }) =>
        hasCutLinks && (leaderOf(picture)?.id ?? 0) > 2 &&
        partitionSides(picture).some((side) => side.join() === "3,4,5"),
      text: "Nodes 3, 4 and 5 are a majority and have elected a leader in a higher term. While " +
        "the partition lasts, nodes 1 and 2 cannot elect a leader or commit anything. So the " +
        "two sides cannot commit conflicting commands.",
    },
    {
      when: ({ picture }) => isHealed(picture) && (leaderOf(picture)?.term ?? 0) > 1,
      text:
        "The higher term wins: a node that sees it follows the new leader. The leader's entries " +
        "replace conflicting entries that were never committed.",
    },
  ],
  goal: {
    task: "Commit a new command. Then make all five logs the same again.",
    hint: "Wait until node 3, 4 or 5 is the leader, and send it a command. Then heal the network " +
      "and wait for the logs to catch up.",
    isReached: ({ picture, committed }) =>
      isHealed(picture) && haveSameLog(picture.nodes) &&
      picture.nodes[0]!.entries.some(({ index, text }) =>
        index > RED_INDEX && committed.includes(text)
      ),
    conclusion: `All five logs are identical, and no committed entry is missing. If "red" is ` +
      "gone, no guarantee was broken: its client never received an acknowledgement.",
  },
  paper: { section: "5.3", title: "Log replication" },
};

/** The log index at which different nodes have entries from two different terms. */
const DISPUTED_INDEX = 2;

const oldTerm: Lesson = {
  id: "old-term",
  title: "Old-term entries",
  question: "A majority has the entry. Why is it not committed?",
  isAboutLogs: true,
  get scenario() {
    return figure8();
  },
  notes: [
    {
      text: `Find the command "blue" in the logs. Node 1 appended it in term 1 and then crashed. ` +
        `At the start of this lesson, node 1 is the leader again, in term 3, and has just ` +
        `replicated "blue" to a third node. A majority has the entry, but it is not committed yet.`,
    },
    {
      text:
        "At the start, node 5 is unreachable. It was the leader in term 2 and has a different " +
        "entry at that index. A node rejects a candidate whose log ends in an older term than " +
        "its own. The log of node 5 ends in a newer term, so nodes 3 and 4 would vote for it.",
    },
    {
      when: ({ picture }) =>
        picture.nodes.some((node) =>
          node.commitIndex >= DISPUTED_INDEX && termAt(node, DISPUTED_INDEX) === 1
        ),
      text: "Now a majority has an entry from the leader's current term. That entry is " +
        "committed, and so are all entries before it. Node 5 can no longer win an election. " +
        "Press Start over to see the danger.",
    },
  ],
  goal: {
    task: `Show the danger: make "blue" disappear, although a majority has it.`,
    hint: "Before you press Play, kill nodes 1 and 2, and start node 5. Of the three running " +
      "nodes, only node 5 can win the election. Then watch the logs.",
    isReached: ({ picture }) =>
      picture.nodes.filter((node) => termAt(node, DISPUTED_INDEX) === 2).length >= 3,
    conclusion: `Three of five nodes had "blue", and it was still overwritten. This is why a ` +
      "leader counts replicas only for entries from its current term. Older entries are " +
      "committed together with those.",
  },
  paper: { section: "5.4.2", title: "Committing entries from previous terms" },
};

const members: Lesson = {
  id: "members",
  title: "Change the members",
  question: "How do you replace a node without downtime?",
  get scenario() {
    return ledByNodeOne({ seed: 1, voters: 3, spares: 1 })
      .act({ type: "propose", node: 1, text: "blue" })
      .until(({ picture }) => picture.nodes[2]!.commitIndex === 2)
      .act({ type: "kill", node: 3 })
      .scenario();
  },
  notes: [
    {
      text:
        "Node 3 has failed permanently. Two of three nodes are still a majority, but after one " +
        "more failure nothing can be committed. At the start, node 4 is running but is not a " +
        "*member*.",
    },
    {
      when: ({ picture }) => picture.nodes.some(({ id, lastIndex }) => id === 4 && lastIndex > 0),
      text: "The member list is stored in the log too, so all nodes agree on it. A new node " +
        "first receives the log. It becomes a voter after it has caught up.",
    },
    {
      when: ({ picture }) =>
        picture.nodes.some(({ entries }) => entries.some(({ text }) => text === "joint")),
      text: "The *joint* entry starts a transition in which every decision needs a majority of " +
        "the old members and a majority of the new members. So two separate majorities can " +
        "never make conflicting decisions.",
    },
  ],
  goal: {
    task: "Replace node 3 with node 4, so that the members are 1, 2 and 4.",
    hint: "Press Play, select node 4 and add it. After it has become a voter, select node 3 and " +
      "remove it.",
    isReached: ({ voters }) => voters.join() === "1,2,4",
    conclusion: "Node 4 has replaced node 3. Such a change needs no downtime: the cluster serves " +
      "clients whenever a majority of its members is running and connected. " +
      "Now try to remove the leader: it commits its own removal, and then the other nodes elect " +
      "a new leader.",
  },
  paper: { section: "6", title: "Cluster membership changes" },
};

const free: Lesson = {
  id: "free",
  title: "Free play",
  question: "Can you break it?",
  scenario: { seed: 3, voters: 5, spares: 2, before: [], startMs: 0 },
  notes: [
    {
      text: "All actions are available. Try to elect two leaders in one term, to lose a " +
        "committed command, or to make two nodes disagree on one. The page checks every step " +
        "and reports any violation.",
    },
  ],
  goal: null,
  paper: { section: "5.4.3", title: "Safety argument" },
};

export const lessons: readonly Lesson[] = [elect, minority, heal, oldTerm, members, free];
