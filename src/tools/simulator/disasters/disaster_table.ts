/**
 * The disaster scenarios. Each starts from a healthy cluster. A scenario only injects events and
 * waits for progress. The invariants are checked in disaster_rules.ts.
 *
 * @module
 */
import { FileError } from "../../../base/runtime/runtime.ts";
import { recoverDirectory } from "../../../server/repair/recover_directory.ts";
import { PropertyViolation } from "../checkers/raft_properties.ts";
import { FLEET_DATA_PATH, type FleetMachine } from "../fleet/fleet_machine.ts";
import type { ClusterHistory } from "./disaster_fleet.ts";
import {
  BOOTSTRAP_MS,
  type DisasterPlan,
  RESTORE_AFTER_MS,
  usesDiscovery,
} from "./disaster_plan.ts";
import { PROBE_MS, REACTION_MS } from "./disaster_rules.ts";
import { checkForkedName } from "./forked_name.ts";
import { loseKeys, omitKey, startEmptyWithNewKey } from "./key_disasters.ts";
import { runDrill, startOnCopy } from "./second_site.ts";
import { DisasterSite, NAME_LATE_MS_MAX } from "./site.ts";

/** Long enough for an empty node to join a cluster, if it is going to. */
const JOIN_MS = 3_000;

export interface Disaster {
  /** The name used in the timeline and in the fault counts. */
  readonly name: string;
  readonly appliesTo: (plan: DisasterPlan) => boolean;
  /**
   * Resolves with the cluster if it is healthy enough for another disaster, and otherwise with
   * null.
   */
  readonly inject: (site: DisasterSite, history: ClusterHistory) => Promise<ClusterHistory | null>;
}

const hasRestoreFlag = ({ restore }: DisasterPlan): boolean =>
  restore?.startsWith("--restore") === true;
const allowsNewCluster = ({ restore }: DisasterPlan): boolean =>
  restore === "--restore latest --new";

export const disasters: readonly Disaster[] = [
  {
    name: "one_disk_lost",
    appliesTo: ({ roles, voters }) => voters > 2 || roles.includes("witness"),
    inject: wipeOneVoter,
  },
  { name: "majority_lost", appliesTo: () => true, inject: wipeMajority },
  { name: "all_disks_lost", appliesTo: () => true, inject: wipeAllDisks },
  { name: "store_unmounted", appliesTo: allowsNewCluster, inject: unmountStore },
  { name: "snapshots_unmarked", appliesTo: hasRestoreFlag, inject: keepOnlySnapshotFiles },
  {
    name: "site_cut_off",
    appliesTo: (plan) => usesDiscovery(plan) && hasRestoreFlag(plan),
    inject: cutSiteOff,
  },
  {
    name: "witness_survives",
    appliesTo: (plan) =>
      usesDiscovery(plan) && hasRestoreFlag(plan) && plan.roles.includes("witness"),
    inject: loseAllButWitness,
  },
  { name: "second_installation", appliesTo: usesDiscovery, inject: installSecondCluster },
  { name: "backups_copied", appliesTo: ({ restore }) => restore !== null, inject: startOnCopy },
  { name: "restore_drill", appliesTo: ({ restore }) => restore !== null, inject: runDrill },
  {
    name: "machine_cloned",
    appliesTo: (plan) => usesDiscovery(plan) && plan.voters > 2,
    inject: cloneMachine,
  },
  {
    name: "zone_lost",
    appliesTo: (plan) => usesDiscovery(plan) && plan.voters === 5,
    inject: loseZone,
  },
  { name: "recover_apply", appliesTo: ({ voters }) => voters > 2, inject: recoverFromOneServer },
];

/** One of these precedes the randomly picked disasters if the backups are encrypted. */
export const keyDisasters: readonly Disaster[] = [
  { name: "key_omitted", appliesTo: () => true, inject: omitKey },
  { name: "keys_lost", appliesTo: hasRestoreFlag, inject: loseKeys },
  {
    name: "empty_with_new_key",
    appliesTo: (plan) => plan.formation === "peers" && allowsNewCluster(plan),
    inject: startEmptyWithNewKey,
  },
];

/** May follow if the cluster has survived the randomly picked disasters. */
export const finalDisaster: Disaster = {
  name: "addresses_taken_over",
  appliesTo: (plan) => usesDiscovery(plan) && hasRestoreFlag(plan) && plan.voters > 2,
  inject: takeOverAddresses,
};

