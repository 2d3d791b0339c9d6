import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Sighting } from "../../src/autopilot/envoy.ts";
import {
  clusterIdOf,
  type FoundingFacts,
  type FoundingStep,
  nextFoundingStep,
} from "../../src/autopilot/founding.ts";
import type { Member } from "../../src/types.ts";
import { type HelloReply, refuseHello } from "../../src/wire/messages/hello.ts";
import type { Newcomer } from "../../src/wire/messages/newcomer.ts";

const addressOf = (number: number) => `10.0.0.${number}:7238`;
const instanceOf = (number: number) => String(number).padStart(32, "0");

function newcomer(number: number, more: Partial<Newcomer> = {}): Newcomer {
  const blank = { knownClusterId: "", founders: [], isWritten: false, restores: false };
  return { instanceId: instanceOf(number), ...blank, ...more };
}

function answering(number: number, more: Partial<HelloReply>): Sighting {
  const address = addressOf(number);
  const reply = { ...refuseHello("notReady", "no id"), clusterName: "c", address, ...more };
  return { address, reply, status: null };
}

function peer(number: number, more: Partial<Newcomer> = {}): Sighting {
  return answering(number, { newcomer: newcomer(number, more) });
}

function foundersOf(...numbers: number[]): Member[] {
  return numbers.map((number, at) => ({
    ...{ id: at + 1, address: addressOf(number), instanceId: instanceOf(number) },
  }));
}

/** The step of the newcomer with the number 2. */
function stepOf(sightings: readonly Sighting[], more: Partial<FoundingFacts> = {}): FoundingStep {
  const own = { address: addressOf(2), own: newcomer(2), failure: null };
  return nextFoundingStep({ clusterName: "c", expect: 3, ...own, sightings, ...more });
}

function waits(step: FoundingStep, reason: RegExp): void {
  assert.match(step.type === "wait" ? step.reason : JSON.stringify(step), reason);
}

const founders = foundersOf(1, 2, 3);
const written = { founders, isWritten: true };
const two = [peer(1), peer(3)];
const silent: Sighting = { address: addressOf(9), reply: null, reason: "timed out" };

describe("nextFoundingStep", () => {
  it("joins a cluster of its name, whatever else it sees or has written", () => {
    const sightings = [...two, silent, answering(4, { clusterId: "ab" })];
    for (const own of [newcomer(2), newcomer(2, written), newcomer(2, { knownClusterId: "cd" })]) {
      assert.deepEqual(stepOf(sightings, { own }), { type: "join", clusterId: "ab" });
    }
  });

  it("founds nothing where it, or another, remembers a cluster", () => {
    const known = { knownClusterId: "ab" };
    waits(stepOf(two, { own: newcomer(2, known) }), /no node of cluster ab .* --restore latest/);
    waits(stepOf([...two, peer(4, known)]), /10.0.0.4:7238 remembers a cluster/);
  });

  it("founds nothing while it does not know who is at every address", () => {
    waits(stepOf([...two, silent]), /10.0.0.9:7238 does not answer.*timed out/);
    waits(stepOf(two, { failure: "cannot look up" }), /cannot look up/);
    const other = answering(4, { clusterName: "d", clusterId: "ab" });
    waits(stepOf([...two, other]), /is a node of cluster "d", not of "c"/);
    waits(stepOf([...two, answering(4, {})]), /founds no cluster: no id/);
    const lost = answering(4, { newcomer: newcomer(4), address: "" });
    waits(stepOf([...two, lost]), /does not know yet where it is reached/);
    waits(stepOf([...two, answering(4, { newcomer: newcomer(2) })]), /has a copy of this/);
  });

  it("founds nothing where it only joins", () => {
    waits(stepOf(two, { expect: null }), /no node of the cluster answers/);
  });

  it("neither waits for a learner without an id, nor counts it", () => {
    const learner = answering(4, { instanceId: instanceOf(4) });
    assert.equal(stepOf([...two, learner]).type, "propose");
    waits(stepOf([peer(1), learner]), /found 2 nodes of 3/);
    const named = answering(4, { instanceId: instanceOf(4), nodeId: 4 });
    waits(stepOf([...two, named]), /founds no cluster/);
  });

  it("counts a data directory once, at however many addresses", () => {
    const again = { ...peer(1), address: "other:7238" };
    const itself = { ...peer(2), address: "own:7238" };
    waits(stepOf([peer(1), again, itself]), /found 2 nodes of 3: 10.0.0.1:7238, 10.0.0.2:7238/);
  });

  it("names the first by their instance ids, numbered as people count addresses", () => {
    const step = stepOf([peer(11), peer(10, { founders: foundersOf(2, 9, 10) }), peer(9)]);
    const named = foundersOf(2, 9, 10);
    assert.deepEqual(step, { type: "propose", founders: named, lacking: [named[1]] });
    waits(stepOf([peer(1)], { expect: 1 }), /found the cluster, which this node joins then/);
  });

  it("takes the list that another has written, and none of another length", () => {
    const list = { founders: foundersOf(2, 3, 4), isWritten: true };
    const step = stepOf([peer(1), peer(3, list), peer(4, list)]);
    assert.deepEqual(step, { type: "propose", founders: list.founders, lacking: [] });
    waits(stepOf([peer(3, list)], { expect: 2 }), /expect 3 founders, and this node 2/);
  });

  it("passes over a written list with one who has written another", () => {
    const open = { founders: foundersOf(2, 3, 4), isWritten: true };
    const step = stepOf([peer(1, written), peer(3, open), peer(4, open)]);
    assert.deepEqual(step, { type: "propose", founders: open.founders, lacking: [] });
  });

  it("founds when all have written the same, or one of them has founded", () => {
    const own = newcomer(2, written);
    assert.deepEqual(stepOf([peer(1, written), peer(3, written)], { own }), { type: "found" });
    waits(stepOf([peer(1, written), peer(3, { founders })], { own }), /3:7238 has not agreed/);
    waits(stepOf([peer(1, written), peer(4), peer(5)], { own }), /3:7238 has not agreed/);
    const born = answering(1, { clusterId: clusterIdOf("c", founders) });
    assert.deepEqual(stepOf([born], { own }), { type: "found" });
  });

  it("has the first founder restore, if all want that", () => {
    const restoring = { ...written, restores: true };
    const sightings = [peer(1, restoring), peer(3, restoring)];
    waits(stepOf(sightings, { own: newcomer(2, restoring) }), /1:7238 restores a backup/);
    waits(stepOf(sightings, { own: newcomer(2, written) }), /has not agreed/);
  });
});

describe("clusterIdOf", () => {
  it("differs for other data directories at the same addresses", () => {
    const others = founders.map((one) => ({ ...one, instanceId: instanceOf(one.id + 3) }));
    assert.notEqual(clusterIdOf("c", others), clusterIdOf("c", founders));
  });
});
