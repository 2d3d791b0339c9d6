/**
 * Changes that each revert one protection against forks or a lasting loss of voters.
 *
 * @module
 */
import type { Mutation } from "./mutation.ts";

const FORKS = "src/node/cluster/fork_watch.ts";
const REPLACEMENT = "src/node/cluster/replacement_plan.ts";

const mutations: readonly Mutation[] = [
  {
    name: "fork_not_reported",
    fault: "a node that reaches another cluster of its name raises no alarm",
    file: FORKS,
    find: "    this.#forks = forks;\n",
    replace: "",
  },
  {
    name: "fork_alarm_never_clears",
    fault: "the fork alarm stays after the other cluster has stopped",
    file: FORKS,
    find: "const forks = new Map<ClusterId, ForkSide>();",
    replace: "const forks = new Map(this.#forks);",
  },
  {
    name: "no_voters_added_beside_witness",
    fault: "a cluster with a witness never gives a spare a vote",
    file: REPLACEMENT,
    find: "  const silent = votingServers(facts.configuration)",
    replace: "  if (facts.configuration.witness !== undefined) return NOTHING;\n" +
      "  const silent = votingServers(facts.configuration)",
  },
  {
    name: "two_lost_voters_not_replaced",
    fault: "a voter is not replaced while a second one is unreachable, although a quorum is left",
    file: REPLACEMENT,
    find: "if (!hasQuorum(facts.configuration, (id) => facts.silentMs(id) === null)) {",
    replace: "if (silent.length > 1) {",
  },
];

/** They are tried in the disaster simulation. */
export const disasterMutations: readonly Mutation[] = mutations.map((mutation) => ({
  simulator: "disasters",
  ...mutation,
}));