function votingServers(site: DisasterSite, history: ClusterHistory): FleetMachine[] {
  const { voters } = history.rules.committedConfiguration!.configuration;
  return site.machines.filter(({ identity }) =>
    !identity?.isWitness && voters.some(({ instanceId }) => instanceId === identity?.instanceId)
  );
}

/**
 * Wipes the disk of one voter. Without discovery, the node has a fixed id, and the cluster rejects
 * it because its disk is empty. In that case the scenario may go on to wipe all other disks.
 */
async function wipeOneVoter(
  site: DisasterSite,
  history: ClusterHistory,
): Promise<ClusterHistory | null> {
  const { fleet, plan, prng } = site.context;
  const voters = votingServers(site, history);
  const emptied = site.wipe([prng.chance(0.5) ? voters[0]! : prng.pick(voters)]);
  await site.start(emptied);
  if (usesDiscovery(plan)) return await site.awaitFullCluster();
  await fleet.runFor(BOOTSTRAP_MS);
  await site.endFaults();
  await site.verifyKeys(history);
  if (!hasRestoreFlag(plan)) return null;
  emptied[0]!.crash("kill");
  site.wipe(site.machines.filter((one) => one !== emptied[0]));
  await site.start(site.machines);
  await fleet.runFor(BOOTSTRAP_MS);
  await site.endFaults();
  for (const one of site.liveClusters) await site.verifyKeys(one);
  return null;
}

/**
 * Wipes the disks of a majority of the voters. The other nodes stay up, or are powered off and
 * return later. They may include promoted spares, which are voters but are not in the `--find`
 * address list.
 */
async function wipeMajority(site: DisasterSite, history: ClusterHistory): Promise<null> {
  const { fleet, plan, prng } = site.context;
  const count = prng.range((plan.voters >> 1) + 1, plan.voters);
  const lost = votingServers(site, history).slice(0, count);
  const down = prng.chance(0.6) ? site.machines.filter((one) => !lost.includes(one)) : [];
  site.powerOff(down);
  await site.start(site.wipe(lost));
  await fleet.runFor(prng.range(0, BOOTSTRAP_MS));
  await site.powerOn(down);
  await site.endFaults();
  await fleet.runFor(BOOTSTRAP_MS);
  for (const one of site.liveClusters) await site.verifyKeys(one);
  return null;
}

async function wipeAllDisks(site: DisasterSite): Promise<ClusterHistory | null> {
  const { fleet, plan, prng } = site.context;
  const mounts = site.wipe(site.machines).flatMap(({ backupMount }) => backupMount ?? []);
  const isUnreachable = prng.chance(0.3);
  for (const mount of mounts) {
    mount.latencyMs = prng.pick([5, 5, 100]);
    if (isUnreachable) mount.state = "unreachable";
  }
  // A node with a fixed id may exit if it cannot read the backup store.
  await site.start(site.machines);
  if (isUnreachable) await fleet.runFor(prng.range(0, BOOTSTRAP_MS));
  for (const mount of mounts) mount.state = "mounted";
  if (isUnreachable) {
    await site.start(site.machines.filter(({ exitReason }) => exitReason !== null));
  }
  if (plan.restore === "neither flag") {
    await fleet.runFor(BOOTSTRAP_MS);
    return null;
  }
  if (isUnreachable && !usesDiscovery(plan)) await restartAfterLateExits(site);
  return await site.awaitFullCluster();
}

/**
 * A node acts on a failed listing only after it has probed its peers. It can therefore exit shortly
 * after the outage of the backup store has ended.
 */
async function restartAfterLateExits(site: DisasterSite): Promise<void> {
  await site.endFaults();
  await site.context.fleet.runFor(PROBE_MS);
  const exitedForOutage = ({ exitReason }: FleetMachine): boolean =>
    exitReason instanceof FileError && exitReason.code === "ETIMEDOUT";
  await site.start(site.machines.filter(exitedForOutage));
}

/**
 * Only the witness survives. New servers restore its cluster, at the old addresses or at new ones.
 * Before that, the witness may discover an unrelated cluster with the same name.
 */
