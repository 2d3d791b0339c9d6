/**
 * Observes one simulated node and reports its activity to the safety checkers.
 *
 * The observer builds its own copy of the node's log from the node's events, and reloads the copy
 * from disk at each start. Compacted entries stay in the copy until that reload.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { joinBytes } from "../../../base/bytes.ts";
import { plainRequest } from "../../../stores/typed/annotations.ts";
import { COMMAND_ID_BYTES } from "../../../wire/messages/command_id.ts";
import type { SoftState } from "../../../core/consensus/effects.ts";
import type { NodeStart, RaftObserver } from "../../../core/driver/observer.ts";
import { crc32 } from "../../../base/crypto/checksum.ts";
import type { EntryHeader, RecordBatch } from "../../../core/storage/log/log.ts";
import { recordEnd, recordHeader, recordPayload } from "../../../core/storage/log/record.ts";
import type { SnapshotMeta } from "../../../core/storage/snapshots/snapshot_format.ts";
import {
  type Configuration,
  EntryKind,
  type Index,
  type LogTimeMs,
  type NodeId,
  type Term,
} from "../../../base/types.ts";
import { decodeConfiguration } from "../../../wire/messages/storage_codec.ts";
import type { LogTimeRule } from "../checkers/log_time_rule.ts";
import {
  type Observations,
  type ObservedEntry,
  type ObservedLog,
  PropertyViolation,
} from "../checkers/raft_properties.ts";
import {
  checkConfigurationChange,
  type ConfigurationAt,
  type LeaderConfigurations,
  type LogEnd,
} from "../checkers/raft_rules.ts";

const READ_BYTES_MAX = 1024 * 1024;

/**
 * Returns a fingerprint of an entry's kind and payload. It ignores the stamp of a typed command, so
 * that each attempt has the hash of what was sent.
 */
export function payloadHash(kind: number, payload: Uint8Array): string {
  const command = payload.subarray(COMMAND_ID_BYTES);
  const request = plainRequest(command);
  if (request !== command) payload = joinBytes([payload.subarray(0, COMMAND_ID_BYTES), request]);
  return `${kind}:${payload.length}:${crc32(payload)}`;
}

interface WitnessFacts {
  readonly witnessId: NodeId;
  readonly logTimeRule: LogTimeRule;
}

/** Observes one simulated node across all its restarts. */
export class NodeWatch implements RaftObserver {
  readonly #nodeId: NodeId;
  readonly #observations: Observations;
  /** The entry just before `#log`. The term is null if unknown. */
  #baseIndex: Index = 0;
  #baseTerm: Term | null = 0;
  #log: ObservedEntry[] = [];
  #committedIndex: Index = 0;
  /** Log time of the last entry, or 0 if unknown. */
  #logTimeMs: LogTimeMs = 0;
  #lastApplied: Index = 0;
  #snapshotIndex: Index = 0;
  /**
   * The snapshot's configuration, followed by the later configurations in the log, in index order.
   */
  #configurations: ConfigurationAt[] = [];
  /**
   * The scheduler event in which `#configurations` last changed, and the configuration before that
   * event.
   */
  #configurationBeforeEvent:
    | { readonly event: number; readonly latest: ConfigurationAt | null }
    | null = null;
  readonly #eventCount: () => number;
  /** The number of snapshots installed, counted across restarts. */
  installations = 0;
  /** 0 if the node is not the leader. */
  leadingTerm: Term = 0;
  /** Null if the cluster has no witness. */
  witnessFacts: WitnessFacts | null = null;
  /**
   * The newest base (a snapshot without data) on a witness's disk. Null for a server, and before
   * the first start.
   */
  base: LogEnd | null = null;

  constructor(nodeId: NodeId, observations: Observations, eventCount: () => number) {
    this.#nodeId = nodeId;
    this.#observations = observations;
    this.#eventCount = eventCount;
  }

  get isWitness(): boolean {
    return this.witnessFacts?.witnessId === this.#nodeId;
  }

  get log(): ObservedLog {
    return {
      lastIncludedIndex: this.#baseIndex,
      lastIncludedTerm: this.#baseTerm ?? 0,
      entries: this.#log,
    };
  }

