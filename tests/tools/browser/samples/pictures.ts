/**
 * Sample cluster states that cover the cases that the drawings can show.
 *
 * @module
 */
import type {
  DrawnMessage,
  DrawnNode,
  Picture,
} from "../../../../src/tools/browser/parts/picture.ts";

type NodeDetails = Partial<DrawnNode> & Pick<DrawnNode, "role">;

/** Builds a node with one log entry per digit of `terms`. By default all entries are committed. */
function node(id: number, terms: string, { role, ...details }: NodeDetails): DrawnNode {
  const first = details.firstIndex ?? 1;
  const texts = ["new term", "x=1", "y=2", "x=3"];
  const entries = Array.from(terms, (term, i) => ({
    index: first + i,
    term: Number(term),
    text: i > 0 && terms[i] === terms[i - 1] ? texts[i % 4]! : texts[0]!,
  }));
  const lastIndex = first + entries.length - 1;
  const isTimed = role !== "leader" && role !== "unreachable";
  return {
    id,
    role,
    note: "",
    term: entries.at(-1)?.term ?? 1,
    votedFor: null,
    timer: isTimed ? { leftMs: 700 + 400 * (id % 5), durationMs: 2500 } : null,
    isVoter: role !== "learner",
    firstIndex: first,
    lastIndex,
    commitIndex: lastIndex,
    entries,
    reaches: [1, 2, 3, 4, 5, 6, 7, 8, 9],
    ...details,
  };
}

/** Builds messages with staggered send times that are all in flight at 1,000 ms. */
function messages(
  ...all: readonly [from: number, to: number, kind: DrawnMessage["kind"], isLost?: true][]
): DrawnMessage[] {
  return all.map(([from, to, kind, isLost = false], i) => {
    const sentMs = 100 + 170 * (i % 5);
    return { key: `${i}`, from, to, kind, text: "", sentMs, arrivesMs: sentMs + 1000, isLost };
  });
}

function row(count: number, terms: string, leader: number): DrawnNode[] {
  return Array.from({ length: count }, (_, i) => {
    const role = i + 1 === leader ? "leader" : "follower";
    return node(i + 1, terms, { role, votedFor: leader });
  });
}

const nodes: Readonly<Record<string, readonly DrawnNode[]>> = {
  healthy: [
    node(1, "1122333", { role: "follower", commitIndex: 6, votedFor: 3 }),
    node(2, "1122333", { role: "follower", commitIndex: 6, votedFor: 3 }),
    node(3, "11223333", { role: "leader", commitIndex: 7, votedFor: 3 }),
    node(4, "112233", { role: "follower", votedFor: 3 }),
    node(5, "11223", { role: "follower" }),
  ],
  election: [
    node(1, "11223", { role: "unreachable", note: "killed" }),
    node(2, "11223", { role: "follower", term: 4, votedFor: 4 }),
    node(3, "11223", { role: "candidate", term: 4, votedFor: 3 }),
    node(4, "11223", { role: "candidate", term: 4, votedFor: 4 }),
    node(5, "1122", { role: "follower", term: 3 }),
  ],
  split: [
    node(1, "112233", { role: "leader", commitIndex: 4, reaches: [2] }),
    node(2, "112233", { role: "follower", commitIndex: 4, reaches: [1] }),
    node(3, "1122444", { role: "follower", commitIndex: 6, reaches: [4, 5] }),
    node(4, "1122444", { role: "leader", reaches: [3, 5] }),
    node(5, "1122444", { role: "follower", commitIndex: 6, reaches: [3, 4] }),
  ],
  "three sides": [
    node(1, "112", { role: "follower", reaches: [3] }),
    node(2, "112", { role: "candidate", term: 9, votedFor: 2, reaches: [] }),
    node(3, "112", { role: "follower", reaches: [1] }),
    node(4, "112", { role: "follower", reaches: [5] }),
    node(5, "112", { role: "follower", reaches: [4] }),
  ],
  "all alone": row(5, "11", 3).map((one) => ({ ...one, reaches: [], term: 10 + one.id })),
  one: row(1, "111", 1),
  "two, one learns": [
    node(1, "1112", { role: "leader" }),
    node(2, "11", { role: "learner" }),
  ],
  "three, one paused": [
    ...row(2, "1112", 2),
    node(3, "11", { role: "unreachable", note: "paused" }),
  ],
  "nine with long logs": row(9, "111223344556677889", 2).map((one) => ({
    ...one,
    term: 12_345,
    firstIndex: 1_000_000,
    lastIndex: one.lastIndex + 1_234_566,
    commitIndex: 1_234_580,
    entries: one.entries.map((entry) => ({ ...entry, index: entry.index + 1_234_566, text: "" })),
  })),
  "nine, one alone": row(9, "11122", 2).map((one) => ({
    ...one,
    role: one.id === 5 ? "leader" : one.role,
    reaches: one.id === 5 ? [] : [1, 2, 3, 4, 6, 7, 8, 9],
  })),
};

const traffic: Readonly<Record<string, readonly DrawnMessage[]>> = {
  healthy: messages(
    [3, 1, "entries"],
    [3, 2, "heartbeat"],
    [4, 3, "answer"],
    [3, 5, "snapshot"],
    [3, 4, "entries"],
    [1, 3, "answer"],
    [3, 5, "other", true],
  ),
  election: messages([3, 2, "vote"], [3, 5, "vote"], [2, 4, "answer"], [4, 1, "vote", true]),
  split: messages([1, 2, "heartbeat"], [1, 4, "heartbeat", true], [4, 3, "entries"]),
};

export const pictures: Readonly<Record<string, Picture>> = Object.fromEntries(
  Object.entries(nodes).map(([name, drawn]) => [
    name,
    { nowMs: 1000, nodes: drawn, messages: traffic[name] ?? [] },
  ]),
);
