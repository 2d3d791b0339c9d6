/**
 * Tracks the cluster configurations in the log. A configuration takes effect as soon as it is
 * appended (§6 of the Raft paper). If its entry is truncated, the previous configuration takes
 * effect again.
 *
 * This rule ensures that any two configurations that are in effect at the same time have
 * overlapping quorums. In etcd, a configuration takes effect only when it is applied, which needs
 * additional rules to prevent unsafe overlaps between changes.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import {
  type Configuration,
  type Format,
  FORMAT_MIN,
  type Index,
  type NodeId,
} from "../../base/types.ts";
import { allMembers, memberOf } from "./quorum.ts";

const TWO_POW_32 = 4294967296;

export interface IndexedConfiguration {
  readonly index: Index;
  readonly configuration: Configuration;
}

export interface SavedMembership {
  readonly version: number;
  readonly configurations: readonly IndexedConfiguration[];
  readonly joinedAt: readonly (readonly [NodeId, Index])[][];
  readonly commitIndex: Index;
  readonly formatSeen: Format;
}

/** The latest committed configuration and all later configurations in the log. */
export class Membership {
  /** Increases if the latest or committed configuration, or the set of removed members, changes. */
  version = 0;
  #configurations: IndexedConfiguration[] = [];
  /** For each configuration, the `joinIndexOf` each member. */
  readonly #joinIndexes = new WeakMap<IndexedConfiguration, ReadonlyMap<NodeId, Index>>();
  #commitIndex: Index;
  #highestFormatSeen: Format = FORMAT_MIN;

  /** `configurations` are those of the snapshot and the log, in ascending order. */
  constructor(configurations: readonly IndexedConfiguration[], commitIndex: Index = 0) {
    assert(configurations.length > 0, "the node has no configuration");
    for (const configuration of configurations) this.#pushConfiguration(configuration);
    this.#commitIndex = commitIndex;
    this.committed(commitIndex);
  }

  /** The configuration in effect: the latest one in the log, even if it is not committed. */
  get latest(): IndexedConfiguration {
    return this.#configurations[this.#configurations.length - 1]!;
  }

  get latestCommitted(): IndexedConfiguration | null {
    const first = this.#configurations[0]!;
    return first.index <= this.#commitIndex ? first : null;
  }

  /** The highest data format that was ever in effect on this node, and may therefore be on disk. */
  get formatSeen(): Format {
    return this.#highestFormatSeen;
  }

  get isChanging(): boolean {
    const { index, configuration } = this.latest;
    return index > this.#commitIndex || configuration.votersOld.length > 0;
  }

  /** The old voters during a voter change, until its final entry is known to be committed. */
  get outgoingVoters(): NodeId[] {
    const { voters, votersOld } = this.latest.configuration;
    // The previous configuration is kept only until the latest one is committed.
    const previous = this.#configurations.at(-2)?.configuration;
    if (votersOld.length > 0 || previous === undefined) return votersOld.map(({ id }) => id);
    if (previous.votersOld.length > 0) return previous.votersOld.map(({ id }) => id);
    const before = previous.voters.map(({ id }) => id);
    const isSame = before.length === voters.length && voters.every(({ id }) => before.includes(id));
    return isSame ? [] : before;
  }

  /** Starts with the latest committed configuration, or with the oldest if none is committed. */
  get configurations(): readonly IndexedConfiguration[] {
    return this.#configurations;
  }

  append(configuration: IndexedConfiguration): void {
    assert(
      configuration.index > this.latest.index,
      () => `configuration index ${configuration.index} is not after the latest one`,
    );
    this.#pushConfiguration(configuration);
    this.version += 1;
  }

  /**
   * Returns the replication session of a current or recently removed member. A member that is added
   * again gets a new session, so that the leader can ignore old responses, whose acknowledged
   * entries may have been lost.
   */
  replicationSession(id: NodeId): number {
    return this.joinIndexOf(id) % TWO_POW_32;
  }

  /** Returns the oldest known index since which `id` has been a member with its data directory. */
  joinIndexOf(id: NodeId): Index {
    const known = this.#configurations.findLast((entry) => this.#joinIndexes.get(entry)!.has(id));
    assert(
      known !== undefined,
      () => `node ${id} is not in the configuration at index ${this.latest.index}`,
    );
    return this.#joinIndexes.get(known)!.get(id)!;
  }

  /** Replaces all configurations with the committed configuration of a snapshot. */
  reset(configuration: IndexedConfiguration): void {
    const committedIndex = this.latestCommitted?.index ?? 0;
    assert(
      configuration.index >= committedIndex,
      () => `configuration index ${configuration.index} is before the committed one`,
    );
    // Drop the join indexes too, because the configurations before the snapshot are unknown.
    this.#configurations = [];
    this.#pushConfiguration(configuration);
    this.#commitIndex = Math.max(this.#commitIndex, configuration.index);
    this.version += 1;
  }

  truncateSuffix(lastIndexKept: Index): void {
    const kept = this.#configurations.filter((entry) => entry.index <= lastIndexKept);
    assert(kept.length > 0, () => `no configuration is left at or before ${lastIndexKept}`);
    if (kept.length < this.#configurations.length) this.version += 1;
    this.#configurations = kept;
  }

  /** Discards the configurations before the latest committed one. */
  committed(commitIndex: Index): void {
    const before = this.latestCommitted;
    this.#commitIndex = Math.max(this.#commitIndex, commitIndex);
    while (this.#configurations.length > 1 && this.#configurations[1]!.index <= commitIndex) {
      this.#configurations.shift();
    }
    if (this.latestCommitted !== before) this.version += 1;
  }

  save(): SavedMembership {
    return {
      version: this.version,
      configurations: this.#configurations,
      joinedAt: this.#configurations.map((entry) => [...this.#joinIndexes.get(entry)!]),
      commitIndex: this.#commitIndex,
      formatSeen: this.#highestFormatSeen,
    };
  }

  load({ version, configurations, joinedAt, commitIndex, formatSeen }: SavedMembership): void {
    this.version = version;
    this.#configurations = [...configurations];
    configurations.forEach((entry, at) => this.#joinIndexes.set(entry, new Map(joinedAt[at])));
    this.#commitIndex = commitIndex;
    this.#highestFormatSeen = formatSeen;
  }

  #pushConfiguration(entry: IndexedConfiguration): void {
    const before = this.#configurations[this.#configurations.length - 1];
    const rows = before === undefined ? undefined : this.#joinIndexes.get(before);
    const joinedAt = new Map<NodeId, Index>();
    for (const { id, instanceId } of allMembers(entry.configuration)) {
      const was = before === undefined ? null : memberOf(before.configuration, id);
      joinedAt.set(id, was?.instanceId === instanceId ? rows!.get(id)! : entry.index);
    }
    this.#joinIndexes.set(entry, joinedAt);
    this.#highestFormatSeen = Math.max(this.#highestFormatSeen, entry.configuration.format);
    this.#configurations.push(entry);
  }
}