  get lastIndex(): Index {
    return this.#baseIndex + this.#log.length;
  }

  /** Last index of the snapshot that the node loaded at startup or most recently installed. */
  get coveredIndex(): Index {
    return this.#snapshotIndex;
  }

  /** 0 if there is no configuration. */
  get configurationIndex(): Index {
    return this.#configurations.at(-1)?.index ?? 0;
  }

  /** The latest configuration in the log or the snapshot. */
  get configuration(): Configuration | null {
    return this.#configurations.at(-1)?.configuration ?? null;
  }

  get configurations(): readonly ConfigurationAt[] {
    return this.#configurations;
  }

  /** Returns the log's configurations, and the one in effect before the scheduler event `event`. */
  configurationsIn(event: number): LeaderConfigurations {
    const latest = this.#configurations.at(-1) ?? null;
    const before = this.#configurationBeforeEvent?.event === event
      ? this.#configurationBeforeEvent.latest
      : latest;
    return { all: this.#configurations, before };
  }

  termAt(index: Index): Term | null {
    if (index === this.#baseIndex) return this.#baseTerm;
    return this.#log[index - this.#baseIndex - 1]?.term ?? null;
  }

  /** A restart resets this index to the snapshot's index. */
  get lastApplied(): Index {
    return this.#lastApplied;
  }

  /** Reloads the copy of the log from disk when the node starts. */
  async opened({ log, snapshot, resumedIndex }: NodeStart): Promise<void> {
    this.leadingTerm = 0;
    const baseIndex = log.firstIndex - 1;
    const isBase = snapshot?.lastIncludedIndex === baseIndex;
    this.#baseTerm = isBase ? snapshot.lastIncludedTerm : this.termAt(baseIndex);
    this.#resetLogAt(baseIndex, snapshot);
    let index = log.firstIndex;
    while (index <= log.lastIndex) {
      const range = { firstIndex: index, lastIndex: log.lastIndex, bytesMax: READ_BYTES_MAX };
      const batch = await log.read(range);
      this.appended(batch);
      index = batch.lastIndex + 1;
    }
    if (resumedIndex !== undefined) this.rebuilt(resumedIndex);
  }

  rebuilt(lastApplied: Index): void {
    this.#lastApplied = lastApplied;
    this.#observations.onRestored({ nodeId: this.#nodeId, lastApplied });
  }

  appended(batch: RecordBatch): void {
    let offset = 0;
    while (offset < batch.bytes.length) {
      const { index, term, kind, timestampMs } = recordHeader(batch.bytes, offset);
      this.#checkLogTime(index, timestampMs);
      this.witnessFacts?.logTimeRule.onAppended({ index, term, timestampMs });
      assert(index === this.lastIndex + 1, () =>
        `entry ${index} does not follow entry ` +
        `${this.lastIndex}`);
      const entry = {
        index,
        term,
        payloadHash: payloadHash(kind, recordPayload(batch.bytes, offset)),
      };
      if (kind === EntryKind.configuration) this.#onConfigurationEntry(index, batch.bytes, offset);
      const previousTerm = this.termAt(index - 1);
      this.#log.push(entry);
      // The previous term can be unknown for the first entry of a compacted log. The checkers saw
      // that entry when it was first appended.
      if (previousTerm !== null) {
        const { payloadHash } = entry;
        const nodeId = this.#nodeId;
        // An object spread would cost more than the rest of this loop.
        this.#observations.onAppended({ nodeId, previousTerm, index, term, payloadHash });
      }
      offset = recordEnd(batch.bytes, offset);
    }
  }

  installed(meta: SnapshotMeta): void {
    const { lastIncludedIndex, lastIncludedTerm } = meta;
    this.installations += 1;
    this.#baseTerm = lastIncludedTerm;
    this.#resetLogAt(lastIncludedIndex, meta);
  }

  truncated(lastIndexKept: Index): void {
    this.#log.length = Math.min(this.#log.length, Math.max(0, lastIndexKept - this.#baseIndex));
    this.#logTimeMs = 0;
    if (this.configurationIndex <= lastIndexKept) return;
    this.#savePreviousConfiguration();
    this.#configurations = this.#configurations.filter(({ index }) => index <= lastIndexKept);
  }

  /** `term` is the node's current term, which `roleChanged` may not have reported yet. */
  committed(index: Index, term: Term): void {
    for (let next = this.#committedIndex + 1; next <= index; next += 1) {
      const entry = this.#log[next - this.#baseIndex - 1];
      assert(
        entry !== undefined,
        () => `node ${this.#nodeId} commits ${next}, which it does not hold`,
      );
      this.#observations.onCommitted({
        nodeId: this.#nodeId,
        commitTerm: term,
        index: entry.index,
        term: entry.term,
        payloadHash: entry.payloadHash,
      });
    }
    this.#committedIndex = Math.max(this.#committedIndex, index);
  }

