/**
 * Mutations of the autopilot: bootstrap, id assignment, replacement and repair.
 *
 * @module
 */
import type { Mutation } from "./mutation.ts";

const CHANGE = "src/core/consensus/configuration_change.ts";

const mutations: readonly Mutation[] = [
  {
    name: "id_given_twice",
    fault: "the highest id is forgotten when its member leaves, and given again",
    file: CHANGE,
    find: "    ...(isLastGone && { lastId }),\n",
    replace: "",
  },
  {
    name: "id_of_crashed_joiner_given_again",
    fault: "the id of a joiner that crashed before it stored it goes to the next at its address",
    file: CHANGE,
    find: "known?.id ?? lastIdOf(current) + 1",
    replace: "known?.id ?? lastIdOf(current) + (current.learners.some(({ id, address }) => " +
      "id === lastIdOf(current) && address === change.address) ? 0 : 1)",
    also: [{
      file: CHANGE,
      find: "  const seen = new Set<NodeId>();\n",
      replace: "  const seen = new Set<NodeId>();\n" +
        "  if (asked[0]?.id === ANY_ID) drafts.delete(changes[0]!.id);\n",
    }],
  },
  {
    name: "joiner_asks_as_another",
    fault: "a joiner that crashed before it stored its id asks again as another data directory",
    file: "src/server/autopilot/startup_loop.ts",
    find: "const stored = finding && await readNewcomer(runtime, dataPath);",
    replace: "const read = await readNewcomer(runtime, dataPath);\n" +
      "    const stored = read?.knownClusterId\n" +
      "      ? { ...read, instanceId: randomHexId(runtime.random) }\n      : read;",
  },
  {
    name: "founded_beside_silent_address",
    fault: "newcomers found a cluster though an address of their name does not answer",
    file: "src/server/startup/decide_startup.ts",
    find: 'return { code: "unreachable", address, detail: result.detail };',
    replace: "continue;",
  },
  {
    name: "founded_without_patience",
    fault:
      "newcomers that see a part of their name found a cluster before a member has greeted them",
    file: "src/server/autopilot/startup_loop.ts",
    find: ">= FOUNDING_PATIENCE_MS",
    replace: ">= 0",
  },
  {
    name: "cluster_forgotten",
    fault: "a newcomer forgets the cluster that it has met, and founds another when that is gone",
    file: "src/server/autopilot/startup_loop.ts",
    simulator: "hastyDeployments",
    find: 'if (this.#own.knownClusterId === "") {',
    replace: "if (false) {",
  },
  {
    name: "repaired_with_vote",
    fault: "a node repairs itself before the leader has committed that it has no vote",
    file: "src/server/autopilot/self_repair.ts",
    find: "if (!identity.born) return { clusterId }",
    replace: "if (true) return { clusterId }",
  },
];

/** These mutations run in the deployment simulation, unless they name another simulator. */
export const autopilotMutations: readonly Mutation[] = mutations.map((mutation) => ({
  simulator: "deployments",
  ...mutation,
}));
