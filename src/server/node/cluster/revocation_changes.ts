/**
 * Changes the cluster's revocation list on the leader. The list is part of the configuration, so it
 * reaches the witness, and is stored in every snapshot and backup, whatever the store.
 *
 * The leader refuses to revoke a credential that the cluster itself depends on. It connects to each
 * member for that check, because an open connection may show a certificate that was since renewed.
 *
 * @module
 */
import { hostOf } from "../../../base/address.ts";
import { ChangeInProgressError, RefusedError } from "../../../base/errors.ts";
import {
  type Member,
  type Revocation,
  REVOCATION_FORMAT,
  type RevocationChange,
} from "../../../base/types.ts";
import type { DriverLoop } from "../../../core/driver/driver_loop.ts";
import type { MembershipOutcome } from "../../../core/driver/requests/requests.ts";
import { helloOfClient } from "../../../wire/connection/dial.ts";
import { HOST_NAME_PREFIX, nodeNamedBy } from "../../../wire/security/node_identity.ts";
import type { Dependencies } from "../dependencies.ts";
import { probeNode } from "./probe_node.ts";
import { removeMemberFix } from "../advice/revocation_advice.ts";
import type { Members } from "./members.ts";
import { planRevocations } from "./revocation_plan.ts";

type Deps = Dependencies<"runtime" | "directory" | "port"> & {
  readonly members: Pick<Members, "all">;
};

interface PresentedCertificate {
  readonly member: Member;
  /** The ids of the member's certificate. Null if the member is unreachable. */
  readonly ids: readonly string[] | null;
}

/** Resolves with the resulting list after it is committed. */
export async function changeRevocations(
  deps: Deps,
  driver: DriverLoop,
  change: RevocationChange,
): Promise<MembershipOutcome> {
  const { consensus } = driver;
  checkCanChange(driver);
  const add = await allowedEntries(deps, change.add);
  checkCanChange(driver);
  const { index, configuration: { revocations: before = [] } } = consensus.membership.latest;
  const revocations = planRevocations(before, { ...change, add }, deps.members.all);
  const isSame = revocations.length === before.length &&
    revocations.every((entry, at) => entry === before[at]);
  // An operator's change is committed even then, because this node may no longer be the leader.
  const isByOperator = [...change.add, ...change.remove].some(({ source }) => source === "");
  if (isSame && !isByOperator) return { configurationIndex: index, revocations };
  return { configurationIndex: await driver.setRevocations(revocations, index), revocations };
}

function checkCanChange({ consensus, leaderContact }: DriverLoop): void {
  if (!consensus.isLeader || consensus.isWitness) throw leaderContact.notLeader();
  const { latest, committed } = consensus.membership;
  if (!consensus.committedInTerm || latest.index !== committed?.index) {
    throw new ChangeInProgressError("The configuration is changing: try again");
  }
  if (consensus.configuration.format >= REVOCATION_FORMAT) return;
  throw new RefusedError(
    `The cluster has no revocation list until it uses data format ${REVOCATION_FORMAT}`,
    [],
  );
}

/**
 * Omits the entries of a node's file that may not be revoked, so that the others still apply.
 *
 * @throws {RefusedError} If such an entry comes from an operator.
 */
async function allowedEntries(deps: Deps, entries: readonly Revocation[]): Promise<Revocation[]> {
  if (entries.length === 0) return [];
  const presented = await Promise.all(deps.members.all.map((one) => certificateOf(deps, one)));
  const sharedIds = deps.port.certificate?.credentials.sharedOperatorIds ?? [];
  return entries.filter((entry) => {
    const holder = presented.find((one) => belongsTo(entry, one))?.member;
    if (holder === undefined && !sharedIds.includes(entry.id)) return true;
    if (entry.source !== "") return false;
    throw holder === undefined ? sharedKeyError() : memberError(holder);
  });
}

async function certificateOf(deps: Deps, member: Member): Promise<PresentedCertificate> {
  const { runtime, port, directory: { identity } } = deps;
  if (member.id === identity.nodeId) {
    return { member, ids: port.certificate?.facts?.own.ids ?? null };
  }
  const probe = { address: member.address, hello: helloOfClient(identity, member.id) };
  const result = await probeNode(runtime, probe).catch(() => null);
  return { member, ids: result?.certificate?.ids ?? null };
}

/** If the member is unreachable, only the name of the certificate can identify it. */
function belongsTo({ id, name }: Revocation, { member, ids }: PresentedCertificate): boolean {
  if (ids !== null) return ids.includes(id);
  return nodeNamedBy({ commonName: name }) === member.id ||
    name === `${HOST_NAME_PREFIX}${hostOf(member.address)}`;
}

function memberError({ id }: Member): RefusedError {
  return new RefusedError(`Cannot revoke the certificate of node ${id}: it is a member`, [], {
    fix: [
      removeMemberFix(id),
      "or give the node a certificate with a new key first, and then revoke the old one",
    ],
  });
}

function sharedKeyError(): RefusedError {
  return new RefusedError("Cannot revoke this key: all holders of the secret share it", [], {
    fix: ["to lock out a holder of the secret, rotate the secret"],
  });
}
