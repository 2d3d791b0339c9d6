/**
 * The nodes that a start names although the data directory has a cluster already. They decide
 * nothing, and nobody waits for them; but where they belong to another cluster, somebody believes
 * in one cluster and has two. The log and the status say so for as long as that is answered.
 *
 * Members are dialed anyway, so their answers are merely heard. Any other address is asked as a
 * client asks that wants no cluster in particular: every version answers that, and nobody is
 * refused, added or counted by it. It is asked until it answers for this cluster.
 *
 * One node ends instead: the only member of a cluster that has never had a key, which nobody can
 * miss. Nothing of that is stored, so it starts again once it is told otherwise. A cluster that was
 * restored or recovered is meant whatever it holds.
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

/** What has answered at an address for another cluster. */
interface Sighting {
  readonly address: Address;
  readonly clusterId: ClusterId;
  readonly clusterName: string;
  readonly atMs: number;
  /** Null where a member of this cluster belongs there: nobody is advised to follow that one. */
  readonly way: WayOver | null;
}

/** The nodes that a start names; with an id those of a list. */
export function namedNodes(
  { formation, commandLine }: NodeOptions,
): NonNullable<NodeOptions["otherAddresses"]> {
  if (commandLine !== undefined) return commandLine.named;
  if (formation.kind === "peers") return formation.peers;
  return formation.kind === "join" ? formation.endpoints.map((address) => ({ address })) : [];
}

/** Those of one node. */
export class NamedNodes implements NodeService {
  readonly #node: ThisNode;
  readonly #members: Members;
  readonly #isBlank: () => boolean;
  /** None for a node that gets its cluster in this life: then they do decide. */
  readonly #addresses: readonly Address[];
  /** Where a list has this node itself: it may have left that to anybody, which never ends it. */
  readonly #ownEntry: Address | null;
  readonly #sightings = new Map<Address, Sighting>();
  /** Where certificates keep it from asking: two clusters seldom have one authority. */
  readonly #untrusted = new Map<Address, { readonly reason: string; readonly atMs: number }>();
  /** It has had no other member since it started. */
  #isAlone = true;
  readonly #pauses = new Set<TimerHandle>();
  readonly #closing = new AbortController();

  /** Asks nobody yet; `isBlank` says whether the state, as it is applied, has never had a key. */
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

  /** Begins to ask, and returns at once. */
  onListening(): void {
    const { identity, address: own } = this.#node;
    const known = [...identity.members, ...this.#members.all];
    this.#isAlone = known.every(({ id }) => id === identity.nodeId);
    const dialed = known.filter(({ id }) => id !== identity.nodeId).map(({ address }) => address);
    for (const address of this.#addresses) {
      if (address !== own && !dialed.includes(address)) void this.#ask(address);
    }
  }

  /** Asks and says nothing more. */
  close(): void {
    this.#closing.abort();
    for (const pause of this.#pauses) this.#node.clock.clearTimer(pause);
  }

  /** This is answered where a member is dialed. */
  memberAnswered(peer: NodeId, reply: HelloReply): void {
    const address = this.#members.addressOf(peer);
    if (!this.#addresses.includes(address) || !this.#members.addresses.isAtHome(peer)) return;
    this.#heard(address, { reply, way: null });
  }

  /** Both clusters and the way out, for the status. */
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

  /** What counts still, cluster by cluster. */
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

  /** Who is at an address, which also a refusal says; null for nobody. */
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

  /** How this node would get into the cluster that answers at `address`. */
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
    // A place that waits for a new node is a learner's that has never been reached.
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

  /** Ends the node, or warns. */
  readonly #tell = (): void => {
    const { afterApplied, identity, logger, owner, running } = this.#node;
    if (this.#closing.signal.aborted) return;
    const isEmpty = this.#isAlone && this.#members.all.length === 1 &&
      identity.formerClusterIds.length === 0 && this.#isBlank();
    // The first key may be in what is not applied yet.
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

  /** The harmless way comes first. */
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

  /** In the words of whoever has started this node. */
  #say(words: Words): string {
    return this.#node.options.commandLine === undefined ? programWords(words) : commandWords(words);
  }
}
