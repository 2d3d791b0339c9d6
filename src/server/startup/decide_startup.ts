/**
 * The startup decision: whether a node resumes, joins, bootstraps, restores, waits or refuses.
 * It is a pure function. The CLI, the library and the simulator gather its facts and act on it.
 *
 * An empty node asks these questions in order:
 *
 * 1. Is a cluster running that this node was pointed at? It joins that cluster. If there are two,
 *    it waits.
 * 2. What would a new cluster start with: nothing, or the latest backup? (`choose_origin.ts`)
 * 3. Could the cluster be alive although no member has responded? Then it waits.
 * 4. Which node creates the cluster? (`listed_creator.ts`, `discovered_members.ts`)
 *
 * docs/reference/failure-scenarios.md lists the forks that these rules cannot prevent.
 *
 * @module
 */
import type { ClusterId } from "../../base/types.ts";
import { chooseOrigin, type Origin } from "./choose_origin.ts";
import { clusterIdOf, deriveClusterId } from "./cluster_id.ts";
import { agreeOnMembers, completeAgreement } from "./discovered_members.ts";
import { chooseCreator } from "./listed_creator.ts";
import {
  type SeenCluster,
  type StartupDecision,
  type StartupReason,
  wait,
} from "./startup_decision.ts";
import {
  type EmptyNodeFacts,
  type Probe,
  recordedClusters,
  type StartupFacts,
} from "./startup_facts.ts";

export function decideStartup(given: StartupFacts): StartupDecision {
  const { options: { formation }, directory, backups } = given;
  if (directory.kind === "member") return { action: "resume" };
  if (formation.kind === "existing") return { action: "refuse", reason: { code: "no_formation" } };
  // Without a destination there is nothing to probe for. A list of peers is safe by itself, because
  // every listed node must accept the new cluster.
  if (backups === null && formation.kind === "bootstrap") return bootstrap("alone");
  if (backups === null && formation.kind === "peers") return bootstrap("listed");
  const facts = { ...given, directory };
  return decideOnRunningCluster(facts) ?? decideOnNewCluster(facts);
}

/** Returns null if no cluster that this node may join is running. */
function decideOnRunningCluster(facts: EmptyNodeFacts): StartupDecision | null {
  const { options: { clusterName, formation }, directory: { own }, probes, backups } = facts;
  if (formation.kind === "find" && own.isWritten && !own.restores) {
    const agreedId = clusterIdOf(clusterName, own.founders);
    if (probes.some((probe) => clusterIdAt(probe) === agreedId)) return bootstrap("agreed");
  }
  const members = probes.filter((probe) => probe.result.kind === "member" && isOwn(probe, facts));
  const clusters = distinctClusters(members);
  const [cluster] = clusters;
  if (clusters.length > 1) return wait({ code: "two_clusters", clusters });
  if (cluster === undefined) {
    return formation.kind === "join" ? { action: "join", clusterId: null } : null;
  }
  const isConfigured = members.some(({ source }) => source === "configured");
  if (formation.kind === "peers" && isConfigured) {
    // The other peers may have counted this directory before it crashed. If they have not, they
    // reject it and report how to rejoin.
    const wasCounted = facts.directory.formingClusterId === cluster.clusterId;
    const isListed = cluster.clusterId === deriveClusterId(clusterName, formation.peers);
    if (wasCounted || (isListed && !backups?.wantsLatest)) return bootstrap("listed");
  }
  const isRemembered = own.knownClusterId === cluster.clusterId;
  if (insistsOnEmpty(backups) && mayCreate(facts) && !isConfigured && !isRemembered) {
    return stop(facts, { code: "cluster_alive", ...cluster });
  }
  return { action: "join", clusterId: cluster.clusterId };
}

