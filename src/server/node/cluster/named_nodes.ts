/**
 * Checks the peer and join addresses in the start options of a node that already belongs to a
 * cluster. These addresses do not affect the membership, and startup does not wait for them. But if
 * one of them belongs to another cluster, the operator has two clusters and probably expects one.
 * The log and the status report this for as long as the other cluster responds.
 *
 * The transport connects to members anyway, so for them this module only observes the replies. It
 * probes every other address until a node of this cluster responds there. A probe is a client
 * handshake without a cluster id. Every release accepts such a handshake, and it has no effect on
 * the other cluster.
 *
 * In one case the node stops instead of warning: it is the only member of a cluster that has never
 * stored a key, so no data can be lost. This is not recorded on disk, so the node starts again
 * after its options are corrected. A restored or recovered cluster is never stopped, even if it is
 * empty.
 *
 * @module
 */
import { commandWords, freeId, programWords, type Words } from "../../../base/advice.ts";
import {
  FORMER_CLUSTER_FIX,
  otherClusterMeantFix,
  OWN_CLUSTER_FIX,
  strayMemberFix,
  twoClusters,
  untrustedNamed,
  type WayOver,
} from "../membership_advice.ts";
import { DeniedError } from "../../../base/errors.ts";
import { NAMED_NODE_MEMORY_MS, NAMED_NODE_PAUSE_MS } from "../../../base/limits.ts";
import { NetworkError, type TimerHandle } from "../../../base/runtime/runtime.ts";
import type { Address, ClusterId, NodeId } from "../../../base/types.ts";
import type { HelloReply } from "../../../core/wire/messages/hello.ts";
import type { Note } from "../../../core/wire/messages/note_codes.ts";
import { prefixedNote } from "../../../core/wire/messages/status_notes.ts";
import type { NodeOptions } from "../options/node_options.ts";
import type { ThisNode } from "../this_node.ts";
import type { Members } from "./members.ts";
import { askAnybody, askStatus, holderOf, newStart } from "./new_start.ts";
import type { NodeService } from "../node_service.ts";

/** A response from another cluster at a configured address. */
interface Sighting {
  readonly address: Address;
  readonly clusterId: ClusterId;
  readonly clusterName: string;
  readonly atMs: number;
  /**
   * How this node could join the other cluster. Null if the address belongs to a member of this
   * cluster, because joining is not advised in that case.
   */
  readonly way: WayOver | null;
}

/**
 * Returns the node addresses in the start options. Entries from a peer list also have a node id.
 */
export function namedNodes(
  { formation, commandLine }: NodeOptions,
): NonNullable<NodeOptions["otherAddresses"]> {
  if (commandLine !== undefined) return commandLine.named;
  if (formation.kind === "peers") return formation.peers;
  return formation.kind === "join" ? formation.endpoints.map((address) => ({ address })) : [];
}

/** Reports configured addresses that belong to another cluster. */
export class NamedNodes implements NodeService {
  readonly #node: ThisNode;
  readonly #members: Members;
  readonly #isBlank: () => boolean;
  /**
   * The addresses to check. Empty if the node is uninitialized at startup, because it then uses
   * these addresses to bootstrap or join.
   */
  readonly #addresses: readonly Address[];
  /**
   * This node's own address in the peer list. Another cluster at that address never stops the node,
   * because the node may have moved and the address may have been reused.
   */
  readonly #ownEntry: Address | null;
  readonly #sightings = new Map<Address, Sighting>();
  /**
   * The addresses that cannot be probed because of a TLS error. This suggests another cluster,
   * because two clusters rarely share a certificate authority.
   */
  readonly #untrusted = new Map<Address, { readonly reason: string; readonly atMs: number }>();
  /** True if the cluster had no other member when this node started. */
  #isAlone = true;
  readonly #pauses = new Set<TimerHandle>();
  readonly #closing = new AbortController();

  /** `isBlank` returns true if the applied state has never contained a key. */
  constructor(
    node: ThisNode,
    { members, isBlank }: { readonly members: Members; readonly isBlank: () => boolean },
  ) {
    this.#node = node;
    this.#members = members;
    this.#isBlank = isBlank;
    const { born, replaces } = node.identity;
    const named = born || replaces.length > 0 ? namedNodes(node.options) : [];
    this.#addresses = [...new Set(named.map(({ address }) => address))];
    this.#ownEntry = named.find(({ id }) => id === node.options.nodeId)?.address ?? null;
  }

