/**
 * Computes the health verdicts that observers at different positions in the network would get at
 * the same instant.
 *
 * @module
 */
import { isSafeToStop } from "../../../../src/client/health/safe_to_stop.ts";
import {
  clusterStateOf,
  type MemberProbeResult,
} from "../../../../src/client/health/cluster_state.ts";
import { assessCluster } from "../../../../src/client/health/verdict.ts";
import type { HealthVerdict } from "../../../../src/wire/messages/health_verdict.ts";
import { isRunning } from "../../../../src/tools/simulator/disasters/disaster_fleet.ts";
import type { FleetMachine } from "../../../../src/tools/simulator/fleet/fleet_machine.ts";
import type { HealthContext } from "./health_context.ts";

export interface Observation {
  readonly observer: string;
  readonly verdict: HealthVerdict;
  /** The number of voters in the configuration that the observer sees. */
  readonly voterCount: number;
  readonly safeToStop: readonly string[];
}

export interface Observations {
  /** The verdict of a client that can reach every host. */
  readonly complete: Observation;
  /**
   * The verdicts of clients that reach only one host, all hosts except one, or one side of a
   * partition.
   */
  readonly partial: readonly Observation[];
  /** The verdict that each node computes from its own status, as `/health` does. */
  readonly local: readonly Observation[];
  readonly atLeader: Observation | undefined;
}

/** Has no side effects on the simulation. */
export function observe({ fleet: { machines }, partitions, leader }: HealthContext): Observations {
  const probes = machines.map(probe);
  const hosts = machines.map(({ host }) => host);
  const without = (side: readonly string[]): string[] => hosts.filter((one) => !side.includes(one));
  const reaching = (reached: readonly string[]): Observation =>
    conclude(machines, {
      observer: `a client that reaches ${reached.join(", ")}`,
      probes: probes.map((one, at) => reached.includes(hosts[at]!) ? one : timedOut(one)),
    });
  const sides = [...hosts.map((host) => [host]), ...partitions];
  const local = probes.map((one, at) =>
    conclude(machines, { observer: `${machines[at]!.name} itself`, probes: [one] })
  );
  return {
    complete: reaching(hosts),
    partial: [...sides, ...sides.map(without)].map(reaching),
    local,
    atLeader: leader && local[machines.indexOf(leader)],
  };
}

export function observeCompletely({ fleet: { machines } }: HealthContext): Observation {
  return conclude(machines, { observer: "a client", probes: machines.map(probe) });
}

export function describeObservation({ observer, verdict, safeToStop }: Observation): string {
  const findings = verdict.findings.map(({ code, nodes }) => [code, ...nodes].join(" "));
  return `${observer} reports ${verdict.status}, canWrite ${verdict.canWrite}, ` +
    `failuresTolerated ${verdict.failuresTolerated}, safe to stop [${safeToStop.join(", ")}], ` +
    `findings [${findings.join(", ")}]`;
}

function probe(machine: FleetMachine): MemberProbeResult {
  const { address, identity, isUp, node, waitReason: waits } = machine;
  const target = { address, id: identity?.nodeId ?? null, status: null, failure: null };
  if (isUp && !isRunning(machine)) return timedOut(target);
  if (node !== null) return { ...target, status: node.status() };
  const code = waits === null ? "connection_refused" : "uninitialized";
  return { ...target, failure: { code, detail: waits ?? "connection refused" } };
}

function timedOut(one: MemberProbeResult): MemberProbeResult {
  return { ...one, status: null, failure: { code: "no_response", detail: "timed out" } };
}

function conclude(
  machines: readonly FleetMachine[],
  { observer, probes }: {
    readonly observer: string;
    readonly probes: readonly MemberProbeResult[];
  },
): Observation {
  const state = clusterStateOf(probes);
  const verdict = assessCluster(state);
  const safe = machines.filter(({ identity }) =>
    state !== null && identity !== null && isSafeToStop(state, verdict, identity.nodeId)
  );
  const voterCount = state?.members.filter(({ voter }) => voter).length ?? 0;
  return { observer, verdict, voterCount, safeToStop: safe.map(({ name }) => name) };
}
