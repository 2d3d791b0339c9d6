/**
 * Bootstraps a cluster from a list of initial members.
 *
 * An uninitialized node does not run Raft until it has stored the instance id (data directory) of
 * every listed peer, and every peer has accepted this node. A peer accepts a node only after
 * storing its instance id. All other members therefore reject an empty directory with the id of an
 * initialized node. Otherwise a wiped node could return as a voter that has forgotten its votes.
 *
 * The cost is that the first start waits for all listed nodes. There is no wait if one node
 * bootstraps and the others join, or if discovery has already stored the agreed list on every
 * initial member.
 *
 * Each node then writes the same first log entry: the configuration, with every instance id. This
 * needs no leader, because all nodes have the same information.
 *
 * If the node crashes before the `born` flag is stored, the bootstrap restarts and keeps the stored
 * instance ids. A first entry that was already written is removed when the storage is opened,
 * because the list may have changed. This is safe because no later entry can have been
 * acknowledged.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { newestAcceptedVersion, upgradedTo } from "../../../core/consensus/version_upgrade.ts";
import type { LogContents } from "../../../core/driver/log_contents.ts";
import { needsStamp, newStamp } from "../../../core/driver/typed/stamper.ts";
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
  type Stamp,
  VERSIONED_FORMAT,
} from "../../../base/types.ts";
import { encodeConfiguration } from "../../../wire/messages/storage_codec.ts";
import { minFormatForKind } from "../../startup/decide_kind.ts";
import { declarationOf } from "../options/derived_options.ts";
import { syncLog } from "../../../core/storage/log/log.ts";
import type { Dependencies } from "../dependencies.ts";
import { stampingOf } from "../../../core/state_machine/store_adapter.ts";

const FIRST_LOG_TIME_MS = 1;

/** Also the initial term of every node. */
const FIRST_TERM = 1;

type Deps = Dependencies<"runtime" | "options" | "directory" | "storage">;

export class Formation {
  readonly #deps: Deps;
  /** The initial members, including this node. */
  readonly #initialMembers: readonly PeerAddress[];
  readonly #instanceIds = new Map<NodeId, InstanceId>();
  /** The nodes whose instance id is durably stored. */
  readonly #storedNodeIds: Set<NodeId>;
  /** The nodes that have durably stored this node's instance id. */
  readonly #acceptedBy = new Set<NodeId>();
  /** Serializes the writes to the identity file. */
  #saveQueue: Promise<void> = Promise.resolve();
  #resolve: () => void = () => {};
  #reject: (error: unknown) => void = () => {};
  /**
   * Resolves after this node has stored every listed node, and every listed node has accepted this
   * node.
   */
  readonly complete: Promise<void>;

