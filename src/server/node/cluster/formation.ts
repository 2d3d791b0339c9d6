/**
 * The birth of a cluster from a list of nodes. A node without identity takes part in nothing before
 * it has exchanged hellos with every listed peer once, and has stored which data directory holds
 * each id. From then on another directory under a known id is refused: a node that was wiped would
 * come back as a voter that forgot its votes.
 *
 * "Exchanged" means both ways: this node knows every peer, and every peer has accepted this node. A
 * peer accepts only when it has stored whom it accepts. So whoever was born is known to all others
 * for good, and an empty directory in its place is accepted by none of them and never born. The
 * price is that the first start waits for everybody; where one node founds the cluster and others
 * join, nobody waits. Nor do founders that have found each other, and each written down all of
 * them.
 *
 * Each node then writes the same first entry: the configuration, with the data directory of every
 * member. It needs no leader, for all nodes know the same of each other.
 *
 * A crash at any time before `born` is stored starts formation again; what is stored of the others
 * stays. A first entry that was written by then is removed when the storage is opened, for the node
 * may be started with another list now; nothing can have been acknowledged behind it.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { readyVersion, upgradedTo } from "../../../core/consensus/version_upgrade.ts";
import type { LogContents } from "../../../core/driver/log_contents.ts";
import { encodeEntry } from "../../../core/storage/log/record.ts";
import type { PeerAddress } from "../../../core/transport/transport.ts";
import {
  type Address,
  type Configuration,
  configurationOf,
  EntryKind,
  FORMAT_MIN,
  type InstanceId,
  type Member,
  type NodeId,
  SPARE_FORMAT,
  VERSIONED_FORMAT,
} from "../../../base/types.ts";
import { encodeConfiguration } from "../../../core/wire/messages/storage_codec.ts";
import { programWordOf } from "../options/derived_options.ts";
import type { ThisNode } from "../this_node.ts";
import { syncLog } from "../../../core/storage/log/log.ts";

/** The log time of the first entry. */
const FIRST_LOG_TIME_MS = 1;

/** The term of the first entry, and of every node when the cluster is born. */
const FIRST_TERM = 1;

/** Learns who holds which id, until everybody is known. */
export class Formation {
  readonly #node: ThisNode;
  /** Every node of the cluster, this one included. */
  readonly #listed: readonly PeerAddress[];
  readonly #instances = new Map<NodeId, InstanceId>();
  /** Those of #instances that a crash cannot take back. */
  readonly #stored: Set<NodeId>;
  /** The nodes that know this one for good. */
  readonly #acceptedBy = new Set<NodeId>();
  /** One write to the identity at a time. */
  #saving: Promise<void> = Promise.resolve();
  #resolve: () => void = () => {};
  #reject: (error: unknown) => void = () => {};
  /** Resolves when everybody is known durably, and knows this node. */
  readonly complete: Promise<void>;

