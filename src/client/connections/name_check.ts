/**
 * Checks that all addresses of an endpoint's host name belong to the same cluster.
 *
 * A dial reaches only one of those addresses. Without this check, the order of the DNS records
 * would decide which side of a fork (split brain) a client uses.
 *
 * @module
 */
import { joinAddress, splitAddress } from "../../base/address.ts";
import { DeniedError } from "../../base/errors.ts";
import { pause } from "../../base/runtime/pause.ts";
import type { DialingRuntime } from "../../base/runtime/runtime.ts";
import type { Address, ClusterId } from "../../base/types.ts";
import { Link } from "./link.ts";

/** The maximum time for which the check delays the client's first request. */
const CHECK_MS_MAX = 250;

/** Resolves with null if the check has found no reason to refuse the request. */
type Check = Promise<DeniedError | null>;

/**
 * Returns the endpoints that have a host name instead of an IP address. Returns none if the runtime
 * cannot resolve names.
 */
export function hostNamesAmong(runtime: DialingRuntime, endpoints: readonly Address[]): Address[] {
  if (runtime.network.routes === undefined) return [];
  return endpoints.filter(hasHostName);
}

export function hasHostName(address: Address): boolean {
  return !/^(\[|[\d.]+:)/.test(address);
}

/** Returns an error if one of the names resolves to nodes of different clusters. */
export async function checkHostNames(
  runtime: DialingRuntime,
  { names, clusterName }: { readonly names: readonly Address[]; readonly clusterName: string },
): Promise<DeniedError | null> {
  const { clock, random, network } = runtime;
  const ending = new AbortController();
  const { signal } = ending;
  const check = async (name: Address): Check => {
    const { host, port } = splitAddress(name)!;
    const hosts = await network.routes!.lookUp(host).catch(() => []);
    if (hosts.length < 2 || signal.aborted) return null;
    // Verify the certificate against the host name, because it may not list the IP address.
    const connect: typeof network.connect = (options) =>
      network.connect({ ...options, resolvedFrom: host });
    const dialing = { clock, random, network: { connect } };
    const clusters = new Map<ClusterId, Address>();
    return await firstRefusal(hosts.map(async (one) => {
      const address = joinAddress({ host: one, port });
      const options = { address, clusterId: "", clusterName, signal, isAdministrative: false };
      const link = new Link(dialing, options);
      const answer = await link.request({ type: "status", correlationId: 0 }, {
        timeoutMs: CHECK_MS_MAX,
      })
        .finally(() => link.close());
      if (answer.type !== "statusAnswer" || answer.configurationIndex === 0) return null;
      if (answer.witness?.id === answer.nodeId) return null;
      clusters.set(answer.clusterId, address);
      return clusters.size < 2 ? null : differentClustersError(name, clusters);
    }));
  };
  const checked = firstRefusal(names.map(check));
  const timedOut = pause(CHECK_MS_MAX, { clock, signal }).then(() => null);
  const refusal = await Promise.race([checked, timedOut]);
  ending.abort();
  return refusal;
}

/**
 * Resolves as soon as one check returns a refusal, or with null after all checks have ended. Ignores
 * a check that fails.
 */
function firstRefusal(checks: readonly Check[]): Check {
  return new Promise((resolve) => {
    const reported = checks.map(async (check) => {
      const refusal = await check;
      if (refusal !== null) resolve(refusal);
    });
    void Promise.allSettled(reported).then(() => resolve(null));
  });
}

function differentClustersError(name: Address, clusters: Map<ClusterId, Address>): DeniedError {
  const sides = [...clusters].map(([id, at]) => `${at} in cluster ${id}`).join("; ");
  return new DeniedError(
    `The name ${name} resolves to nodes of different clusters, so the request was not sent: ` +
      `${sides}`,
    { fix: ["use the addresses of one cluster, or permanently shut down (retire) the other one"] },
  );
}
