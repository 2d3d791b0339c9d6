/**
 * The witness checks of `raft doctor`. They verify that the witness can keep the cluster available
 * if a server fails.
 *
 * @module
 */
import { hostOf, isLoopbackHost } from "../../../base/address.ts";
import { canCommit } from "../../../client/health/finding.ts";
import { actionText } from "../../../client/health/verdict_text.ts";
import { formatDuration } from "../../../base/text/units.ts";
import { counted, formatNodeIds } from "../../../base/text/counted.ts";
import type { Address } from "../../../base/types.ts";
import type { HealthVerdict } from "../../../wire/messages/health_verdict.ts";
import type { NodeStatus } from "../../../wire/messages/node_status.ts";
import type { ClusterView } from "../../cluster/cluster_view.ts";
import { type CheckResult, ok, problem, warning } from "../checks/check.ts";
import { COPY_SETTINGS_FIX } from "../../../base/advice/server_advice.ts";

const NAME = "witness";

export function checkWitness(view: ClusterView, { findings }: HealthVerdict): CheckResult[] {
  if (view.witness === null) return [];
  const { id, text, alarms, state } = view.witness;
  const found = [
    ...findings.flatMap(({ code, message, actions }) => {
      const fix = actions.map(actionText);
      if (code === "one_copy") return problem("one copy", { message, fix });
      if (code === "witness_disk" || code === "witness_full") {
        return problem(NAME, { message, fix });
      }
      return code === "witness_filling" ? warning(NAME, message, fix) : [];
    }),
    ...checkColocation(view),
    ...checkRoundTrip(view.state.leader),
    ...alarms.length === 0 && canCommit(findings) ? checkVote(view) : [],
  ];
  // The checks of the members and of the quorum report an unreachable witness.
  return found.length > 0 || state === "unknown" ? found : [ok(NAME, `node ${id}, ${text}`)];
}

function normalizedHost(address: Address): string {
  return isLoopbackHost(hostOf(address)) ? "" : hostOf(address);
}

function checkColocation({ members, witness }: ClusterView): CheckResult[] {
  const { id, address } = members.find((member) => member.id === witness!.id)!;
  const beside = members.filter((member) =>
    member.id !== id && normalizedHost(member.address) === normalizedHost(address)
  );
  if (beside.length === 0) return [];
  const besideText = formatNodeIds(beside.map(({ id }) => id));
  const message = `node ${id} is on the same machine as ${besideText}`;
  return [
    warning(NAME, `${message}: if that machine fails, they fail together`, [
      "move the witness to a separate machine",
    ]),
  ];
}

function checkRoundTrip(leader: NodeStatus | null): CheckResult[] {
  const { roundTripMs = 0, electionTimeoutMs = 0 } = leader?.witness ?? {};
  if (4 * roundTripMs <= electionTimeoutMs) return [];
  const message = `a round trip from the leader takes ${formatDuration(roundTripMs)}, more than ` +
    `a quarter of the election timeout of ${formatDuration(electionTimeoutMs)}`;
  const wantedMs = Math.ceil(4 * roundTripMs / 500) * 500;
  return [warning(NAME, message, [`set --election-timeout ${wantedMs}ms or higher on all nodes`])];
}

function checkVote({ voterCount: count, witness, drained }: ClusterView): CheckResult[] {
  const { id, state } = witness!;
  if (state !== "no_vote" || count % 2 === 0 || drained.length > 0) return [];
  const votersText = counted(count, "voter");
  const message =
    `node ${id} has no vote, because the number of voting servers is odd: ${votersText}` +
    (count === 1 ? ", so there is only one copy of the data" : "");
  return [
    warning(NAME, message, [
      `add a server, or remove the witness: raft member remove ${id}`,
      COPY_SETTINGS_FIX,
    ]),
  ];
}
