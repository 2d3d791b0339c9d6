import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { perform, sendAction } from "../../../src/tools/browser/learn/user_actions.ts";
import { leaderOf } from "../../../src/tools/browser/parts/picture.ts";
import { lessons } from "../../../src/tools/browser/learn/lessons.ts";
import { LearnSession } from "../../../src/tools/browser/learn/learn_session.ts";
import { Tape, tapeFromText } from "../../../src/tools/browser/learn/tape.ts";

function open(id: string): LearnSession {
  const lesson = lessons.find((lesson) => lesson.id === id)!;
  return new LearnSession(lesson, new Tape(lesson.scenario));
}

function passUntil(session: LearnSession, isSo: () => boolean): void {
  for (let turn = 0; turn < 1_000 && !isSo(); turn++) session.advance(50);
  assert(isSo());
}

function leads(session: LearnSession, isOne: (id: number) => boolean = () => true) {
  return () => isOne(leaderOf(session.facts.picture)?.id ?? 0);
}

describe("the interactive Raft lessons", () => {
  for (const { id, goal } of lessons) {
    it(`the ${id} lesson is not solved by waiting`, () => {
      const session = open(id);
      session.advance(20_000);
      assert.equal(session.isSolved, false);
      assert.equal(session.facts.violation, null);
      assert.equal(goal === null, id === "free");
    });
  }

  it("the `elect` lesson is solved when node 3 becomes leader", () => {
    const session = open("elect");
    passUntil(session, leads(session, (id) => id > 0));
    session.act({ type: "kill", node: session.node });
    session.advance(1_500);
    session.act({ type: "expire", node: 3 });
    passUntil(session, () => session.isSolved);
  });

  it("the hint of the `elect` lesson works at any time after the first election", () => {
    for (let delayMs = 0; delayMs < 1_500; delayMs += 70) {
      const session = open("elect");
      passUntil(session, leads(session, (id) => id > 0));
      session.advance(delayMs);
      const follower = session.node === 1 ? 2 : 1;
      for (const node of [session.node, follower]) session.act({ type: "kill", node });
      session.act({ type: "restart", node: follower });
      session.act({ type: "expire", node: 3 });
      session.advance(1_000);
      assert(session.isSolved, `after ${delayMs} ms`);
    }
  });

  it("the `minority` lesson is solved by committing a command while two nodes are down", () => {
    const session = open("minority");
    for (const node of [2, 3]) session.act({ type: "kill", node });
    session.act({ type: "propose", node: 1, text: "x" });
    assert(!session.isSolved);
    passUntil(session, () => session.isSolved);
  });

  it("the `minority` lesson is also solved with a partition and a new leader", () => {
    const session = open("minority");
    session.act({ type: "split", nodes: [1, 2] });
    passUntil(session, leads(session, (id) => id > 2));
    session.act({ type: "propose", node: session.node, text: "x" });
    passUntil(session, () => session.isSolved);
  });

  it("the `heal` lesson is solved once a new command is committed and all five logs are equal", () => {
    const session = open("heal");
    passUntil(session, leads(session, (id) => id > 2));
    session.act({ type: "propose", node: session.node, text: "c" });
    session.advance(2_000);
    assert(!session.isSolved);
    session.act({ type: "heal" });
    passUntil(session, () => session.isSolved);
    assert.deepEqual(session.facts.committed, ["blue", "c"]);
  });

  it("the `heal` lesson is not solved by healing the partition alone, without proposing a new command", () => {
    const session = open("heal");
    session.act({ type: "heal" });
    session.advance(5_000);
    assert.deepEqual([session.facts.committed, session.isSolved], [["blue", "red"], false]);
  });

  it("the `heal` lesson does not count a rejected command that has the text of a committed one", () => {
    for (const text of ["blue", "red"]) {
      const session = open("heal");
      session.act({ type: "propose", node: 3, text });
      session.act({ type: "heal" });
      session.advance(5_000);
      assert.deepEqual([session.facts.committed, session.isSolved], [["blue", "red"], false]);
    }
  });

  it("the `old-term` lesson is solved when node 5 overwrites the old-term entry, even after a delay", () => {
    for (const hesitationMs of [0, 30, 1_000]) {
      const session = open("old-term");
      assert.deepEqual(session.facts.committed, []);
      for (const node of [1, 2]) session.act({ type: "kill", node });
      session.advance(hesitationMs);
      session.act({ type: "restart", node: 5 });
      passUntil(session, () => session.isSolved);
      session.act({ type: "propose", node: 5, text: "blue" });
      session.advance(3_000);
      const noteText = [...session.revealedNotes].map(({ text }) => text).join();
      assert.doesNotMatch(noteText, /Node 5 can no longer win/);
    }
  });

  it("in the `old-term` lesson, the old entry is committed once an entry of the new term follows it", () => {
    const session = open("old-term");
    session.advance(3_000);
    assert.deepEqual(session.facts.committed, ["blue"]);
  });

  it("the `members` lesson is solved by adding one node and removing another, in either order", () => {
    for (const types of [["add", "remove"], ["remove", "add"]] as const) {
      const session = open("members");
      for (const type of types) {
        session.act({ type, node: type === "add" ? 4 : 3 });
        session.advance(5_000);
      }
      assert.deepEqual(session.facts.voters, [1, 2, 4]);
      assert(session.isSolved);
    }
  });
});

describe("LearnSession", () => {
  it("includes all of the user's actions in a shared link, even if the session was rewound to before them", () => {
    const session = open("minority");
    session.advance(1_000);
    session.act({ type: "kill", node: 1 });
    session.seek(0);
    const shared = new LearnSession(session.lesson, tapeFromText(session.tape.toText()));
    assert.equal(shared.facts.actions.length, 0);
    assert.deepEqual(shared.actions, session.actions);
    assert.equal(shared.actions.length, 1);
  });

  it("shows only messages in flight, not queued ones", () => {
    const session = open("minority");
    for (let sent = 0; sent < 100; sent++) perform(sendAction, session);
    session.advance(500);
    const { length } = session.facts.picture.messages;
    assert(length > 0 && length < 30, `${length} messages`);
  });

  it("keeps a node selected after the user kills it, even when another node becomes the leader", () => {
    const session = open("minority");
    session.act({ type: "kill", node: session.node });
    passUntil(session, leads(session, (id) => id > 1));
    assert.equal(session.node, 1);
  });

  it("keeps the draft command if the selected node rejects it", () => {
    const session = open("minority");
    session.selectedNodeId = 2;
    session.draftCommand = "blue";
    perform(sendAction, session);
    assert.equal(session.command, "blue");
    session.selectedNodeId = 1;
    perform(sendAction, session);
    assert.equal(session.command, "x=3");
    assert.match(session.facts.events.at(-1)!.text, /Node 1 appends "blue"/);
  });

  it("accumulates time steps shorter than a millisecond, and does not send an empty command", () => {
    const session = open("minority");
    const { nowMs } = session.facts;
    for (let frame = 0; frame < 100; frame++) session.advance(0.25);
    assert.equal(session.facts.nowMs, nowMs + 25);
    session.draftCommand = " ";
    perform(sendAction, session);
    assert.deepEqual(session.actions, []);
  });
});
