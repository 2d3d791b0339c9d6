/**
 * Automatic repair of a damaged data directory. The node does the same as `raft recover rejoin`,
 * but first waits until the leader has committed the removal of its vote. This proves that the
 * cluster has a quorum without this node. The leader allows this for only one node at a time.
 *
 * A repair runs only if a checksum failure proves the corruption. It runs at most once a day,
 * because a disk that corrupts data again needs an operator. A diverged state is never repaired
 * automatically, because the majority may have the wrong state.
 *
 * See lost_id.ts for a directory that has lost its node id.
 *
 * @module
 */
import { lostNameFix } from "./autopilot_advice.ts";
import { BadDataError, DeniedError } from "../../base/errors.ts";
import { DISCOVERY_MS, SELF_REPAIR_PAUSE_MS } from "../../base/limits.ts";
import { removedError } from "../node/cluster/removed_error.ts";
import { ClonedNodeError } from "../node/peers/clone_mark.ts";
import { pause } from "../../base/runtime/pause.ts";
import { randomHexId } from "../../base/runtime/runtime.ts";
import { NEW_IDENTITY, REJOINING_MARK } from "../../core/storage/directory/directory_steps.ts";
import type { Problem, ProblemKind } from "../../core/storage/problem.ts";
import { type DirectoryReport, verifyDirectory } from "../inspection/verify_directory.ts";
import {
  beginQuarantine,
  completeQuarantines,
  findQuarantines,
  resetForRejoin,
  resetToJoiner,
} from "../repair/quarantine.ts";
import { quarantineName, rejoinDirectory, RejoinSpaceError } from "../repair/rejoin_directory.ts";
import { NewerFormatError } from "../../core/storage/storage_errors.ts";
import {
  type Address,
  ANY_ID,
  ANY_INSTANCE,
  type ClusterId,
  FORMAT_MIN,
  type Member,
  WITNESS_FORMAT,
} from "../../base/types.ts";
import type { Identity } from "../../wire/messages/storage_codec.ts";
import type { AutopilotOptions } from "./autopilot_options.ts";
import { AdminClient, type LeaderProbe, NoMemberError, type ProbeOutcome } from "./admin_client.ts";
import { findLostIdCandidates } from "./lost_id.ts";
import { WaitReporter } from "./wait_reporter.ts";

/** The kinds of problem that can only be caused by corrupted bytes. */
const PROVEN: ReadonlySet<ProblemKind> = new Set(
  [
    ...["bad_identity", "bad_hard_state", "bad_segment_header", "bad_unit_header", "cut_unit"],
    ...["bad_unit", "bad_record", "bad_seal", "stray_bytes", "bad_snapshot"],
  ] as const satisfies ProblemKind[],
);

/** Any of these problems prevents an automatic repair. */
const NEEDS_OPERATOR: ReadonlySet<ProblemKind> = new Set(
  ["newer_format", "unreadable", "foreign_segment", "foreign_snapshot", "foreign_log"] as const,
);

export interface SelfRepair {
  readonly reason: string;
  /** The path of the folder with the quarantined files. */
  readonly aside: string;
}

/**
 * Repairs the directory if corrupt data caused `error`, which stopped the node. Returns null if no
 * repair was made.
 */
export async function selfRepair(
  options: AutopilotOptions,
  error: unknown,
): Promise<SelfRepair | null> {
  const { runtime, dataPath: path, logger } = options;
  if (!isBadData(error)) return null;
  const report = await verifyDirectory(runtime, path, { isThorough: true }).catch(() => null);
  if (report === null || report.holder !== null) return null;
  const { identity, problems } = report;
  const wasInterrupted = (await runtime.files.readDirectory(path)).includes(REJOINING_MARK);
  if (wasInterrupted && identity !== null) {
    await completeQuarantines(runtime.files, path);
    return { reason: "an earlier repair was interrupted", aside: await rejoin(options) };
  }
  const damage = problems.find(({ kind, isHarmless }) => PROVEN.has(kind) && isHarmless !== true);
  const objection = damage === undefined
    ? "no checksum has failed, so the data may not be corrupt"
    : await reasonNotToRepair(options, report);
  const aside = objection ?? await repair(options, { identity, damage: damage! });
  if (typeof aside !== "string") return aside;
  logger.error("Cannot repair the data directory automatically", {
    event: "self_repair_failed",
    reason: aside,
  });
  return null;
}

function isBadData(error: unknown): boolean {
  if (error instanceof BadDataError) return !(error instanceof NewerFormatError);
  return error instanceof Error && isBadData(error.cause);
}