  /** Starts the probes in the background. */
  onListening(): void {
    const { identity, address: own } = this.#node;
    const known = [...identity.members, ...this.#members.all];
    this.#isAlone = known.every(({ id }) => id === identity.nodeId);
    const dialed = known.filter(({ id }) => id !== identity.nodeId).map(({ address }) => address);
    for (const address of this.#addresses) {
      if (address !== own && !dialed.includes(address)) void this.#ask(address);
    }
  }

  /** Stops the probes and the warnings. */
  close(): void {
    this.#closing.abort();
    for (const pause of this.#pauses) this.#node.clock.clearTimer(pause);
  }

  /** Checks the hello reply that the transport received from a member's address. */
  memberAnswered(peer: NodeId, reply: HelloReply): void {
    const address = this.#members.addressOf(peer);
    if (!this.#addresses.includes(address) || !this.#members.addresses.isAtHome(peer)) return;
    this.#heard(address, { reply, way: null });
  }

  /** Status notes that name both clusters and give the steps to fix the problem. */
  get notes(): Note[] {
    const sinceMs = this.#node.clock.nowMs() - NAMED_NODE_MEMORY_MS;
    const untrusted = [...this.#untrusted.values()].filter(({ atMs }) => atMs > sinceMs);
    return [
      ...this.#others.flatMap((sightings) => [
        prefixedNote("other_cluster", this.#say(this.#message(sightings))),
        ...this.#fix(sightings, true).map((step) =>
          prefixedNote("other_cluster_fix", this.#say(step))
        ),
      ]),
      ...untrusted.map(({ reason }) => prefixedNote("other_cluster_suspected", reason)),
    ];
  }

  /** The probe results that have not expired, grouped by cluster. */
  get #others(): Sighting[][] {
    const sinceMs = this.#node.clock.nowMs() - NAMED_NODE_MEMORY_MS;
    const fresh = [...this.#sightings.values()].filter(({ atMs }) => atMs > sinceMs);
    const ids = new Set(fresh.map(({ clusterId }) => clusterId));
    return [...ids].map((id) => fresh.filter(({ clusterId }) => clusterId === id));
  }

  async #ask(address: Address): Promise<void> {
    const { clock, identity } = this.#node;
    const reply = await this.#greet(address);
    const way = reply !== null && this.#isOther(reply) ? await this.#wayOver(address, reply) : null;
    if (this.#closing.signal.aborted) return;
    if (reply !== null) this.#heard(address, { reply, way });
    if (reply?.clusterId === identity.clusterId || this.#closing.signal.aborted) return;
    const pause = clock.setTimer(() => {
      this.#pauses.delete(pause);
      void this.#ask(address);
    }, NAMED_NODE_PAUSE_MS);
    this.#pauses.add(pause);
  }

  /**
   * Performs a handshake with an address, and returns the reply. A rejection also identifies the
   * remote node. Returns null if the connection fails.
   */
  async #greet(address: Address): Promise<HelloReply | null> {
    const { clock, logger } = this.#node;
    const { signal } = this.#closing;
    try {
      const { reply } = await askAnybody(this.#node, { address, signal, ask: () => null });
      this.#untrusted.delete(address);
      return reply;
    } catch (error) {
      if (!(error instanceof NetworkError) || !error.code.startsWith("ETLS")) return null;
      const reason = this.#say(untrustedNamed(this.#node.identity, error.message));
      if (!this.#untrusted.has(address)) {
        logger.warn("There may be two clusters: cannot check the cluster of a configured peer", {
          reason,
        });
      }
      this.#untrusted.set(address, { reason, atMs: clock.nowMs() });
      return null;
    }
  }

  #isOther({ clusterId }: HelloReply): boolean {
    return clusterId !== "" && clusterId !== this.#node.identity.clusterId;
  }

  /** Returns the advice on how this node could join the cluster at `address`. */
  async #wayOver(address: Address, { clusterName, refusal }: HelloReply): Promise<WayOver> {
    const node = this.#node;
    const { nodeId } = node.identity;
    const { signal } = this.#closing;
    const status = refusal === "none" ? await askStatus(node, { address, signal }) : null;
    const members = status?.members ?? [];
    const ids = members.map(({ id }) => id);
    const here = members.find((member) => member.address === node.address);
    if (status?.configurationIndex === 0 && here !== undefined) {
      const list = members.map(({ id, address }) => `${id}=${address}`).join(",");
      const start = await newStart(node, { id: here.id, clusterName });
      return { start, how: ["peers", list], holder: null };
    }
    // A reserved member slot appears in the status as a learner that has never acknowledged an
    // entry.
    const isReserved = here !== undefined && !here.voter && here.matchIndex === 0;
    const free = ids.includes(nodeId) ? freeId(ids) : nodeId;
    const id = status === null ? "NEW" : isReserved ? here.id : free;
    const holder = here === undefined || isReserved ? null : await holderOf(node, here);
    return { start: await newStart(node, { id, clusterName }), how: ["join", address], holder };
  }

  #heard(
    address: Address,
    { reply, way }: { readonly reply: HelloReply; readonly way: WayOver | null },
  ): void {
    if (!this.#isOther(reply)) return void this.#sightings.delete(address);
    const { clusterId, clusterName } = reply;
    const isNews = !this.#others.flat().some((one) =>
      one.clusterId === clusterId && (one.address === address || one.address !== this.#ownEntry)
    );
    const atMs = this.#node.clock.nowMs();
    this.#sightings.set(address, { address, clusterId, clusterName, atMs, way });
    if (isNews) this.#tell();
  }

  /**
   * Stops the node if its own cluster is empty and has no other member. Otherwise logs a warning.
   */
  readonly #tell = (): void => {
    const { afterApplied, identity, logger, owner, running } = this.#node;
    if (this.#closing.signal.aborted) return;
    const isEmpty = this.#isAlone && this.#members.all.length === 1 &&
      identity.formerClusterIds.length === 0 && this.#isBlank();
    // Wait until the whole log is applied, because an unapplied entry may write the first key.
    if (isEmpty && running!.driver.appliedIndex < running!.consensus.status().lastIndex) {
      return void afterApplied.add(this.#tell);
    }
    afterApplied.delete(this.#tell);
    for (const sightings of this.#others) {
      const message = this.#say(this.#message(sightings));
      const ends = isEmpty && sightings.some(({ address }) => address !== this.#ownEntry);
      const fix = this.#fix(sightings, !ends);
      if (ends) return owner.fail(new DeniedError(message, { fix }));
      logger.warn(
        "Found two clusters: a configured peer is in another cluster, and this node " +
          "stays in its own",
        {
          reason: message,
          fix: fix.map((step) => this.#say(step)).join("; "),
        },
      );
    }
  };

  #message(sightings: readonly Sighting[]): Words {
    const { identity, directory: { path } } = this.#node;
    const addresses = sightings.map(({ address }) => address);
    return twoClusters({ ...identity, path }, { ...sightings[0]!, addresses });
  }

  /** Returns the steps that fix the problem, with the harmless option first. */
  #fix(sightings: readonly Sighting[], goesOn: boolean): Words[] {
    const { clusterId, formerClusterIds } = this.#node.identity;
    const { clusterId: otherId, way } = sightings.find(({ way }) => way !== null) ?? sightings[0]!;
    if (formerClusterIds.includes(otherId)) return [OWN_CLUSTER_FIX, FORMER_CLUSTER_FIX];
    const members = this.#members.all;
    const strays = members
      .filter((member) => sightings.some(({ address }) => address === member.address))
      .map(({ id, address }) => strayMemberFix(id, address));
    if (way === null) return strays;
    const served = goesOn ? { clusterId, isAlone: members.length === 1 } : null;
    return [...strays, OWN_CLUSTER_FIX, ...otherClusterMeantFix(way, served)];
  }

  /** Formats a message for the CLI or for the library, depending on how this node was started. */
  #say(words: Words): string {
    return this.#node.options.commandLine === undefined ? programWords(words) : commandWords(words);
  }
}
