/**
 * The choice of the cluster that a client is for. Its endpoints should all lead to the same one.
 * Where they do not, nobody but the user can say which is meant: a member that lost its directory
 * may have founded a cluster anew, and whatever is written there is lost with it. So before the
 * first request goes out every endpoint that the user named has answered, or is out of reach. Those
 * that are silent are waited for only a moment where the cluster that answers names them as its
 * members: then it is the one that is meant, and one of them is merely gone.
 *
 * From then on the client stays with its cluster: a node that answers for another one is passed by.
 * But endpoints that were out of reach and are no members are looked after, for the cluster that
 * answered may be the one that is not meant.
 *
 * @module
 */
import { severalClustersFix } from "./endpoint_advice.ts";
import { DeniedError } from "../../base/errors.ts";
import type { Clock } from "../../base/runtime/runtime.ts";
import type { ClusterId, NodeId } from "../../base/types.ts";
import type { ClusterSeen } from "./client_connection.ts";
import type { Endpoint } from "./endpoint.ts";

/** How long a silent member is waited for, in milliseconds; on a slow line longer. */
const MEMBER_PATIENCE_MS = 50;

/** The choice of one client. */
export class ClusterChoice {
  /** Whether requests may go out. */
  isMade: boolean;
  readonly #isGiven: boolean;
  /** What the last dial of each endpoint came to; null where nobody was reached. */
  readonly #seen = new Map<Endpoint, ClusterSeen | null>();
  /** Endpoints that may lead to the cluster that is meant, although another one answered. */
  #doubted: readonly Endpoint[] = [];
  #members: readonly NodeId[] = [];
  /** When the endpoints were dialed, and when a node answered first; null before that. */
  #lookedMs: number | null = null;
  #heardMs: number | null = null;
  readonly #clock: Clock;

  /** Nothing is known yet, unless the user has said which cluster is wanted. */
  constructor(clock: Clock, clusterId: ClusterId | "") {
    this.#clock = clock;
    this.#isGiven = clusterId !== "";
    this.isMade = this.#isGiven;
  }

  /** A dial has come to its end, or takes long. */
  saw(endpoint: Endpoint, seen: ClusterSeen | null): void {
    if (this.#isGiven) return;
    this.#seen.set(endpoint, seen);
    if (seen !== null) this.#heardMs ??= this.#clock.nowMs();
  }

  /** A node of the cluster named its members: dials what is in doubt. */
  learned(members: readonly { readonly id: NodeId }[]): void {
    if (members.length > 0) this.#members = members.map(({ id }) => id);
    for (const endpoint of this.#doubted) endpoint.connect();
  }

  /** Makes the choice if that is possible; returns why none can be made, else null. */
  judge(endpoints: readonly Endpoint[]): DeniedError | null {
    if (this.#isGiven) return null;
    const clusters = this.#clusters(this.isMade ? this.#relevant(endpoints) : endpoints);
    if (clusters.size > 1) return disagreement(clusters);
    if (this.isMade || clusters.size === 0) return null;
    const unheard = endpoints.filter((one) => one.isSeed && !this.#seen.get(one)?.clusterId);
    const met = new Set(endpoints.map((one) => this.#seen.get(one)?.nodeId));
    const unmetCount = this.#members.filter((id) => !met.has(id)).length;
    const isDoubtful = unheard.length > unmetCount;
    const isSilent = unheard.some((one) => !this.#seen.has(one));
    if (isSilent && (isDoubtful || this.#isPatient)) return null;
    this.isMade = true;
    this.#doubted = isDoubtful ? unheard : [];
    return null;
  }

  /** Dials the endpoints of the user that nobody has dialed yet. */
  look(endpoints: readonly Endpoint[]): void {
    this.#lookedMs ??= this.#clock.nowMs();
    for (const one of endpoints) if (one.isSeed && !this.#seen.has(one)) one.connect();
  }

  /** Forgets who does not answer now: the next request looks anew. */
  reset(): void {
    this.isMade = this.#isGiven;
    this.#doubted = [];
    this.#lookedMs = null;
    this.#heardMs = null;
    for (const endpoint of this.#seen.keys()) if (!endpoint.isOpen) this.#seen.delete(endpoint);
  }

  /** Whether a node that is there may not have had the time to answer. */
  get #isPatient(): boolean {
    const nowMs = this.#clock.nowMs();
    const sinceMs = this.#lookedMs ?? nowMs;
    const fairMs = 2 * ((this.#heardMs ?? nowMs) - sinceMs);
    return nowMs - sinceMs < Math.max(MEMBER_PATIENCE_MS, fairMs);
  }

  /** Those that count once the choice is made: who is connected, and who was in doubt. */
  #relevant(endpoints: readonly Endpoint[]): Endpoint[] {
    return endpoints.filter((one) => one.isOpen || this.#doubted.includes(one));
  }

  #clusters(endpoints: readonly Endpoint[]): Map<ClusterId, Endpoint[]> {
    const clusters = new Map<ClusterId, Endpoint[]>();
    for (const endpoint of endpoints) {
      const clusterId = this.#seen.get(endpoint)?.clusterId ?? "";
      if (clusterId === "") continue;
      clusters.set(clusterId, [...clusters.get(clusterId) ?? [], endpoint]);
    }
    return clusters;
  }
}

function disagreement(clusters: ReadonlyMap<ClusterId, readonly Endpoint[]>): DeniedError {
  const sides = [...clusters].map(([clusterId, endpoints]) =>
    `${endpoints.map(({ address }) => address).join(", ")} to ${clusterId}`
  );
  const [first] = [...clusters.values()].toSorted((a, b) => a.length - b.length);
  const { address } = first![0]!;
  return new DeniedError(
    `The endpoints belong to different clusters, so the request was not sent: ${sides.join("; ")}`,
    { fix: severalClustersFix(address) },
  );
}
