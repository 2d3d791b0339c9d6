/**
 * Chooses the cluster layout and the command-line flags for one seed of the disaster simulation.
 *
 * @module
 */
import type { ClusterFormation } from "../../../server/node/options/node_options.ts";
import type { Address } from "../../../base/types.ts";
import type { FleetCommand } from "../fleet/fleet_machine.ts";
import { Prng } from "../prng.ts";

/** A long heartbeat interval means fewer events to simulate. */
const TIMING = { heartbeatMs: 500, electionTimeoutMs: 1_500 } as const;

/** The smallest `--replace-after` value that is allowed with this election timeout. */
export const REPLACE_AFTER_MS = 3 * TIMING.electionTimeoutMs;

export const BACKUP_EVERY_MS = 5_000;

/** Much longer than a bootstrap takes. */
export const RESTORE_AFTER_MS = 12_000;

/** Long enough for empty nodes to create a cluster, if they are going to. */
export const BOOTSTRAP_MS = RESTORE_AFTER_MS + 8_000;

/** The value of every write. It must not be visible in an encrypted file. */
export const STORED_VALUE = "stored-value";

export type Role = "server" | "witness" | "learner";

export interface DisasterPlan {
  readonly formation: "name" | "list" | "peers" | "bootstrap";
  /** The flags that are passed in addition to `--backup`. Null if backups are disabled. */
  readonly restore: "--restore latest --new" | "--restore latest" | "neither flag" | null;
  /** Number of voting servers. */
  readonly voters: number;
  /** The role of each host. Servers beyond the first `voters` are spares. */
  readonly roles: readonly Role[];
  readonly hasRetention: boolean;
  readonly hasFaults: boolean;
  readonly hasArchive?: boolean;
  /** True if the servers start with `--backup-key`. */
  readonly hasKey?: boolean;
}

export function drawDisasterPlan(seed: number): DisasterPlan {
  const prng = new Prng(seed).fork("disasters");
  const formation = prng.pick(["name", "name", "name", "list", "peers", "bootstrap"] as const);
  const voters = prng.pick([2, 2, 3, 3, 3, 3, 4, 5]);
  const spares = usesDiscovery({ formation }) && voters <= 3 ? prng.pick([0, 0, 1, 2]) : 0;
  const roles: Role[] = Array.from({ length: voters + spares }, () => "server");
  if (voters % 2 === 0 && prng.chance(0.8)) roles.push("witness");
  if (prng.chance(0.3)) roles.push("learner");
  const restore = prng.chance(0.7)
    ? "--restore latest --new"
    : prng.pick(["--restore latest", "neither flag", null] as const);
  const hasRetention = prng.chance(0.3);
  const hasFaults = prng.chance(0.5);
  const hasArchive = restore?.startsWith("--restore") === true && prng.chance(0.3);
  // Keys matter most with an archive, and with `--peers`, which can repeat a cluster id.
  const hasKey = restore !== null && prng.chance(hasArchive || formation === "peers" ? 0.5 : 0.15);
  return { formation, restore, voters, roles, hasRetention, hasFaults, hasArchive, hasKey };
}

/** True if the nodes are started with `--find`. */
export function usesDiscovery({ formation }: Pick<DisasterPlan, "formation">): boolean {
  return formation === "name" || formation === "list";
}

/**
 * Returns the start options for the host at position `at` of a site. `addresses` lists all hosts of
 * that site.
 */
export function startCommandFor(
  plan: DisasterPlan,
  { at, addresses }: { readonly at: number; readonly addresses: readonly Address[] },
): FleetCommand {
  const { voters, restore } = plan;
  const role = plan.roles[at]!;
  const servers = addresses.slice(0, voters);
  const isListed = plan.formation === "peers" && role === "server";
  const formation: ClusterFormation = isListed
    ? { kind: "peers", peers: servers.map((address, index) => ({ id: index + 1, address })) }
    : at === 0
    ? { kind: "bootstrap" }
    : {
      kind: "join",
      endpoints: servers.filter((_, index) => index !== at),
      learner: role === "learner",
    };
  const joinsAs = { server: "addSpare", witness: "addWitness", learner: "addLearner" } as const;
  const findOptions = {
    expect: voters,
    voters,
    replaceAfterMs: REPLACE_AFTER_MS,
    restoreAfterMs: RESTORE_AFTER_MS,
  };
  const mayCreate = usesDiscovery(plan) || formation.kind !== "join";
  const backups = {
    everyMs: BACKUP_EVERY_MS,
    keep: plan.hasRetention ? [{ count: 15, unitMs: 1_000 }] : null,
    ...(plan.hasArchive && { archiveKeys: true, archiveKeepMs: 15_000 }),
    restoreLatest: mayCreate && restore !== "neither flag",
    allowNew: mayCreate && restore === "--restore latest --new",
    restoreAfterMs: RESTORE_AFTER_MS,
  };
  return {
    findOptions: usesDiscovery(plan) ? { ...findOptions, joinsAs: joinsAs[role] } : null,
    canSelfRepair: false,
    node: { ...TIMING, blackBoxBytes: 0, witness: role === "witness" },
    ...(!usesDiscovery(plan) && { named: { nodeId: at + 1, formation } }),
    ...(restore !== null && role !== "witness" && { backups }),
  };
}