  /** Starts from what the identity holds already. */
  constructor(node: ThisNode, listed: readonly PeerAddress[]) {
    this.#node = node;
    this.#listed = listed;
    const { identity } = node;
    for (const member of identity.members) this.#instances.set(member.id, member.instanceId);
    this.#instances.set(identity.nodeId, identity.instanceId);
    this.#stored = new Set(this.#instances.keys());
    this.#acceptedBy.add(identity.nodeId);
    if (identity.isAgreed) { for (const id of this.#stored) this.#acceptedBy.add(id); }
    this.complete = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
    this.#check();
  }

  /** The ids of the nodes with which hellos were not exchanged both ways. */
  get missing(): NodeId[] {
    const ids = this.#listed.map(({ id }) => id);
    return ids.filter((id) => !this.#instances.has(id) || !this.#acceptedBy.has(id));
  }

  /** Whether `id` is one of the nodes that form the cluster. */
  lists(id: NodeId): boolean {
    return this.#listed.some((member) => member.id === id);
  }

  /** The nodes of the list but this one. */
  get others(): NodeId[] {
    return this.#listed.map(({ id }) => id).filter((id) => id !== this.#node.identity.nodeId);
  }

  /** Where the list has a node; empty where it does not. */
  addressOf(id: NodeId): Address | "" {
    return this.#listed.find((member) => member.id === id)?.address ?? "";
  }

  /** The directory that holds `id`, or null where that is not known. */
  instanceOf(id: NodeId): InstanceId | null {
    return this.#instances.get(id) ?? null;
  }

  /**
   * A hello told that `instanceId` holds `id`.
   *
   * @returns When that is stored, or null where it is already.
   */
  heard(id: NodeId, instanceId: InstanceId): Promise<void> | null {
    if (!this.lists(id)) return null;
    const known = this.#instances.get(id);
    assert(known === undefined || known === instanceId, () => `node ${id} was accepted twice`);
    if (known === undefined) {
      this.#instances.set(id, instanceId);
      this.#saving = this.#saving.then(() => this.#save());
      this.#saving.then(() => {
        this.#stored.add(id);
        this.#check();
      }, (error) => this.#reject(error));
    }
    return this.#stored.has(id) ? null : this.#saving;
  }

  /** Node `id`, which `instanceId` holds, accepted the hello of this node: it knows it for good. */
  accepted(id: NodeId, instanceId: InstanceId): void {
    this.#acceptedBy.add(id);
    this.heard(id, instanceId)?.catch(() => {});
    this.#check();
  }

  /** Writes the first entry, the first term and, last, that the node has an identity. */
  async giveBirth(): Promise<void> {
    await this.#saving;
    const { directory, log, hardState } = this.#node.storage;
    assert(this.missing.length === 0, () => `nodes ${this.missing.join(", ")} are not known`);
    assert(log.lastIndex === 0, () => `the log of an unborn node ends at ${log.lastIndex}`);
    log.append(encodeEntry(EntryKind.configuration, encodeConfiguration(this.#first()), {
      firstIndex: 1,
      term: FIRST_TERM,
      timestampMs: FIRST_LOG_TIME_MS,
    }));
    await syncLog(log);
    if (hardState.state.currentTerm < FIRST_TERM) {
      await hardState.save({ currentTerm: FIRST_TERM, votedFor: 0 });
    }
    await directory.saveIdentity({
      ...directory.identity,
      formatVersion: this.#first().format,
      members: this.#members(),
      born: true,
    });
  }

  /** What a core starts from: the entry that {@linkcode giveBirth} writes. */
  contents(): LogContents {
    return {
      baseIndex: 0,
      baseTerm: 0,
      lastIndex: 1,
      commitIndex: 0,
      lastTimestampMs: FIRST_LOG_TIME_MS,
      termRuns: [{ term: FIRST_TERM, firstIndex: 1 }],
      configurations: [{ index: 1, configuration: this.#first() }],
    };
  }

  #check(): void {
    const isStored = this.#listed.every(({ id }) => this.#stored.has(id));
    if (isStored && this.missing.length === 0) this.#resolve();
  }

  /**
   * The first configuration: the same on every node, to the byte. So it has the first format and
   * version where there are others, who may be started anew by an older program before they are
   * born: their leader raises them.
   *
   * Founders that have found each other all read the format in which ids are given, and begin with
   * that, whatever else they read or hold: no format is raised while a member is away, so one that
   * is destroyed early could never be replaced.
   */
  #first(): Configuration {
    const voters = this.#members();
    const word = programWordOf(this.#node.options);
    const least = this.#node.identity.isAgreed ? SPARE_FORMAT : FORMAT_MIN;
    if (voters.length > 1) return configurationOf(voters, least);
    const format = word.holdsFormat ? least : word.formatMax;
    const first = configurationOf(voters, format);
    if (format < VERSIONED_FORMAT) return first;
    return upgradedTo(first, { version: readyVersion(word), declared: [word] });
  }

  #members(): Member[] {
    return this.#listed
      .filter(({ id }) => this.#instances.has(id))
      .map(({ id, address }) => ({ id, address, instanceId: this.#instances.get(id)! }))
      .sort((a, b) => a.id - b.id);
  }

  async #save(): Promise<void> {
    const { directory } = this.#node;
    await directory.saveIdentity({ ...directory.identity, members: this.#members() });
  }
}
