/**
 * Mutations of the rules that keep leader priorities from harming a cluster.
 *
 * @module
 */
import type { Mutation } from "./mutation.ts";

export const priorityMutations: readonly Mutation[] = [
  {
    name: "priority_ignores_connections",
    fault: "Leadership moves to a preferred server that reaches fewer voters than the leader.",
    file: "src/server/node/leadership/leader_priorities.ts",
    find: "candidacy.connectedVoters < ownCandidacy.connectedVoters",
    replace: "false",
    simulator: "priorities",
  },
  {
    name: "priority_wait_constant",
    fault: "An attempt does not double the wait of a preferred server.",
    file: "src/server/node/leadership/priority_waits.ts",
    find: "firstMs * 2 ** this.attemptCount(id)",
    replace: "firstMs",
    simulator: "priorities",
  },
  {
    name: "priority_ends_transaction",
    fault: "A transfer to a preferred server proceeds although a transaction is still open.",
    file: "src/server/node/leadership/priority_transfers.ts",
    find: " || hasOpenWork)",
    replace: ")",
    // After the pause, the same transaction also counts as one that has been open for too long.
    also: [{
      file: "src/server/node/leadership/priority_transfers.ts",
      find: "return (work?.oldestMs ?? 0) > PAUSE_MS",
      replace: "return !this.#isAttempting && (work?.oldestMs ?? 0) > PAUSE_MS",
    }],
    simulator: "priorities",
  },
];