async function loseAllButWitness(site: DisasterSite): Promise<ClusterHistory> {
  const { fleet, plan, prng } = site.context;
  await site.endFaults();
  const at = plan.roles.indexOf("witness");
  const witness = site.machines.find(({ identity }) => identity?.isWitness)!;
  const lost = site.machines.filter((one) => one !== witness);
  const provision = (on: DisasterSite): FleetMachine[] => {
    const machines = on.provision();
    fleet.retire(machines[at]!);
    return machines.toSpliced(at, 1);
  };
  const keepsAddresses = prng.chance(0.5);
  if (!keepsAddresses) { for (const one of lost) fleet.retire(one); }
  const servers = keepsAddresses ? site.wipe(lost) : provision(site);
  if (allowsNewCluster(plan) && !keepsAddresses) {
    const other = new DisasterSite(site.context);
    const strangers = provision(other);
    await other.start(strangers);
    await fleet.waitUntil(
      () => other.liveClusters.length > 0,
      "the unrelated cluster has a leader",
    );
    witness.resolver.list = strangers.map(({ address }) => address);
    await fleet.runFor(BOOTSTRAP_MS);
    for (const one of strangers) fleet.retire(one);
  }
  witness.resolver.list = servers[0]!.resolver.list;
  await site.start(servers);
  return await site.awaitFullCluster();
}

/**
 * Wipes all disks while the backup store is unmounted, so an empty cluster may start. Then mounts
 * the store and wipes all disks again. This time the nodes must restore the original cluster's
 * backups.
 */
async function unmountStore(site: DisasterSite): Promise<null> {
  const { fleet } = site.context;
  const mounts = site.wipe(site.machines).flatMap(({ backupMount }) => backupMount ?? []);
  for (const mount of mounts) mount.state = "unmounted";
  await site.start(site.machines);
  await site.writeKey(await site.awaitFullCluster());
  for (const mount of mounts) mount.state = "mounted";
  await fleet.runFor(REACTION_MS + 1_000);
  await site.start(site.wipe(site.machines));
  await site.awaitFullCluster();
  return null;
}

async function keepOnlySnapshotFiles(site: DisasterSite): Promise<null> {
  const emptied = site.wipe(site.machines);
  const { files } = site.store;
  for (const name of [...files.keys()]) if (!name.endsWith(".snapshot")) files.delete(name);
  await site.start(emptied);
  await site.context.fleet.runFor(BOOTSTRAP_MS);
  await site.endFaults();
  for (const one of site.liveClusters) await site.verifyKeys(one);
  return null;
}

/**
 * The site loses power or network connectivity, and new hosts take over its DNS name. Later the old
 * hosts return.
 */
async function cutSiteOff(site: DisasterSite, history: ClusterHistory): Promise<null> {
  const { fleet, faults, prng } = site.context;
  await site.endFaults();
  const olds = site.machines;
  for (const { address } of olds) site.dns.setListed(address, false);
  const added = site.provision();
  const isPowerOff = prng.chance(0.5);
  // A restore takes longer during a partition, because every probe must time out.
  const longMs = isPowerOff ? BOOTSTRAP_MS : 2 * BOOTSTRAP_MS;
  const downMs = prng.chance(0.7) ? longMs : prng.range(0, RESTORE_AFTER_MS);
  if (isPowerOff) site.powerOff(olds);
  else faults.partition(added, downMs);
  // No restore happens while the old hosts keep writing backups.
  const mounts = prng.chance(0.5) ? olds.flatMap(({ backupMount }) => backupMount ?? []) : [];
  for (const mount of mounts) mount.state = "unreachable";
  await site.start(added);
  await fleet.runFor(downMs);
  for (const mount of mounts) mount.state = "mounted";
  if (isPowerOff) await site.powerOn(olds);
  else for (const { address } of olds) site.dns.setListed(address, true);
  await fleet.runFor(REACTION_MS + 10_000);
  for (const one of new Set([history, ...site.liveClusters])) await site.verifyKeys(one);
  if (site.liveClusters.length < 2) return null;
  await checkForkedName(site);
  await addHostToSplitBrain(site);
  if (prng.chance(0.3)) {
    await site.start(site.wipe(site.machines));
    await fleet.runFor(BOOTSTRAP_MS);
    return null;
  }
  await endSplitBrain(site);
  return null;
}

/** Powers off one side of a fork. The other side must then issue higher fencing tokens. */
async function endSplitBrain(site: DisasterSite): Promise<void> {
  const { fleet, prng } = site.context;
  // The older cluster has the lower revisions, so keep it more often.
  const [kept, dropped] =
    (prng.chance(0.75) ? site.liveClusters : site.liveClusters.toReversed()) as [
      ClusterHistory,
      ClusterHistory,
    ];
  const token = await site.writeKey(dropped);
  site.powerOff(site.machines.filter((one) => fleet.historyOf(one) === dropped));
  if (prng.chance(0.3)) {
    const restarted = site.machines;
    site.powerOff(restarted);
    await site.powerOn(restarted);
  }
  await fleet.runFor(REACTION_MS + 1_000);
  const next = await site.writeKey(kept);
  if (next > token) return;
  throw new PropertyViolation("Token after fork", `${kept.name} issues ${next} after ${token}`);
}

