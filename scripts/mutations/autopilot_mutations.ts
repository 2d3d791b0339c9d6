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
    fault: "the highest id is reused after its member is removed",
    file: CHANGE,
    find: "    ...(isLastRemoved && { lastId }),\n",
    replace: "",
  },
  {
    name: "id_of_crashed_joiner_given_again",
    fault: "the id of a node that crashed while joining is reused for the next node at its address",
    file: CHANGE,
    find: "known?.id ?? highestUsedId(current) + 1",
    replace: "known?.id ?? highestUsedId(current) + (current.learners.some(({ id, address }) => " +
      "id === highestUsedId(current) && address === change.address) ? 0 : 1)",
    also: [{
      file: CHANGE,
      find: "  const seen = new Set<NodeId>();\n",
      replace: "  const seen = new Set<NodeId>();\n" +
        "  if (asked[0]?.id === ANY_ID) drafts.delete(changes[0]!.id);\n",
    }],
  },
  {
    name: "joiner_asks_as_another",
    fault: "a node that crashed before it stored its id retries the join with a new instance id",
    file: "src/server/autopilot/startup_loop.ts",
    find: "const stored = discovery && await readBootstrap(runtime, dataPath);",
    replace: "const read = await readBootstrap(runtime, dataPath);\n" +
      "    const stored = read?.knownClusterId\n" +
      "      ? { ...read, instanceId: randomHexId(runtime.random) }\n      : read;",
  },
  {
    name: "founded_beside_silent_address",
    fault: "uninitialized nodes bootstrap although one of the discovered addresses is unreachable",
    file: "src/server/startup/decide_startup.ts",
    find: 'return { code: "unreachable", address, detail: result.detail };',
    replace: "continue;",
  },
  {
    name: "founded_without_patience",
    fault: "nodes with incomplete DNS results bootstrap without waiting for a member to connect",
    file: "src/server/autopilot/startup_loop.ts",
    find: ">= BOOTSTRAP_DELAY_MS",
    replace: ">= 0",
  },
  {
    name: "cluster_forgotten",
    fault:
      "an uninitialized node does not record the cluster that it found, and bootstraps another",
    file: "src/server/autopilot/startup_loop.ts",
    simulator: "hastyDeployments",
    find: 'if (this.#bootstrapState.knownClusterId === "") {',
    replace: "if (false) {",
  },
  {
    name: "repaired_with_vote",
    fault: "a node repairs itself before the leader has committed the removal of its vote",
    file: "src/server/autopilot/self_repair.ts",
    find: "if (!identity.born) return { clusterId }",
    replace: "if (true) return { clusterId }",
  },
  {
    name: "outdated_copy_stays",
    fault: "the earlier of two copies of a member stays, although it lacks committed entries",
    file: "src/server/node/peers/clone_pair.ts",
    find: "lacksCommitted(earlier.log, later.log, observation);",
    replace: "false;",
  },
  {
    name: "stale_name_dialed_forever",
    fault: "a node that reached a member at another address never dials the registered one again",
    file: "src/server/node/cluster/peer_addresses.ts",
    find: "      reached,\n      advertised,\n",
    replace: "      advertised,\n",
  },
  {
    name: "replaced_voter_exits",
    fault: "a voter that returns during its automatic replacement exits instead of rejoining",
    file: "src/server/autopilot/autopilot.ts",
    find: 'removal === "automatic" || (removal === undefined && !hadLeaderContact)',
    replace: 'removal !== "operator" && !hadLeaderContact',
  },
  {
    name: "removed_node_rejoins",
    fault: "a node that an operator removed while it was unreachable rejoins",
    file: CHANGE,
    find: "if (ids.length === 0 || target.format < SPARE_FORMAT) return target;",
    replace: "if (!isAutomatic || target.format < SPARE_FORMAT) return target;",
  },
];

/** These mutations run in the deployment simulation, unless they name another simulator. */
export const autopilotMutations: readonly Mutation[] = mutations.map((mutation) => ({
  simulator: "deployments",
  ...mutation,
}));
