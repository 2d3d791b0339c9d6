/**
 * Changes that each make the health verdict wrong in one way.
 *
 * @module
 */
import type { Mutation } from "./mutation.ts";

const TOLERANCE = "src/client/health/tolerance.ts";
const WRITE_FINDINGS = "src/client/health/write_findings.ts";

const mutations: readonly Mutation[] = [
  {
    name: "verdict_ignores_joint_state",
    fault: "the verdict counts all voters as one set during a membership change",
    file: "src/client/health/cluster_state.ts",
    find: "probes.flatMap(({ status }) => status ?? []);",
    replace: "probes.flatMap(({ status }) => status ?? []).map((status) => " +
      "({ ...status, joint: false, outgoingVoters: undefined, incomingVoters: undefined }));",
  },
  {
    name: "verdict_ignores_follower_links",
    fault: "followers without a connection to each other count toward the tolerance",
    file: TOLERANCE,
    find: "if (most === 0) return",
    replace: "if (most >= 0) return",
  },
  {
    name: "verdict_ignores_disk_faults",
    fault: "a voter that cannot store entries counts toward the tolerance",
    file: TOLERANCE,
    find: " && hasWritableStorage(voter, state) &&",
    replace: " &&",
  },
  {
    name: "verdict_tolerates_too_little",
    fault: "a settled cluster of five voters reports that it tolerates one failure",
    file: TOLERANCE,
    find: "? confirmed : null;",
    replace: "? Math.min(1, confirmed) : null;",
  },
  {
    name: "recovery_advised_for_unreachable",
    fault: "the verdict advises recovery although the missing voters may be running",
    file: WRITE_FINDINGS,
    find: "[...running, ...unreachable]) >= 0",
    replace: "running) >= 0",
  },
  {
    name: "recovery_never_advised",
    fault: "the verdict does not advise recovery after a majority is destroyed",
    file: WRITE_FINDINGS,
    find: "quorumMargin(state, [...running, ...unreachable]) >= 0",
    replace: "true",
  },
];

export const healthMutations: readonly Mutation[] = mutations.map((mutation) => ({
  simulator: "health",
  ...mutation,
}));
