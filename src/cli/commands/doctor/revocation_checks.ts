/**
 * Compares the revocation lists of the nodes with each other, and with the client's own file.
 *
 * @module
 */
import { counted, formatNodeIds } from "../../../base/text/counted.ts";
import { revocationDigest } from "../../../wire/security/revocation_digest.ts";
import { REVOKED_FILE } from "../../../wire/security/revocation_list.ts";
import type { NodeStatus } from "../../../wire/messages/node_status.ts";
import { type CheckResult, ok, problem, warning } from "../checks/check.ts";

const NAME = "revocation";

const COPY_FIX = `until every node is upgraded, copy ${REVOKED_FILE} to each node's TLS directory`;

type ReportedRevocations = Pick<NodeStatus, "nodeId" | "revocations">;

/**
 * Checks that all nodes and this client have the same revocation list. `own` holds the ids on the
 * client's list. Returns no check if no list has an entry.
 */
export function checkRevocations(
  statuses: readonly ReportedRevocations[],
  own: ReadonlySet<string>,
): CheckResult[] {
  if (own.size === 0 && statuses.every(({ revocations }) => !revocations?.count)) return [];
  const groups = new Map<string, number[]>();
  for (const { nodeId, revocations } of statuses) {
    const list = describeRevocations(revocations);
    groups.set(list, [...groups.get(list) ?? [], nodeId]);
  }
  const [first] = groups.keys();
  if (first === undefined) return [];
  const lists = [...groups].map(([list, ids]) => `${formatNodeIds(ids)}: ${list}`).join("; ");
  const fix = statuses.some(({ revocations }) => revocations === undefined)
    ? [COPY_FIX, "upgrade each node that does not support revocation, and start it with TLS"]
    : ["find the node that lags or is not upgraded: raft health", COPY_FIX];
  if (groups.size > 1) {
    const message =
      `the revocation lists differ, so a node may accept a revoked credential: ${lists}`;
    return [problem(NAME, { message, fix })];
  }
  const local = describeRevocations({ count: own.size, digest: revocationDigest(own) });
  // The cluster's list also has the ids that were revoked without this client's file.
  const hasMore = own.size < (statuses[0]!.revocations?.count ?? 0);
  if (own.size === 0 || hasMore || local === first) {
    return [ok(NAME, `the revocation list is the same on ${lists}`)];
  }
  const message = "this client's revocation list differs from that of the nodes; client: " +
    `${local}; ${lists}`;
  return [
    warning(NAME, message, [
      "revoke each missing id on the cluster: raft tls revoke ID",
      "if the client's list is outdated, copy the CA's list to the client too",
    ]),
  ];
}

function describeRevocations(list: ReportedRevocations["revocations"]): string {
  if (list === undefined) return "revocation not supported";
  return list.count === 0
    ? "no revoked ids"
    : `${counted(list.count, "id")} (digest ${list.digest})`;
}
