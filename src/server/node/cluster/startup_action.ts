/**
 * Calls `decideStartup` with a node's own options and identity, to choose between resuming,
 * bootstrapping and joining. It passes no discovery results and no backups, because a node that is
 * started through the library has neither.
 *
 * @module
 */
import { decideStartup } from "../../startup/decide_startup.ts";
import { classifyReply } from "../../startup/probe_result.ts";
import type { StartupDecision } from "../../startup/startup_decision.ts";
import { emptyBootstrapState, type Probe } from "../../startup/startup_facts.ts";
import { helloOfClient } from "../../../wire/connection/dial.ts";
import type { Address } from "../../../base/types.ts";
import type { Identity } from "../../../wire/messages/storage_codec.ts";
import type { ClusterFormation } from "../options/node_options.ts";
import { probeNode, statusRequest } from "./probe_node.ts";
import type { Dependencies } from "../dependencies.ts";

type Deps = Dependencies<"runtime" | "directory" | "signal" | "ownAddress">;

export function startupAction(
  identity: Identity,
  { formation, probes = [] }: {
    readonly formation: ClusterFormation;
    readonly probes?: readonly Probe[];
  },
): StartupDecision {
  const { born, replaces, clusterName, nodeId, instanceId } = identity;
  return decideStartup({
    options: { clusterName, nodeId, address: null, formation },
    directory: born || replaces.length > 0
      ? { kind: "member" }
      : { kind: "empty", own: emptyBootstrapState(instanceId), formingClusterId: null },
    probes,
    discoveryFailure: null,
    backups: null,
  });
}

export async function probeEndpoints(deps: Deps, endpoints: readonly Address[]): Promise<Probe[]> {
  const { directory: { identity }, ownAddress, runtime, signal } = deps;
  const probes = await Promise.all(endpoints.map(async (address): Promise<Probe[]> => {
    const call = { address, signal, hello: helloOfClient(identity), request: statusRequest };
    const response = await probeNode(runtime, call).catch(() => null);
    if (response === null) return [];
    const { reply, answer } = response;
    const status = answer?.type === "statusAnswer" ? answer : null;
    const result = classifyReply({ reply, status }, { ...identity, address: ownAddress() });
    return [{ address, source: "configured", result, inconclusiveMs: 0 }];
  }));
  return probes.flat();
}