function decideOnNewCluster(facts: EmptyNodeFacts): StartupDecision {
  const { options: { formation, address }, directory: { own }, discoveryFailure } = facts;
  const foreign = findForeignCluster(facts);
  if (foreign !== null) return wait(foreign);
  if (discoveryFailure !== null) {
    return wait({ code: "discovery_failed", detail: discoveryFailure });
  }
  if (address === null) return wait({ code: "no_address" });
  if (!mayCreate(facts)) return wait(findLostCluster(facts, "empty") ?? { code: "no_member" });
  // Another initial member may have created the empty cluster already, so this commitment is final.
  if (formation.kind === "find" && own.isWritten && !own.restores && own.knownClusterId === "") {
    return completeAgreement(facts);
  }
  const origin = chooseOrigin(facts);
  if (typeof origin !== "string") return stopForOrigin(facts, origin);
  const untrusted = findUntrusted(facts, origin);
  if (untrusted !== null) return stop(facts, untrusted);
  const obstacle = findLostCluster(facts, origin) ?? findUnreachable(facts, origin);
  if (obstacle !== null) return wait(obstacle);
  if (formation.kind === "find") {
    return agreeOnMembers(facts, { origin, address, expect: formation.expect! });
  }
  if (formsFromList(facts, origin)) return bootstrap("listed");
  return chooseCreator(facts, { origin, address });
}

/** True for `--new` without `--restore`. */
function insistsOnEmpty(backups: StartupFacts["backups"]): boolean {
  return backups !== null && backups.mayBeNew && !backups.wantsLatest;
}

function mayCreate({ options: { formation } }: EmptyNodeFacts): boolean {
  return formation.kind === "find" ? formation.expect !== null : formation.kind !== "join";
}

/** True if the node was pointed at the probed cluster. Being dialed by a cluster is not enough. */
function isOwn(probe: Probe, { directory, backups }: EmptyNodeFacts): boolean {
  const clusterId = clusterIdAt(probe);
  return probe.source === "configured" || clusterId === directory.own.knownClusterId ||
    recordedClusters(backups).some((cluster) => cluster.clusterId === clusterId);
}

/**
 * A running cluster of this name that this node must not join. It may still be this node's cluster,
 * seen through stale DNS or under a new id, so no second cluster is created beside it.
 */
function findForeignCluster(facts: EmptyNodeFacts): StartupReason | null {
  const [cluster] = distinctClusters(
    facts.probes.filter((probe) => probe.result.kind === "member" && !isWaived(probe, facts)),
  );
  return cluster === undefined ? null : { code: "foreign_cluster", ...cluster };
}

/**
 * True if the operator has declared that a recorded address no longer matters: with `--new` alone,
 * or with a `--restore-after` of zero.
 */
function isWaived({ source }: Probe, { backups }: EmptyNodeFacts): boolean {
  if (source !== "recorded" || backups === null) return false;
  return backups.restoreAfterMs === 0 || insistsOnEmpty(backups);
}

function findUntrusted(facts: EmptyNodeFacts, origin: Origin): StartupReason | null {
  const isListed = formsFromList(facts, origin);
  for (const probe of facts.probes) {
    const { address, source, result } = probe;
    if (result.kind !== "untrusted" || isWaived(probe, facts)) continue;
    const matters = source === "recorded" ? isCurrentMember(probe, facts) : !isListed;
    if (matters) return { code: "untrusted", address, detail: result.detail };
  }
  return null;
}

/**
 * Evidence that a cluster existed, although no member with data responds. Only a backup of that
 * cluster's history may replace it.
 */
