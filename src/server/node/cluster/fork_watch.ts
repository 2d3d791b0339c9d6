/**
 * Detects a fork (split brain): another running cluster with the same name and a different id.
 *
 * A handshake or a record at the backup destination only suggests an address. A probe of the status
 * at that address decides whether a fork exists. A probe also sends an "introduction", a handshake
 * with this node's cluster id and address, so that both sides raise the alarm.
 *
 * The alarm lasts while discovery, a member's address or the backup destination links the clusters.
 * An introduction never triggers another introduction. Otherwise two clusters that connected once
 * would keep each other's alarm raised forever.
 *
 * @module
 */
import { splitAddress } from "../../../base/address.ts";
import { HANDSHAKE_TIMEOUT_MS, MEMBERS_MAX, SEED_PROBE_MS } from "../../../base/limits.ts";
import { pause } from "../../../base/runtime/pause.ts";
import { helloOfClient } from "../../../wire/connection/dial.ts";
import type { Address, ClusterId } from "../../../base/types.ts";
import type { Hello, HelloReply } from "../../../wire/messages/hello.ts";
import { isFromWitness } from "../../../wire/messages/node_status.ts";
import type { Note } from "../../../base/note_codes.ts";
import type { ClusterAtDestination } from "../options/node_wiring.ts";
import { forkAlarmText, type ForkSide } from "../../../client/administration/fork_advice.ts";
import type { RecoveryRecord } from "../../../base/recovery_record.ts";
import type { RevisionFloor } from "./revision_floor.ts";
import type { RaftStatus } from "../../../core/driver/requests/requests.ts";
import type { Dependencies } from "../dependencies.ts";
import { anyCluster, tryHandshake, tryStatus } from "./probe_node.ts";

/**
 * A link to another cluster expires after this time. An active link is renewed every few seconds.
 */
const LINK_TTL_MS = 10_000;

type Deps =
  & Dependencies<"runtime" | "clock" | "logger" | "directory" | "signal" | "driver" | "ownAddress">
  & {
    readonly history: { readonly records: readonly RecoveryRecord[] };
    readonly clustersAtDestination: () => readonly ClusterAtDestination[];
    /** Null if the state machine is not the key-value store. */
    readonly floor: RevisionFloor | null;
    /** Called with the id of a cluster that an operator has recovered or restored from this one. */
    readonly onSuccessor: (clusterId: ClusterId) => void;
  };