/**
 * One voter returns after an automatically restored cluster has taken over the addresses of the
 * voter's peers.
 */
async function takeOverAddresses(site: DisasterSite, history: ClusterHistory): Promise<null> {
  const { fleet, prng } = site.context;
  await site.endFaults();
  const survivor = prng.pick(votingServers(site, history));
  const lost = site.machines.filter((one) => one !== survivor);
  for (const machine of site.machines) fleet.retire(machine);
  await site.start(site.provision(lost.map(({ host }) => host)));
  await site.awaitFullCluster();
  await site.powerOn([survivor]);
  await fleet.runFor(BOOTSTRAP_MS);
  return null;
}

/** Temporarily adds an empty host that discovers both clusters of a split brain. */
async function addHostToSplitBrain(site: DisasterSite): Promise<void> {
  const { fleet, faults, rules } = site.context;
  const { machines } = site;
  const { command, resolver } = machines[0]!;
  const added = fleet.add({ command, dns: site.dns });
  added.resolver.list = resolver.list && machines.map(({ address }) => address);
  added.backupMount = site.newMount();
  await fleet.runFor(NAME_LATE_MS_MAX);
  rules.onStart(faults.supervise(added));
  await fleet.runFor(JOIN_MS);
  fleet.retire(added);
}

/**
 * Starts a second installation with the same cluster name. It reuses an address that is still in
 * the first installation's DNS record.
 */
async function installSecondCluster(site: DisasterSite, history: ClusterHistory): Promise<null> {
  const { fleet, prng } = site.context;
  await site.endFaults();
  const gone = prng.pick(site.machines);
  site.powerOff([gone]);
  const second = new DisasterSite(site.context);
  // The new nodes do not create a cluster while the stale DNS record makes the first installation
  // connect to them.
  const staleMs = prng.range(0, 2 * BOOTSTRAP_MS);
  fleet.world.scheduler.schedule(() => {
    site.dns.setListed(gone.address, false);
    for (const { resolver } of site.machines) {
      resolver.list &&= resolver.list.filter((address) => address !== gone.address);
    }
  }, staleMs);
  await second.bootstrapCluster(second.provision([gone.host]));
  await fleet.runFor(NAME_LATE_MS_MAX);
  if (site.liveClusters.includes(history)) await site.verifyKeys(history);
  return null;
}

async function cloneMachine(site: DisasterSite, history: ClusterHistory): Promise<ClusterHistory> {
  const { fleet, prng } = site.context;
  await site.endFaults();
  const original = prng.pick(votingServers(site, history));
  const clone = fleet.add({ command: original.command, dns: site.dns });
  clone.machine.disk.copyFrom(original.machine.disk);
  clone.resolver.list = original.resolver.list;
  clone.backupMount = original.backupMount && site.newMount();
  fleet.clones.add(clone);
  await site.start([clone]);
  await fleet.waitUntil(() => clone.exitReason !== null, "the clone exits");
  fleet.retire(clone);
  return await site.awaitFullCluster();
}

async function loseZone(site: DisasterSite, history: ClusterHistory): Promise<ClusterHistory> {
  const lost = site.context.prng.shuffle(votingServers(site, history)).slice(0, 2);
  await site.start(site.wipe(lost));
  return await site.awaitFullCluster();
}

/**
 * Powers off all voting servers, and recovers the cluster from one of them as an operator would.
 * Learners and spares keep running.
 */
async function recoverFromOneServer(site: DisasterSite, history: ClusterHistory): Promise<null> {
  const { fleet, prng } = site.context;
  await site.endFaults();
  const voters = votingServers(site, history);
  const survivor = prng.pick(voters);
  site.powerOff(voters);
  const { nodeId, clusterId: confirm } = survivor.identity!;
  const runtime = survivor.machine.boot(survivor.host);
  await site.runUntilSettled(recoverDirectory(runtime, { path: FLEET_DATA_PATH, nodeId, confirm }));
  survivor.crash("kill");
  await site.powerOn([survivor]);
  // A witness with discovery may join the recovered cluster instead.
  const hasLeft = (one: FleetMachine): boolean =>
    !one.isUp || (one.identity?.isWitness === true && fleet.historyOf(one) !== history);
  const isAlone = (): boolean => site.machines.every((one) => one === survivor || hasLeft(one));
  await fleet.waitUntil(() => history.successor !== null && isAlone(), "the old members exit");
  await site.verifyKeys(history.successor!);
  return null;
}