function findLostCluster(facts: EmptyNodeFacts, origin: Origin): StartupReason | null {
  const { options, directory: { own }, probes, backups } = facts;
  if (formsFromList(facts, origin)) return null;
  const witnessed = probes.flatMap((probe): SeenCluster[] => {
    const { address, result } = probe;
    if (probe.source === "recorded" && !isCurrentMember(probe, facts)) return [];
    if (isWaived(probe, facts)) return [];
    if (result.kind === "stateless") return [{ address, clusterId: result.clusterId }];
    return result.kind === "empty" ? [{ address, clusterId: result.state.knownClusterId }] : [];
  });
  const restorable = origin === "backup" && backups?.listing.kind === "listed"
    ? [...backups.listing.backupClusterIds, ...backups.listing.clusters.map((one) => one.clusterId)]
    : [];
  const lost = [{ address: options.address ?? "", clusterId: own.knownClusterId }, ...witnessed]
    .find(({ clusterId }) => clusterId !== "" && !restorable.includes(clusterId));
  return lost === undefined ? null : { code: "cluster_lost", ...lost };
}

/** An address that does not respond may belong to a member with data. */
function findUnreachable(facts: EmptyNodeFacts, origin: Origin): StartupReason | null {
  const { probes, backups } = facts;
  const isListed = formsFromList(facts, origin);
  const addresses = [];
  for (const probe of probes) {
    const { address, source, result, inconclusiveMs } = probe;
    if (source === "recorded") {
      // If a node of another cluster has the address, the member may be alive at a new one.
      const isInconclusive = result.kind === "unreachable" || result.kind === "other_name";
      if (!isInconclusive || !isCurrentMember(probe, facts) || isWaived(probe, facts)) continue;
    } else if (result.kind !== "unreachable" || isListed) continue;
    else if (origin === "empty") return { code: "unreachable", address, detail: result.detail };
    if (inconclusiveMs < backups!.restoreAfterMs) addresses.push(address);
  }
  return addresses.length === 0 ? null : { code: "may_be_alive", addresses };
}

function isCurrentMember({ address }: Probe, { backups }: EmptyNodeFacts): boolean {
  return recordedClusters(backups).some((one) => one.isCurrent && one.addresses.includes(address));
}

/**
 * True if the listed peers form an empty cluster together, under the id that the list gives.
 *
 * They do so only with `--new` alone, or if a peer has already begun. Otherwise one node bootstraps
 * alone with a random id: an empty destination may be an unmounted share, and an empty cluster with
 * the old id cannot write backups beside those of the lost cluster.
 */
function formsFromList({ options, probes, backups }: EmptyNodeFacts, origin: Origin): boolean {
  const { formation, clusterName } = options;
  if (formation.kind !== "peers" || origin !== "empty") return false;
  const listedId = deriveClusterId(clusterName, formation.peers);
  return insistsOnEmpty(backups) ||
    probes.some(({ result }) => result.kind === "forming" && result.clusterId === listedId);
}

/** The backup destination allows no new cluster. */
function stopForOrigin(facts: EmptyNodeFacts, reason: StartupReason): StartupDecision {
  if (reason.code === "destination_pending") return wait(reason);
  // This directory may be an initial member of the cluster that wrote the backups.
  const down = facts.directory.formingClusterId === null
    ? undefined
    : facts.probes.find(({ source, result }) =>
      source === "configured" && result.kind === "unreachable"
    );
  if (down?.result.kind !== "unreachable") return stop(facts, reason);
  return wait({ code: "unreachable", address: down.address, detail: down.result.detail });
}

/** A node with an id exits, so that its operator sees the error. A node with discovery waits. */
function stop({ options }: EmptyNodeFacts, reason: StartupReason): StartupDecision {
  return { action: options.formation.kind === "find" ? "wait" : "refuse", reason };
}

function bootstrap(members: "alone" | "listed" | "agreed"): StartupDecision {
  return { action: "bootstrap", members };
}

function clusterIdAt({ result }: Probe): ClusterId | null {
  return "clusterId" in result ? result.clusterId : null;
}

function distinctClusters(probes: readonly Probe[]): SeenCluster[] {
  const clusters = new Map<ClusterId, SeenCluster>();
  for (const probe of probes) {
    const clusterId = clusterIdAt(probe)!;
    if (!clusters.has(clusterId)) clusters.set(clusterId, { clusterId, address: probe.address });
  }
  return [...clusters.values()];
}
