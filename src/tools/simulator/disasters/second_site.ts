/**
 * The disaster scenarios in which a second installation has a copy of the first one's backups,
 * while the first one keeps running.
 *
 * @module
 */
import { isDrillId } from "../../../base/drill_id.ts";
import { backupsInListing } from "../../../server/backup/destination/backup_names.ts";
import { PropertyViolation } from "../checkers/raft_properties.ts";
import type { FleetCommand, FleetMachine } from "../fleet/fleet_machine.ts";
import type { ClusterHistory } from "./disaster_fleet.ts";
import { BACKUP_EVERY_MS, RESTORE_AFTER_MS } from "./disaster_plan.ts";
import { DisasterSite } from "./site.ts";

/**
 * Starts a second installation on a copy of the backups. The second installation has the same
 * cluster name. Whatever its restore flags are, its nodes must neither join the original cluster
 * nor create another one.
 */
export async function startOnCopy(
  site: DisasterSite,
  history: ClusterHistory,
): Promise<ClusterHistory> {
  const { fleet, prng } = site.context;
  const second = await siteWithCopiedBackups(site, history);
  const machines = second.provision();
  const flags = prng.pick([{}, { restoreAfterMs: 0 }, { restoreLatest: false, allowNew: true }]);
  setBackupFlags(machines, flags);
  await second.start(machines);
  await fleet.runFor(RESTORE_AFTER_MS + 4_000);
  for (const machine of machines) {
    const own = fleet.historyOf(machine);
    if (own !== undefined) {
      const message = `${machine.name} has only a copy of the backups, and runs in ${own.name}`;
      throw new PropertyViolation("Own installation", message);
    }
    fleet.retire(machine);
  }
  return await site.awaitFullCluster();
}

/**
 * Starts a second installation as a drill. It must get the data of the latest backup, and must
 * neither connect to the original cluster nor change the backups, also after a restart.
 */
export async function runDrill(
  site: DisasterSite,
  history: ClusterHistory,
): Promise<ClusterHistory> {
  const { fleet, faults, plan, prng } = site.context;
  const drill = await siteWithCopiedBackups(site, history);
  const fail = (message: string): void => fleet.onError(new PropertyViolation("Drill", message));
  drill.store.onWrite = drill.store.onRemove = (name) => fail(`the drill changes ${name}`);
  const has = ({ machines }: DisasterSite, name: string): boolean =>
    machines.some(({ host }) => host === name);
  fleet.world.network.onConnect = (from, to) => {
    if (has(drill, from) && has(site, to)) fail(`${from} connects to the original at ${to}`);
  };
  const machines = drill.provision();
  for (const one of machines) {
    one.command = { ...one.command, node: { ...one.command.node, clusterName: "drill" } };
  }
  const restoreFrom = fleet.leaderOf(history)!.identity!.clusterName;
  setBackupFlags(machines, { restoreFrom, restoreLatest: true, allowNew: false });
  faults.isCalm = !plan.hasFaults;
  await drill.start(machines);
  const restored = await drill.awaitFullCluster();
  if (!isDrillId(restored.clusterId)) fail(`${restored.name} is not marked as a drill`);
  for (const key of history.expectedKeys.keys()) restored.expectedKeys.set(key, 0);
  if (prng.chance(0.5)) setBackupFlags(drill.machines, { restoreFrom: undefined });
  for (const machine of drill.machines) faults.crash(machine, "kill");
  await drill.awaitFullCluster();
  await fleet.runFor(2 * BACKUP_EVERY_MS);
  for (const { name, node } of fleet.machines) {
    if (node?.status().forkedClusterIds?.length) fail(`${name} raises the fork alarm`);
  }
  for (const machine of drill.machines) fleet.retire(machine);
  return await site.awaitFullCluster();
}

/** Returns a site without hosts. Its copy of the backups has all keys of `history`. */
async function siteWithCopiedBackups(
  site: DisasterSite,
  history: ClusterHistory,
): Promise<DisasterSite> {
  const { fleet } = site.context;
  await site.awaitFullCluster();
  const lastIndex = Math.max(...history.expectedKeys.values());
  const hasAllKeys = (): boolean =>
    backupsInListing([...site.store.files.keys()].map((name) => ({ name, bytes: 0 }))).some((one) =>
      one.isVerified && one.clusterId === history.clusterId && one.index >= lastIndex
    );
  await fleet.waitUntil(
    () => hasAllKeys() && site.liveClusters.includes(history),
    "a backup has all keys",
  );
  const second = new DisasterSite(site.context);
  if (site.keyNumbers !== null) second.setKeys(site.keyNumbers);
  for (const [name, bytes] of site.store.files) second.store.files.set(name, bytes);
  return second;
}

function setBackupFlags(
  machines: readonly FleetMachine[],
  flags: Partial<NonNullable<FleetCommand["backups"]>>,
): void {
  for (const machine of machines) {
    const { command, command: { backups } } = machine;
    if (backups !== undefined) machine.command = { ...command, backups: { ...backups, ...flags } };
  }
}