  applying(header: EntryHeader, payload: Uint8Array): void {
    const { index, term, kind } = header;
    if (this.isWitness) {
      throw new PropertyViolation("Witness", `witness ${this.#nodeId} applies entry ${index}`);
    }
    this.#lastApplied = index;
    this.#observations.onApplied({
      nodeId: this.#nodeId,
      index,
      term,
      payloadHash: payloadHash(kind, payload),
    });
  }

  roleChanged(state: SoftState): void {
    this.leadingTerm = state.role === "leader" ? state.term : 0;
    if (this.leadingTerm === 0) return;
    const log = { ...this.log, entries: [...this.#log] };
    this.#observations.onLeader({ nodeId: this.#nodeId, term: state.term, log });
  }

  #resetLogAt(baseIndex: Index, snapshot: SnapshotMeta | null): void {
    const lastApplied = snapshot?.lastIncludedIndex ?? 0;
    this.#baseIndex = baseIndex;
    this.#log = [];
    this.#snapshotIndex = lastApplied;
    // At startup the log can begin before the snapshot's index. The snapshot's log time is then no
    // lower bound for the first entries.
    this.#logTimeMs = baseIndex === lastApplied ? snapshot?.logTimeMs ?? 0 : 0;
    this.#savePreviousConfiguration();
    this.#configurations = snapshot === null
      ? []
      : [{ index: snapshot.configurationIndex, configuration: snapshot.configuration }];
    this.#committedIndex = lastApplied;
    this.#lastApplied = lastApplied;
    this.#observations.onRestored({ nodeId: this.#nodeId, lastApplied });
    if (!this.isWitness) return;
    this.base = { index: lastApplied, term: snapshot?.lastIncludedTerm ?? 0 };
    // A witness's base (a snapshot without data) can have a later log time than the entries after
    // it, because the leader already had those entries when it sent the base.
    this.#logTimeMs = 0;
    if (snapshot !== null) this.witnessFacts!.logTimeRule.onBase(snapshot);
  }

  #onConfigurationEntry(index: Index, bytes: Uint8Array, offset: number): void {
    if (index <= this.configurationIndex) return;
    this.#savePreviousConfiguration();
    const configuration = decodeConfiguration(recordPayload(bytes, offset));
    const before = this.#configurations.at(-1);
    if (before !== undefined) checkConfigurationChange(before, { index, configuration });
    this.#configurations.push({ index, configuration });
  }

  /**
   * Log time must never decrease, so that leases and TTLs expire in the same order on every node.
   */
  #checkLogTime(index: Index, timestampMs: LogTimeMs): void {
    const before = this.#logTimeMs;
    this.#logTimeMs = timestampMs;
    if (timestampMs >= before) return;
    throw new PropertyViolation(
      "Log time",
      `entry ${index} of node ${this.#nodeId} has log time ${timestampMs} ms, but the previous ` +
        `entry has ${before} ms`,
    );
  }

  #savePreviousConfiguration(): void {
    const event = this.#eventCount();
    if (this.#configurationBeforeEvent?.event === event) return;
    this.#configurationBeforeEvent = { event, latest: this.#configurations.at(-1) ?? null };
  }
}
