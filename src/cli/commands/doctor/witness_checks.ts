/**
 * The checks of a cluster's witness: whether it can help when a server fails.
 *
 * @module
 */
import { hostOf, isLoopbackHost } from "../../../address.ts";
import { formatDuration } from "../../../config/units.ts";
import { counted, namedNodes } from "../../../counted.ts";
import type { Address } from "../../../types.ts";
import type { NodeStatus } from "../../../wire/messages/node_status.ts";
import type { ClusterView } from "../../cluster/cluster_view.ts";
import { type Check, fine, problem, warning } from "./check.ts";

const NAME = "witness";

/** Nothing for a cluster without one. */
export function checkWitness(view: ClusterView, statuses: readonly NodeStatus[]): Check[] {
  if (view.witness === null) return [];
  const { id, text, alarms, state } = view.witness;
  const found = [
    ...alarms.map(({ name, message }) =>
      name === "one_copy"
        ? problem("one copy", {
          message,
          fix: [
            "start the other server: it and the witness get their votes when it has caught up",
            "until then save backups elsewhere: raft snapshot save FILE",
          ],
        })
        : warning(NAME, message, [
          "start the server that is away, or the witness with a larger --witness-store",
        ])
    ),
    ...checkDisk(view),
    ...checkPlace(view),
    ...checkRoundTrip(statuses.find(({ nodeId }) => nodeId === view.leader?.id)),
    ...alarms.length === 0 ? checkVote(view) : [],
  ];
  // One that is not reached is told with the members and the quorum.
  return found.length > 0 || state === "unknown" ? found : [fine(NAME, `node ${id}, ${text}`)];
}

function checkDisk({ witness }: ClusterView): Check[] {
  const { id, diskFault } = witness!;
  if (diskFault === undefined) return [];
  return [problem(NAME, {
    message: `node ${id} cannot cover for a failed server: its disk does not accept writes ` +
      `(${diskFault})`,
    fix: ["repair its disk, or replace the witness: raft member replace"],
  })];
}

function machineOf(address: Address): string {
  return isLoopbackHost(hostOf(address)) ? "" : hostOf(address);
}

function checkPlace({ members, witness }: ClusterView): Check[] {
  const { id, address } = members.find((member) => member.id === witness!.id)!;
  const beside = members.filter((member) =>
    member.id !== id && machineOf(member.address) === machineOf(address)
  );
  if (beside.length === 0) return [];
  const message = `node ${id} is on one machine with ${namedNodes(beside.map(({ id }) => id))}`;
  return [warning(NAME, `${message}: they fail together`, ["give it a machine of its own"])];
}

function checkRoundTrip(leader: NodeStatus | undefined): Check[] {
  const { roundTripMs = 0, electionTimeoutMs = 0 } = leader?.witness ?? {};
  if (4 * roundTripMs <= electionTimeoutMs) return [];
  const message = `a round trip from the leader takes ${formatDuration(roundTripMs)}, more than ` +
    `a quarter of the election timeout of ${formatDuration(electionTimeoutMs)}`;
  const wantedMs = Math.ceil(4 * roundTripMs / 500) * 500;
  return [warning(NAME, message, [`on all nodes: --election-timeout ${wantedMs}ms, or more`])];
}

function checkVote({ voters: { count }, witness, drained }: ClusterView): Check[] {
  const { id, state } = witness!;
  if (state !== "no_vote" || count % 2 === 0 || drained.length > 0) return [];
  const message = `node ${id} has no vote, as the servers are odd: ${counted(count, "voter")}` +
    (count === 1 ? ", so there is one copy" : "");
  return [warning(NAME, message, [`add a server, or do without it: raft member remove ${id}`])];
}
