/**
 * Decides which cluster a client uses, and detects endpoints that belong to different clusters. For
 * example, a member that lost its data directory may have bootstrapped a new cluster. Only the user
 * can resolve such a conflict.
 *
 * The first request therefore waits until every seed (an endpoint that the user listed) has
 * responded or is unreachable. The wait is short if the missing seeds are probably members that are
 * down.
 *
 * After the choice, the client skips nodes of other clusters. It keeps dialing unreachable seeds
 * that cannot be members, because they may belong to the cluster that the user meant.
 *
 * @module
 */
import { severalClustersFix } from "./endpoint_advice.ts";
import { DeniedError } from "../../base/errors.ts";
import type { Clock } from "../../base/runtime/runtime.ts";
import type { ClusterId, NodeId } from "../../base/types.ts";
import type { NodeIdentity } from "./client_connection.ts";
import type { Endpoint } from "./endpoint.ts";

/** The minimum wait for a seed that is probably a member. The wait is longer on a slow network. */
const MEMBER_WAIT_MS = 50;

export class ClusterChoice {
  isDecided: boolean;
  readonly #isClusterIdGiven: boolean;
  /** The result of each endpoint's last dial. Null if the endpoint was unreachable. */
  readonly #lastDialResults = new Map<Endpoint, NodeIdentity | null>();
  /** Unreachable seeds that may belong to a different cluster than the chosen one. */
  #unverifiedSeeds: readonly Endpoint[] = [];
  #members: readonly NodeId[] = [];
  #dialStartMs: number | null = null;
  #firstReplyMs: number | null = null;
  readonly #clock: Clock;

  /** If `clusterId` is not empty, the user has already chosen the cluster. */
  constructor(clock: Clock, clusterId: ClusterId | "") {
    this.#clock = clock;
    this.#isClusterIdGiven = clusterId !== "";
    this.isDecided = this.#isClusterIdGiven;
  }

  /** `seen` is null if the dial failed or is slow. */
  recordDial(endpoint: Endpoint, seen: NodeIdentity | null): void {
    if (this.#isClusterIdGiven) return;
    this.#lastDialResults.set(endpoint, seen);
    if (seen !== null) this.#firstReplyMs ??= this.#clock.nowMs();
  }

  /** Records the member list that a node reported. */
  recordMembers(members: readonly { readonly id: NodeId }[]): void {
    if (members.length > 0) this.#members = members.map(({ id }) => id);
    for (const endpoint of this.#unverifiedSeeds) endpoint.connect();
  }

  /** Chooses the cluster if enough endpoints have responded. Returns an error if they conflict. */
  tryChoose(endpoints: readonly Endpoint[]): DeniedError | null {
    if (this.#isClusterIdGiven) return null;
    const clusters = this.#groupByCluster(
      this.isDecided ? this.#openOrUnverifiedEndpoints(endpoints) : endpoints,
    );
    if (clusters.size > 1) return conflictError(clusters);
    if (this.isDecided || clusters.size === 0) return null;
    const missing = endpoints.filter((one) =>
      one.isSeed && !this.#lastDialResults.get(one)?.clusterId
    );
    const reached = new Set(endpoints.map((one) => this.#lastDialResults.get(one)?.nodeId));
    const unreachedCount = this.#members.filter((id) => !reached.has(id)).length;
    const isSuspect = missing.length > unreachedCount;
    const isPending = missing.some((one) => !this.#lastDialResults.has(one));
    if (isPending && (isSuspect || this.#shouldWaitForDials)) return null;
    this.isDecided = true;
    this.#unverifiedSeeds = isSuspect ? missing : [];
    return null;
  }

  dialSeeds(endpoints: readonly Endpoint[]): void {
    this.#dialStartMs ??= this.#clock.nowMs();
    for (const one of endpoints) if (one.isSeed && !this.#lastDialResults.has(one)) one.connect();
  }

  /** Undoes the choice, so that the next request checks again. */
  reset(): void {
    this.isDecided = this.#isClusterIdGiven;
    this.#unverifiedSeeds = [];
    this.#dialStartMs = null;
    this.#firstReplyMs = null;
    for (const endpoint of this.#lastDialResults.keys()) {
      if (!endpoint.isOpen) this.#lastDialResults.delete(endpoint);
    }
  }

  get #shouldWaitForDials(): boolean {
    const nowMs = this.#clock.nowMs();
    const sinceMs = this.#dialStartMs ?? nowMs;
    const fairMs = 2 * ((this.#firstReplyMs ?? nowMs) - sinceMs);
    return nowMs - sinceMs < Math.max(MEMBER_WAIT_MS, fairMs);
  }

  #openOrUnverifiedEndpoints(endpoints: readonly Endpoint[]): Endpoint[] {
    return endpoints.filter((one) => one.isOpen || this.#unverifiedSeeds.includes(one));
  }

  #groupByCluster(endpoints: readonly Endpoint[]): Map<ClusterId, Endpoint[]> {
    const clusters = new Map<ClusterId, Endpoint[]>();
    for (const endpoint of endpoints) {
      const clusterId = this.#lastDialResults.get(endpoint)?.clusterId ?? "";
      if (clusterId === "") continue;
      clusters.set(clusterId, [...clusters.get(clusterId) ?? [], endpoint]);
    }
    return clusters;
  }
}

function conflictError(clusters: ReadonlyMap<ClusterId, readonly Endpoint[]>): DeniedError {
  const sides = [...clusters].map(([clusterId, endpoints]) =>
    `${endpoints.map(({ address }) => address).join(", ")} in cluster ${clusterId}`
  );
  const [first] = [...clusters.values()].toSorted((a, b) => a.length - b.length);
  const { address } = first![0]!;
  return new DeniedError(
    `The endpoints belong to different clusters, so the request was not sent: ${sides.join("; ")}`,
    { fix: severalClustersFix(address) },
  );
}
