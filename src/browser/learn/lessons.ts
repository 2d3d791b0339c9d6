/**
 * The lessons, in the order in which they build on each other, and the world where everything may
 * be tried.
 *
 * @module
 */
import { leaderOf, type Picture, sidesOf } from "../parts/picture.ts";
import { awayFromLeader, haveSameLog, type Lesson, termAt } from "./lesson.ts";
import type { WorldFacts } from "./world.ts";
import { type Cast, Director, figure8 } from "./world_scenarios.ts";

/** Node 1 leads from the beginning, so that the words of a lesson can name it. */
function ledByNodeOne(cast: Cast): Director {
  return new Director(cast).elect(1).until(({ picture }) => isSettled(picture, cast.voters));
}

/** Whether so many nodes have the same log, and know that it is committed. */
function isSettled({ nodes }: Picture, voters: number): boolean {
  const members = nodes.filter(({ isVoter }) => isVoter);
  return members.length === voters && haveSameLog(members) && members[0]!.lastIndex > 0;
}

const elect: Lesson = {
  id: "elect",
  title: "Elect a leader",
  question: "Who decides when nobody is in charge?",
  // Its first leader is another one than the task asks for.
  scenario: { seed: 2, voters: 3, spares: 0, before: [], startMs: 0 },
  notes: [
    {
      text:
        "Raft keeps one list of commands, the *log*, the same on several computers, even when " +
        "some of them fail. One node, the *leader*, decides what comes next. These three have " +
        "none yet: press Play.",
    },
    {
      when: ({ picture }) => picture.nodes.some(({ role }) => role !== "follower"),
      text: "Each node has an *election timer*, the arc around it. Where it runs out first, the " +
        "node becomes a *candidate*. It asks whether the others would vote for it (a *pre-vote*, " +
        "which is younger than the paper). If a majority would, it begins a new *term* and asks " +
        "for their votes.",
    },
    {
      when: ({ picture }) => leaderOf(picture) !== undefined,
      text: "Two votes of three are a *majority*. The new leader sends *heartbeats*, which wind " +
        "up the timers of the others again. As long as they come, nobody else stands for election.",
    },
  ],
  goal: {
    task: "Make node 3 the leader.",
    hint:
      "Where a timer runs out first, there the leader is, as a rule. Start over, choose node 3 " +
      "and let its timer expire, then press Play. While a leader is heard, nobody votes for " +
      "another: kill it first, and be faster than the timer of the other node.",
    isReached: ({ picture }) => leaderOf(picture)?.id === 3,
    conclusion:
      "Node 3 leads. A node has one vote in each term, so no term has two leaders. Where " +
      "two candidates take each other's votes, both wait for a random time and try again.",
  },
  paper: { section: "5.2", title: "Leader election" },
};

/** Whether a command is committed that two nodes cannot know of, as nobody reaches them. */
function isCommittedWithoutTwo({ picture, committed }: WorldFacts): boolean {
  const leader = leaderOf(picture);
  return leader?.entries.some(({ index, text }) =>
    index <= leader.commitIndex && committed.includes(text) &&
    awayFromLeader(picture).filter(({ lastIndex }) => lastIndex < index).length >= 2
  ) ?? false;
}

const minority: Lesson = {
  id: "minority",
  title: "Lose a minority",
  question: "How many nodes may fail?",
  get scenario() {
    return ledByNodeOne({ seed: 1, voters: 5, spares: 0 }).scenario();
  },
  notes: [
    {
      text:
        "Node 1 leads. Press Play and send it a command: it puts the command into its log, and " +
        "has the others do the same.",
    },
    {
      when: ({ committed }) => committed.length > 0,
      text: "Once a majority has stored the entry, three of five, it is *committed*: it will not " +
        "be lost any more. Only now does the leader tell its client that all is well.",
    },
    {
      when: ({ picture }) => awayFromLeader(picture).length > 0,
      text: "A dead node does not answer. The leader goes on trying, but does not wait for it.",
    },
  ],
  goal: {
    task: "Commit a command while two nodes are down.",
    hint:
      "Choose a node and kill it, then another. Send the leader a command, and let time pass. " +
      "If you killed the leader itself, wait for the next one.",
    isReached: isCommittedWithoutTwo,
    conclusion:
      "Three of five are enough. Kill a third one and send another command: it waits, and soon " +
      "the leader steps down. Raft would rather keep you waiting than promise what it may lose. " +
      "Start the dead nodes again, and watch them catch up.",
  },
  paper: { section: "5.3", title: "Log replication" },
};

/** Whether all nodes live and reach each other. */
function isWhole(picture: Picture): boolean {
  return sidesOf(picture)[0]?.length === picture.nodes.length;
}