/** Returns the reason why the corruption must be left to an operator, or null. */
async function reasonNotToRepair(
  { runtime, dataPath, discovery }: AutopilotOptions,
  { identity, problems }: DirectoryReport,
): Promise<string | null> {
  const other = problems.find(({ kind }) => NEEDS_OPERATOR.has(kind));
  if (other !== undefined) return `this problem needs an operator: ${describeProblem(other)}`;
  if ((identity?.deviatesSince ?? 0) > 0) {
    return "this node's state has diverged from the other nodes, but it may be the correct state";
  }
  if (!canRejoin(identity) && discovery === null) {
    return "this node cannot rejoin under its id, and cannot get a new id without discovery";
  }
  if (identity?.born && identity.members.length === 1) {
    return "the directory may contain the only copy of the data";
  }
  const asides = await findQuarantines(runtime.files, dataPath);
  // Any unrelated file named "identity" fails the checksum, so require more evidence that this is a
  // data directory: a "hard_state" file, or an unfinished repair that may have moved that file.
  const isOwn = identity !== null || asides.some(({ hasIdentity }) => !hasIdentity) ||
    (await runtime.files.readDirectory(dataPath)).includes("hard_state");
  if (!isOwn) {
    return 'there is no readable "identity" file and no "hard_state" file, so this ' +
      "may not be a data directory";
  }
  const present = quarantineName(identity?.instanceId ?? "");
  const nowMs = runtime.clock.wallMs();
  const last = asides.find((aside) =>
    aside.reason === "damaged" && aside.hasIdentity && aside.name !== present &&
    Math.abs(nowMs - aside.atMs) < SELF_REPAIR_PAUSE_MS
  );
  if (last === undefined) return null;
  return `the last automatic repair was at ${new Date(last.atMs).toISOString()}, and the limit ` +
    "is one per day: check the disk";
}

function canRejoin(identity: Identity | null): identity is Identity {
  return identity !== null && (identity.born || identity.replaces.length > 0);
}

/** Returns a string with the reason if no repair was made. */
async function repair(
  options: AutopilotOptions,
  { identity, damage }: { readonly identity: Identity | null; readonly damage: Problem },
): Promise<SelfRepair | string> {
  const { runtime, dataPath: path, logger, discovery } = options;
  const reason = describeProblem(damage);
  logger.warn("Data directory is damaged, repairing it from the other members", {
    event: "self_repair",
    reason,
  });
  try {
    const given = await giveUpVote(options, identity);
    if (given === null) return "the node was stopped before the repair began";
    const { clusterId, successor } = given;
    if (successor !== undefined) {
      const aside = await resetForRejoin(runtime, path, successor);
      await rejoin(options);
      return { reason, aside };
    }
    if (!canRejoin(identity)) {
      return {
        reason,
        aside: await resetToJoiner(runtime, path, { clusterId, reason: "damaged" }),
      };
    }
    await beginQuarantine(runtime, path, {
      name: quarantineName(identity.instanceId),
      reason: "damaged",
    });
    return { reason, aside: await rejoin(options) };
  } catch (error) {
    if (!(error instanceof NoMemberError)) throw error;
    if (discovery === null) return error.message;
    const gone = { clusterId: identity!.clusterId, reason: "damaged" } as const;
    return { reason, aside: await resetToJoiner(runtime, path, gone) };
  }
}

interface WithoutVote {
  readonly clusterId: ClusterId;
  /** The new identity of a node that had lost its id and takes the same id again. */
  readonly successor?: Identity;
}

/** Retries until the leader has committed the change. Returns null if the autopilot stops first. */
async function giveUpVote(
  options: AutopilotOptions,
  identity: Identity | null,
): Promise<WithoutVote | null> {
  const { runtime: { clock }, discovery, signal } = options;
  const admin = new AdminClient(options, identity ?? { nodeId: ANY_ID, clusterId: "" });
  const waiting = new WaitReporter(options, "Waiting to repair the data directory");
  const known = identity?.members.map(({ address }) => address).filter(Boolean) ?? [];
  const attempt = async (): Promise<WithoutVote | string> => {
    const found = await discovery?.resolver.addresses().catch((): Address[] => []) ?? [];
    const outcomes = await admin.probe([...known, ...found]);
    refuseClone(options, { identity, outcomes });
    const leader = await admin.findLeader(outcomes);
    if (leader === null) {
      return (identity === null ? clusterNameMismatch(options, outcomes) : null) ??
        "the other members have no leader, and this directory may contain data that they lack";
    }
    if (identity === null) return await suspendPossibleOwners(options, { admin, leader });
    const { clusterId } = leader.reply;
    // The original node's address may have changed since this directory was copied.
    const current = leader.status.members.filter(({ id }) => id === identity.nodeId);
    if (
      current.length === 0 &&
      await admin.removalOf(identity.nodeId, [leader.address]) === "operator"
    ) {
      throw removedError({ identity, path: options.dataPath }, "operator");
    }
    const there = await admin.probe(current.map(({ address }) => address));
    refuseClone(options, { identity, outcomes: there });
    // A node that has not yet rejoined after its previous repair has no vote to give up.
    if (!identity.born) return { clusterId };
    const own = { id: identity.nodeId, address: "", instanceId: identity.instanceId };
    return await suspendVote(admin, { leader, member: own }) ?? { clusterId };
  };
  try {
    for (; !signal.aborted; await pause(DISCOVERY_MS, { clock, signal })) {
      const outcome = await attempt();
      if (typeof outcome !== "string") return outcome;
      waiting.report(outcome);
    }
    return null;
  } finally {
    admin.close();
  }
}

