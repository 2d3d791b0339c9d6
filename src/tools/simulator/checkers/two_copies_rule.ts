/**
 * Checks that a leader with a witness never makes itself the only voter. Its writes would then be
 * acknowledged on one disk, although no operator has accepted that risk.
 *
 * @module
 */
import type { Configuration } from "../../../base/types.ts";
import { PropertyViolation } from "./raft_properties.ts";

/**
 * Checks an appended configuration. An automatic demotion is the one that keeps the server's data
 * directory and schedules its promotion. The action `suspend` looks the same, so a run that
 * requests it cannot use this check.
 */
export function checkTwoCopies(configuration: Configuration): void {
  const { witness, voters, votersOld, learners, promotions } = configuration;
  if (witness === undefined || voters.length > 1) return;
  const demoted = learners.find(({ id, instanceId }) =>
    promotions.includes(id) &&
    votersOld.some((voter) => voter.id === id && voter.instanceId === instanceId)
  );
  if (demoted === undefined) return;
  throw new PropertyViolation(
    "Two copies",
    `the leader has demoted node ${demoted.id} by itself, so only node ${voters[0]!.id} must ` +
      "store a write",
  );
}
