/**
 * Scenarios in which a member of a fleet returns at an awkward moment. Each scenario checks that the
 * right process keeps running, and that the members reconnect without an operator.
 *
 * @module
 */
import { DISCOVERY_MS } from "../../../base/limits.ts";
import { KeyValueClient } from "../../../client/key_value/key_value_client.ts";
import { RemovedError } from "../../../server/node/cluster/removed_error.ts";
import { ClonedNodeError } from "../../../server/node/peers/clone_mark.ts";
import { PropertyViolation } from "../checkers/raft_properties.ts";
import type { Prng } from "../prng.ts";
import type { FleetFaults } from "./fleet_faults.ts";
import type { FleetMachine } from "./fleet_machine.ts";
import type { SimulatedFleet } from "./simulated_fleet.ts";

interface Context {
  readonly fleet: SimulatedFleet;
  /** Supervises the hosts, so that an unexpected exit is a violation. */
  readonly faults: FleetFaults;
  readonly prng: Prng;
}

interface MemberReturnScenario {
  readonly name: string;
  readonly needsSpare: boolean;
  readonly run: (context: Context) => Promise<void>;
}

export const COMEBACKS: readonly MemberReturnScenario[] = [
  { name: "names_swapped", needsSpare: false, run: swapDnsNames },
  { name: "old_process_returns", needsSpare: false, run: returnOldProcess },
  { name: "replaced_voter_returns", needsSpare: true, run: returnDuringReplacement },
  { name: "removed_node_returns", needsSpare: true, run: returnAfterRemoval },
];

/** Long enough for a returning voter to regard its contact with the leader as stable. */
const STALL_MS = 3_000;

/** The longest time for which name records stay wrong. */
const WRONG_RECORDS_MS = 20_000;

/** One host resolves the names of two others to each other, until its records are corrected. */
async function swapDnsNames({ fleet, prng }: Context): Promise<void> {
  const { network } = fleet.world;
  await awaitConnected(fleet);
  const [stale, first, second] = prng.shuffle([...fleet.machines]).map(({ host }) => host) as [
    string,
    string,
    string,
  ];
  const reconnect = async (): Promise<void> => {
    network.reset({ hosts: [stale] });
    await fleet.runFor(DISCOVERY_MS);
  };
  fleet.timeline.add(`${stale} resolves ${first} and ${second} to each other`);
  network.resolve(stale, first, second);
  network.resolve(stale, second, first);
  await reconnect();
  // Members may stay disconnected while the records are wrong, but not after they are corrected.
  const endMs = fleet.world.scheduler.nowMs + WRONG_RECORDS_MS;
  const isOver = (): boolean => isFullyConnected(fleet) || fleet.world.scheduler.nowMs >= endMs;
  await fleet.waitUntil(isOver, "the records are due to be corrected");
  fleet.timeline.add(`the records of ${stale} are corrected`);
  for (const name of [first, second]) network.resolve(stale, name, name);
  // Discovery forgets the addresses of the members that are connected.
  await fleet.runFor(2 * DISCOVERY_MS);
  await reconnect();
  await awaitConnected(fleet);
}

/** A voter is cut off, and is started on another host with its disk. Then the first host returns. */
async function returnOldProcess({ fleet, faults, prng }: Context): Promise<void> {
  const { network } = fleet.world;
  await awaitConnected(fleet);
  const old = prng.pick(votersOf(fleet));
  const { nodeId } = old.identity!;
  const moved = fleet.add();
  fleet.timeline.add(`${old.name} is cut off, and its disk moves to ${moved.name}`);
  fleet.machines = fleet.machines.filter((one) => one !== old);
  const links = { from: [old.host], to: fleet.machines.map(({ host }) => host) };
  network.cut(links);
  old.dns.setListed(old.address, false);
  old.isObserved = false;
  old.onProcessEnd = () => {};
  moved.machine.disk.copyFrom(old.machine.disk);
  faults.supervise(moved);
  await awaitConnected(fleet);
  await writeLargeValues(fleet, 1);
  const { commitIndex } = leaderOf(fleet)!.node!.status();
  await fleet.waitUntil(
    () => (moved.watch?.lastApplied ?? 0) >= commitIndex,
    "the copy has the write",
  );
  // A spare may have replaced the member first. The old process would then join as a new node.
  if (moved.identity!.nodeId !== nodeId) old.crash("power_loss");
  network.mend(links);
  if (!old.isUp) return;
  fleet.timeline.add(`${old.name} is connected again`);
  await awaitExit(fleet, old, ClonedNodeError);
}