/**
 * Throws if a running node has this directory's instance id, so the directory is a copy. A copy of
 * a running node often looks damaged, and a repair would take the vote and the id from the
 * original.
 */
function refuseClone(
  { dataPath: path }: AutopilotOptions,
  { identity, outcomes }: {
    readonly identity: Identity | null;
    readonly outcomes: readonly ProbeOutcome[];
  },
): void {
  if (identity === null) return;
  const original = outcomes.find(({ reply }) => reply?.instanceId === identity.instanceId);
  if (original === undefined) return;
  throw new ClonedNodeError({ identity, path }, { survivorAddress: original.address });
}

/**
 * Returns a reason to wait if the probes found only clusters with a different name. The name may
 * have been stored only in the lost identity file.
 */
function clusterNameMismatch(
  { clusterName }: AutopilotOptions,
  outcomes: readonly ProbeOutcome[],
): string | null {
  const members = outcomes.flatMap(({ reply }) => reply?.clusterId ? [reply] : []);
  const [other] = members;
  if (other === undefined || members.some((one) => one.clusterName === clusterName)) return null;
  return "this node lost its identity file, which records its id and its cluster. It is " +
    `looking for cluster "${clusterName}", but ` +
    `found cluster "${other.clusterName}": ${lostNameFix(other.clusterName)}`;
}

/**
 * Removes the vote of each member that the directory may have belonged to, or returns the reason to
 * wait.
 */
async function suspendPossibleOwners(
  { runtime, discovery }: AutopilotOptions,
  { admin, leader }: { readonly admin: AdminClient; readonly leader: LeaderProbe },
): Promise<WithoutVote | string> {
  const { status, reply: { clusterId, clusterName } } = leader;
  const candidates = findLostIdCandidates({
    ...discovery!,
    leader: status,
    address: await discovery!.resolver.ownAddress(null),
    outcomes: await admin.probe(status.members.map(({ address }) => address)),
  });
  if (typeof candidates === "string") return candidates;
  const { unreachableMembers, ownMember, otherMembers } = candidates;
  for (const { id, address } of unreachableMembers) {
    const waits = await suspendVote(admin, { leader, member: { id, address, instanceId: "" } })
      .catch((error) => error instanceof NoMemberError ? error.message : Promise.reject(error));
    if (waits !== null) return waits;
  }
  if (ownMember === null) return { clusterId };
  const { id: nodeId, address } = ownMember;
  const instanceId = randomHexId(runtime.random);
  const successor: Identity = {
    ...NEW_IDENTITY,
    formatVersion: FORMAT_MIN,
    clusterId,
    clusterName,
    nodeId,
    instanceId,
    ...(nodeId === status.witness?.id && { isWitness: true, formatVersion: WITNESS_FORMAT }),
    members: [...otherMembers, { id: nodeId, address, instanceId }].sort((a, b) => a.id - b.id),
    replaces: [ANY_INSTANCE],
    keepsDrain: true,
  };
  return { clusterId, successor };
}

/** Removes the member's vote. Returns null after the commit, or the reason for the failure. */
async function suspendVote(
  admin: AdminClient,
  { leader, member }: { readonly leader: LeaderProbe; readonly member: Member },
): Promise<string | null> {
  try {
    const attempt = await admin.changeMembership(leader.address, { action: "suspend", ...member });
    return attempt.answer === null ? attempt.reason : null;
  } catch (error) {
    // The leader rejects the change while another voter is down, so the caller retries.
    if (error instanceof DeniedError) return error.message;
    throw error;
  }
}

/** Returns the path of the quarantined files. */
async function rejoin({ runtime, dataPath, segmentBytes }: AutopilotOptions): Promise<string> {
  const segments = segmentBytes === undefined ? {} : { segmentBytes };
  const options = { path: dataPath, isNeeded: true, keepsDrain: true, ...segments };
  const { asidePath } = await rejoinDirectory(runtime, options).catch((error) => {
    if (!(error instanceof RejoinSpaceError)) throw error;
    return rejoinDirectory(runtime, { ...options, keepsNothing: true });
  });
  return asidePath;
}

function describeProblem({ segment, message }: Problem): string {
  return `${segment}: ${message}`;
}