const heal: Lesson = {
  id: "heal",
  title: "Heal a split",
  question: "What if the network falls in two?",
  isAboutLogs: true,
  get scenario() {
    return ledByNodeOne({ seed: 1, voters: 5, spares: 0 })
      .act({ type: "propose", node: 1, text: "blue" })
      .until(({ picture }) => picture.nodes.every(({ commitIndex }) => commitIndex === 2))
      .act({ type: "split", nodes: [1, 2] })
      .act({ type: "propose", node: 1, text: "red" })
      .until(({ picture }) => picture.nodes[1]!.lastIndex === 3)
      .scenario();
  },
  notes: [
    {
      text:
        "A cable was cut: nodes 1 and 2 are on one side, the other three on the other. Node 1 " +
        "still leads, and has just taken the command red, which only node 2 can store as well. " +
        "Press Play.",
    },
    {
      when: ({ picture }) => (leaderOf(picture)?.id ?? 0) > 2,
      text: "The three are a majority, and have elected a leader in a higher term. The two can " +
        "elect nobody and commit nothing: so the sides cannot contradict each other.",
    },
    {
      when: ({ picture }) => isWhole(picture) && (leaderOf(picture)?.term ?? 0) > 1,
      text:
        "The higher term wins: whoever hears of it follows its leader. Entries that were never " +
        "committed make room for those of the leader.",
    },
  ],
  goal: {
    task: "Commit a new command. Then make all five logs the same again.",
    hint: "Wait until one of the three leads, and send it a command. Then heal the network, and " +
      "give the logs a moment.",
    isReached: ({ picture, committed, actions }) =>
      actions.some(({ action }) => action.type === "propose" && committed.includes(action.text)) &&
      isWhole(picture) && haveSameLog(picture.nodes),
    conclusion: "Five equal logs, and nothing that was committed is missing. If red is gone, " +
      "nobody was deceived: its client never heard that it was safe.",
  },
  paper: { section: "5.3", title: "Log replication" },
};

/** The place in the log that two terms claim. */
const DISPUTED_INDEX = 2;

const oldTerm: Lesson = {
  id: "old-term",
  title: "An old entry waits",
  question: "Three of five have it. Why is it not committed?",
  isAboutLogs: true,
  get scenario() {
    return figure8();
  },
  notes: [
    {
      text: "Look at the command blue in the logs. Node 1 took it in term 1, and crashed. Now it " +
        "leads again, in term 3, and has just brought it to a third node. A majority has it. " +
        "Committed? Not yet.",
    },
    {
      text: "Node 5 is down. It led term 2, and has other entries in that place. Nodes vote for " +
        "nobody whose log ends in an older term than their own: nodes 3 and 4 would vote for it.",
    },
    {
      when: ({ committed }) => committed.includes("blue"),
      text: "Now a majority has an entry of the leader's own term. That one counts, and commits " +
        "everything before it: from now on, node 5 cannot win. Start over to see the danger.",
    },
  ],
  goal: {
    task: "Show the danger: make blue disappear, although a majority has it.",
    hint: "Before you press Play, kill nodes 1 and 2, and start node 5. Of the three that are " +
      "left, nobody else can win. Then watch the logs.",
    isReached: ({ picture }) =>
      picture.nodes.filter((node) => termAt(node, DISPUTED_INDEX) === 2).length >= 3,
    conclusion: "Three of five had blue, and it is gone. This is why a leader counts copies only " +
      "for entries of its own term. Older ones are committed along with them.",
  },
  paper: { section: "5.4.2", title: "Committing entries from previous terms" },
};

const members: Lesson = {
  id: "members",
  title: "Change the members",
  question: "How do you replace a node while everything runs?",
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
        "Node 3 is broken for good. Two of three are still a majority, but if one more fails, " +
        "nothing can be committed. Node 4 could help, but is no *member* yet.",
    },
    {
      when: ({ picture }) => picture.nodes.some(({ id, lastIndex }) => id === 4 && lastIndex > 0),
      text: "Who the members are is an entry of the log, too: so all agree on it. A new node " +
        "first gets the log, and votes when it has caught up.",
    },
    {
      when: ({ picture }) =>
        picture.nodes.some(({ entries }) => entries.some(({ text }) => text === "joint")),
      text: "With the entry *joint* old and new members decide together: it takes a majority of " +
        "each. So there is no moment at which two majorities could decide differently.",
    },
  ],
  goal: {
    task: "Replace node 3 by node 4: the members are then 1, 2 and 4.",
    hint: "Press Play, choose node 4 and add it. Once it votes, choose node 3 and remove it.",
    isReached: ({ voters }) => voters.join() === "1,2,4",
    conclusion: "Any one node may fail again, and clients were served all the time. Remove the " +
      "leader next: it sees to its own removal, and then the others elect another one.",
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
      text: "Everything is allowed. Try to get two leaders in one term, to lose a committed " +
        "command, or to have two nodes disagree on one. Each step is checked: should you manage, " +
        "the page says so.",
    },
  ],
  goal: null,
  paper: { section: "5.4.3", title: "Safety argument" },
};

export const lessons: readonly Lesson[] = [elect, minority, heal, oldTerm, members, free];