  /** Resumes from the members that are already stored in the identity file. */
  constructor(deps: Deps, listed: readonly PeerAddress[]) {
    this.#deps = deps;
    this.#initialMembers = listed;
    const { identity } = deps.directory;
    for (const member of identity.members) this.#instanceIds.set(member.id, member.instanceId);
    this.#instanceIds.set(identity.nodeId, identity.instanceId);
    this.#storedNodeIds = new Set(this.#instanceIds.keys());
    this.#acceptedBy.add(identity.nodeId);
    if (identity.isAgreed) { for (const id of this.#storedNodeIds) this.#acceptedBy.add(id); }
    this.complete = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
    this.#resolveIfComplete();
  }

  /** The nodes with which the handshake has not yet succeeded in both directions. */
  get missing(): NodeId[] {
    const ids = this.#initialMembers.map(({ id }) => id);
    return ids.filter((id) => !this.#instanceIds.has(id) || !this.#acceptedBy.has(id));
  }

  /** Settles after the pending writes of instance ids. */
  get pendingSaves(): Promise<void> {
    return this.#saveQueue;
  }

  isListed(id: NodeId): boolean {
    return this.#initialMembers.some((member) => member.id === id);
  }

  get peerIds(): NodeId[] {
    const { nodeId } = this.#deps.directory.identity;
    return this.#initialMembers.map(({ id }) => id).filter((id) => id !== nodeId);
  }

  addressOf(id: NodeId): Address | "" {
    return this.#initialMembers.find((member) => member.id === id)?.address ?? "";
  }

  instanceOf(id: NodeId): InstanceId | null {
    return this.#instanceIds.get(id) ?? null;
  }

  /**
   * Records the instance id from a handshake.
   *
   * @returns A promise for the write. Null if the id is already stored, or the node is not listed.
   */
  saveInstance(id: NodeId, instanceId: InstanceId): Promise<void> | null {
    if (!this.isListed(id)) return null;
    const known = this.#instanceIds.get(id);
    assert(
      known === undefined || known === instanceId,
      () => `node ${id} has two instance ids`,
    );
    if (known === undefined) {
      this.#instanceIds.set(id, instanceId);
      this.#saveQueue = this.#saveQueue.then(() => this.#save());
      this.#saveQueue.then(() => {
        this.#storedNodeIds.add(id);
        this.#resolveIfComplete();
      }, (error) => this.#reject(error));
    }
    return this.#storedNodeIds.has(id) ? null : this.#saveQueue;
  }

  /** Records that node `id` has durably stored this node's instance id. */
  markAcceptedBy(id: NodeId, instanceId: InstanceId): void {
    this.#acceptedBy.add(id);
    this.saveInstance(id, instanceId)?.catch(() => {});
    this.#resolveIfComplete();
  }

  /** Writes the first log entry and the first term, and only then marks the node as initialized. */
  async bootstrap(): Promise<void> {
    await this.#saveQueue;
    const { directory, log, hardState } = this.#deps.storage;
    assert(this.missing.length === 0, () => `bootstrap began without nodes ${this.missing}`);
    assert(
      log.lastIndex === 0,
      () => `the log has ${log.lastIndex} entries before bootstrap`,
    );
    const first = this.#firstConfiguration();
    log.append(
      encodeEntry(EntryKind.configuration, encodeConfiguration(first, this.#stampOf(first)), {
        firstIndex: 1,
        term: FIRST_TERM,
        timestampMs: FIRST_LOG_TIME_MS,
      }),
    );
    await syncLog(log);
    if (hardState.state.currentTerm < FIRST_TERM) {
      await hardState.save({ currentTerm: FIRST_TERM, votedFor: 0 });
    }
    await directory.saveIdentity({
      ...directory.identity,
      formatVersion: this.#firstConfiguration().format,
      members: this.#members(),
      machineKind: declarationOf(this.#deps.options).machineKind,
      born: true,
    });
  }

  /** Summarizes the log that {@linkcode bootstrap} writes. */
  initialLog(): LogContents {
    return {
      baseIndex: 0,
      baseTerm: 0,
      lastIndex: 1,
      commitIndex: 0,
      lastTimestampMs: FIRST_LOG_TIME_MS,
      termRuns: [{ term: FIRST_TERM, firstIndex: 1 }],
      configurations: [{ index: 1, configuration: this.#firstConfiguration() }],
    };
  }

  #resolveIfComplete(): void {
    const isStored = this.#initialMembers.every(({ id }) => this.#storedNodeIds.has(id));
    if (isStored && this.missing.length === 0) this.#resolve();
  }

  /**
   * The first configuration must be byte-identical on every node. With several initial members it
   * therefore uses the oldest format and state machine version, because a member may restart with
   * an older binary. The leader upgrades both later.
   *
   * Members that used discovery have agreed on the newest format that all of them accept, which is
   * at least `SPARE_FORMAT`. The format is never upgraded while a member is unreachable, so a member
   * that is destroyed early would otherwise block the upgrade until an operator removes it.
   */
  #firstConfiguration(): Configuration {
    const voters = this.#members();
    const program = declarationOf(this.#deps.options);
    const { isAgreed, formatVersion } = this.#deps.directory.identity;
    const agreed = isAgreed ? Math.max(SPARE_FORMAT, formatVersion) : FORMAT_MIN;
    const least = Math.max(agreed, minFormatForKind(program.machineKind));
    if (voters.length > 1) return configurationOf(voters, least);
    const format = program.holdsFormat ? least : program.formatMax;
    const first = configurationOf(voters, format);
    if (format < VERSIONED_FORMAT) return first;
    return upgradedTo(first, newestAcceptedVersion(program), [program]);
  }

  /** A sole member starts with its newest version, so the first entry can run `upgrade`. */
  #stampOf(first: Configuration): Stamp | null {
    const { options: { stateMachine = {} }, runtime: { clock, random } } = this.#deps;
    if (!needsStamp(first) || stampingOf(stateMachine) === null) return null;
    return newStamp(random, { wallMs: Math.floor(clock.wallMs()), isAgreed: true });
  }

  #members(): Member[] {
    return this.#initialMembers
      .filter(({ id }) => this.#instanceIds.has(id))
      .map(({ id, address }) => ({ id, address, instanceId: this.#instanceIds.get(id)! }))
      .sort((a, b) => a.id - b.id);
  }

  async #save(): Promise<void> {
    const { directory } = this.#deps;
    await directory.saveIdentity({ ...directory.identity, members: this.#members() });
  }
}