/** A voter returns while the leader replaces it, and needs a snapshot to learn of the change. */
async function returnDuringReplacement({ fleet, prng }: Context): Promise<void> {
  await awaitConnected(fleet);
  const leader = leaderOf(fleet)!;
  const followers = votersOf(fleet).filter((one) => one !== leader);
  const away = prng.pick(followers);
  const { nodeId } = away.identity!;
  const paused = away.machine.runtime!.process;
  fleet.timeline.add(`${away.name} is paused`);
  paused.pause();
  const isReachable = () =>
    leader.node!.status().members.some(({ id, reachable }) => id === nodeId && reachable);
  await fleet.waitUntil(() => !isReachable(), "the leader loses the voter");
  await writeLargeValues(fleet, 32);
  await awaitRequest(fleet, leader.node!.triggerSnapshot());
  const isReplacing = () =>
    !fleet.rules.isMember(nodeId) || leaderOf(fleet)?.node?.status().joint === true;
  await fleet.waitUntil(isReplacing, "the replacement begins", { everyMs: 0.25 });
  fleet.timeline.add(`${away.name} resumes, and the disks of the followers stall`);
  for (const one of followers) {
    one.machine.disk.stall(one === away ? STALL_MS - prng.range(0, 600) : STALL_MS);
  }
  paused.resume();
  await fleet.waitUntil(() => away.identity!.nodeId !== nodeId, "the replaced voter has a new id");
}

/** An operator removes a node that is down or paused. Its disk is emptied after it has exited. */
async function returnAfterRemoval({ fleet, faults, prng }: Context): Promise<void> {
  await awaitConnected(fleet);
  const leader = leaderOf(fleet)!;
  const removed = prng.pick(fleet.machines.filter((one) => one !== leader));
  const paused = removed.machine.runtime!.process;
  fleet.timeline.add(`an operator removes ${removed.name}, which is unreachable`);
  removed.onProcessEnd = () => {};
  if (prng.chance(0.5)) paused.pause();
  else removed.crash("power_loss");
  const id = removed.identity!.nodeId;
  await awaitRequest(fleet, leader.node!.client.changeMembership([{ action: "remove", id }]));
  await fleet.runFor(prng.range(0, 5_000));
  if (removed.isUp) paused.resume();
  else removed.start();
  await awaitExit(fleet, removed, RemovedError);
  faults.supervise(fleet.wipe(removed));
}

/** Waits until the process exits with the expected error, and does so again after a restart. */
async function awaitExit(
  fleet: SimulatedFleet,
  machine: FleetMachine,
  expected: typeof ClonedNodeError | typeof RemovedError,
): Promise<void> {
  for (const isRestart of [false, true]) {
    if (isRestart) machine.start();
    await fleet.waitUntil(() => machine.exitReason !== null, `${machine.name} exits`);
    if (machine.exitReason instanceof expected) continue;
    throw new PropertyViolation(
      "Autopilot",
      `${machine.name} exits for another reason: ${machine.exitReason}`,
    );
  }
}

function awaitConnected(fleet: SimulatedFleet): Promise<void> {
  return fleet.waitUntil(() => isFullyConnected(fleet), "all members are connected to each other");
}

/** True if there is a leader, and every host is a member that is connected to all others. */
function isFullyConnected(fleet: SimulatedFleet): boolean {
  return leaderOf(fleet) !== undefined && fleet.machines.every((machine) => {
    const members = machine.node?.status().members ?? [];
    return machine.hasLeader && fleet.isMember(machine) &&
      members.length === fleet.machines.length && members.every(({ reachable }) => reachable);
  });
}

/** Writes values that are large enough to fill log segments, which a snapshot then replaces. */
async function writeLargeValues(fleet: SimulatedFleet, count: number): Promise<void> {
  const store = new KeyValueClient(leaderOf(fleet)!.node!.client);
  const value = new Uint8Array(8 * 1024);
  for (let at = 0; at < count; at += 1) await awaitRequest(fleet, store.put("filler", value));
}

async function awaitRequest(fleet: SimulatedFleet, request: Promise<unknown>): Promise<void> {
  let isDone = false;
  request.then(() => isDone = true, fleet.onError);
  await fleet.waitUntil(() => isDone, "a request completes", { everyMs: 10 });
}

function leaderOf({ machines }: SimulatedFleet): FleetMachine | undefined {
  return machines.find(({ node }) => node?.isLeader);
}

function votersOf(fleet: SimulatedFleet): FleetMachine[] {
  return fleet.configuration!.voters.flatMap((voter) => fleet.machineOf(voter) ?? []);
}