export class ForkWatch {
  readonly #deps: Deps;
  /** The addresses for the next round of probes. */
  readonly #probeQueue = new Set<Address>();
  #forks = new Map<ClusterId, ForkSide>();
  /** The clusters in `#forks` that the last round of probes did not reach. */
  #unreachableForks = new Set<ClusterId>();
  /** The time of the last contact with each cluster. `directMs` excludes its introductions. */
  readonly #contacts = new Map<ClusterId, { readonly lastMs: number; readonly directMs: number }>();
  #isWatching = false;

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  start(): void {
    if (this.#deps.directory.identity.forkRevision !== undefined) void this.watch();
  }

  get statusFields(): Partial<RaftStatus> {
    const revisionOffset = this.#deps.floor?.offset ?? 0;
    return {
      ...(this.#forks.size > 0 && { forkedClusterIds: [...this.#forks.keys()] }),
      ...(revisionOffset > 0 && { revisionOffset }),
    };
  }

  /**
   * In the order of `forkedClusterIds`. Clients report a cluster with such a note as unhealthy.
   */
  get notes(): Note[] {
    if (this.#forks.size === 0) return this.#deps.floor?.notes ?? [];
    return [...this.#forks.keys()].map((id) => ({
      code: "forked_cluster",
      message: `ALARM: ${this.#describeFork(id)}`,
    }));
  }

  /** The addresses at which other clusters with this name may be running. */
  get otherAddresses(): Address[] {
    const sides = [...this.#forks.values(), ...this.#deps.clustersAtDestination()];
    return [...this.#probeQueue, ...sides.flatMap(({ addresses }) => addresses)];
  }

  /** Schedules a probe if the remote side belongs to another cluster with the same name. */
  onHandshake(other: Hello | HelloReply): void {
    if (!this.#isFork(other)) return;
    const isIntroduction = "role" in other && other.dialedAddress === undefined;
    this.#recordContact(other.clusterId, { isDirect: !isIntroduction });
    this.#queueProbe(other.address);
    void this.watch();
  }

  /** Probes until the node stops. */
  async watch(): Promise<void> {
    if (this.#isWatching) return;
    this.#isWatching = true;
    const { clock, signal } = this.#deps;
    while (!signal.aborted) {
      await this.#probeAll();
      if (!signal.aborted) await pause(SEED_PROBE_MS, { clock, signal });
    }
  }

  #recordContact(clusterId: ClusterId, { isDirect }: { readonly isDirect: boolean }): void {
    const lastMs = this.#deps.clock.nowMs();
    const before = this.#contacts.get(clusterId);
    if (before === undefined && this.#contacts.size >= MEMBERS_MAX) return;
    const directMs = isDirect ? lastMs : before?.directMs ?? -Infinity;
    this.#contacts.set(clusterId, { lastMs, directMs });
  }

  #isFork({ clusterId, clusterName }: Pick<Hello, "clusterId" | "clusterName">): boolean {
    const own = this.#deps.directory.identity;
    return clusterName !== "" && clusterName === own.clusterName && clusterId !== "" &&
      clusterId !== own.clusterId;
  }

  async #probeAll(): Promise<void> {
    const { directory: { identity }, logger, driver } = this.#deps;
    if (driver() === null || !identity.born || identity.isWitness === true) return;
    const recorded = this.#deps.clustersAtDestination();
    for (const [clusterId, { lastMs }] of this.#contacts) {
      if (this.#deps.clock.nowMs() - lastMs > LINK_TTL_MS) this.#contacts.delete(clusterId);
    }
    for (const { clusterId } of recorded) this.#recordContact(clusterId, { isDirect: true });
    const addresses = new Set([
      ...this.#probeQueue,
      ...recorded.flatMap((one) => one.addresses),
    ]);
    addresses.delete(this.#deps.ownAddress());
    this.#probeQueue.clear();
    const forks = new Map<ClusterId, ForkSide>();
    await Promise.all([...addresses].map((address) => this.#probe(address, forks)));
    if (this.#deps.signal.aborted) return;
    for (const { clusterId, isWriting, addresses, lastBackup } of recorded) {
      if (!isWriting || forks.has(clusterId)) continue;
      forks.set(clusterId, { clusterId, addresses, seen: "backup", last: lastBackup ?? undefined });
    }
    // Two running clusters must not outbid each other, so wait until the other side has stopped.
    if (forks.size === 0) void this.#deps.floor?.raise();
    const before = this.#forks;
    // The alarm survives one round of failed probes.
    const missed = [...before.values()].filter(({ clusterId, seen }) =>
      seen === "node" && !forks.has(clusterId) && !this.#unreachableForks.has(clusterId)
    );
    this.#unreachableForks = new Set(missed.map(({ clusterId }) => clusterId));
    for (const side of missed) {
      forks.set(side.clusterId, side);
      for (const address of addresses) this.#queueProbe(address);
    }
    this.#forks = forks;
    for (const id of forks.keys()) {
      if (before.has(id)) continue;
      logger.error("The cluster has forked", { event: "fork", reason: this.#describeFork(id) });
    }
    for (const clusterId of before.keys()) {
      if (forks.has(clusterId)) continue;
      logger.info("The other side of the cluster fork is no longer detected", {
        event: "fork_ended",
        clusterId,
      });
    }
  }

  async #probe(address: Address, forks: Map<ClusterId, ForkSide>): Promise<void> {
    const { clock, directory, ownAddress, runtime, signal } = this.#deps;
    const status = await tryStatus(runtime, anyCluster(directory.identity, { address, signal }));
    if (status === null || !this.#isFork(status) || signal.aborted) return;
    if (status.configurationIndex === 0 || isFromWitness(status)) return;
    const { clusterId, lastWrite: last } = status;
    const link = this.#contacts.get(clusterId);
    if (link === undefined) return;
    // A cluster that has applied no command has issued no fencing token.
    if (last !== undefined) {
      this.#deps.floor?.observe(status.lastIndex + (status.revisionOffset ?? 0));
    }
    const known = forks.get(clusterId);
    if (isBetterEvidence(last, known?.last)) {
      forks.set(clusterId, { ...known, clusterId, addresses: [address], seen: "node", last });
    }
    // Some members do not report the origin of their cluster, so one report is enough.
    if (status.formerClusterIds?.includes(directory.identity.clusterId)) {
      forks.set(clusterId, { ...forks.get(clusterId)!, isSuccessor: true });
    }
    // Probe the other members too, so that the alarm stays raised if this one fails.
    this.#queueProbe(address);
    for (const member of status.members) this.#queueProbe(member.address);
    if (clock.nowMs() - link.directMs > LINK_TTL_MS) return;
    // The other node rejects the introduction, and then probes the address in it.
    const hello = { ...helloOfClient(directory.identity), address: ownAddress() };
    const timeoutMs = HANDSHAKE_TIMEOUT_MS;
    const reply = await tryHandshake(runtime, { address, signal, hello, timeoutMs });
    if (reply?.refusal === "formerCluster") this.#deps.onSuccessor(reply.clusterId);
  }

  #queueProbe(address: Address): void {
    if (splitAddress(address) === null || this.#probeQueue.size >= MEMBERS_MAX) return;
    this.#probeQueue.add(address);
  }

  #describeFork(otherId: ClusterId): string {
    const { clusterId, clusterName, formerClusterIds } = this.#deps.directory.identity;
    const isSuccessor = formerClusterIds.includes(otherId) ||
      this.#deps.history.records.some(({ formerClusterId }) => formerClusterId === otherId);
    const last = this.#deps.driver()?.applyLoop.lastWrite;
    return forkAlarmText(clusterName, {
      own: { clusterId, addresses: [this.#deps.ownAddress()], seen: "node", last, isSuccessor },
      other: this.#forks.get(otherId)!,
    });
  }
}

/**
 * The higher index wins. For equal indexes the earlier time wins, because it comes from the node
 * that applied the write first.
 */
function isBetterEvidence(last: ForkSide["last"], known: ForkSide["last"]): boolean {
  if (last === undefined || known === undefined) return known === undefined;
  return last.index === known.index ? last.timeMs < known.timeMs : last.index > known.index;
}
