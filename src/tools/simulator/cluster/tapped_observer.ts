/**
 * An observer between a node and its watch and rules: what these throw is a finding of this run and
 * not an error of the node, a dead process is not listened to, and others may listen as well.
 *
 * @module
 */
import type { SoftState } from "../../../core/consensus/effects.ts";
import type {
  AppendEntriesRequest,
  InstallSnapshotRequest,
  Message,
} from "../../../core/consensus/messages.ts";
import type { AlarmKind, NodeStart, RaftObserver } from "../../../core/driver/observer.ts";
import type { EntryHeader, RecordBatch } from "../../../core/storage/log/log.ts";
import type { SnapshotMeta } from "../../../core/storage/snapshots/snapshot_format.ts";
import type { Index, NodeId, Term } from "../../../base/types.ts";
import type { ToldAlarm } from "../../../core/wire/messages/node_status.ts";
import type { NodeRules } from "./node_rules.ts";

/** What {@linkcode TappedObserver} tells, and whom it asks. */
export interface ObserverTaps {
  /** Whether the process still lives: code of a dead one runs to its end without any effect. */
  readonly alive: () => boolean;
  /** Takes what the watch or the rules found wrong. */
  readonly found: (error: unknown) => void;
  /** Whether its disk holds all that the node has stored: rot may hide some. */
  readonly isWhole: () => boolean;
  /** A snapshot that covers everything up to `lastIncludedIndex` replaced the log. */
  readonly installed: (lastIncludedIndex: Index) => void;
  /** The node appended records. */
  readonly appended: () => void;
  /** The node found that states differ. */
  readonly alarmed: (alarm: ToldAlarm, kind: AlarmKind) => void;
  /** The node changed role, term or leader. */
  readonly roleChanged: (state: SoftState) => void;
  /** The node knows that everything up to `index` is committed. */
  readonly committed?: (index: Index) => void;
  /** A message goes out. */
  readonly said?: (message: Message) => void;
}

/** Passes on what one life of a node reports. */
export class TappedObserver implements RaftObserver {
  readonly #watch: RaftObserver;
  readonly #rules: NodeRules;
  readonly #taps: ObserverTaps;

  /** Creates the observer of one life. */
  constructor({ watch, rules }: { watch: RaftObserver; rules: NodeRules }, taps: ObserverTaps) {
    this.#watch = watch;
    this.#rules = rules;
    this.#taps = taps;
  }

  /** The log was opened. An error of reading it is the node's own. */
  async opened(start: NodeStart): Promise<void> {
    if (!this.#taps.alive()) return;
    await this.#watch.opened(start);
    this.#tell(() => this.#rules.opened(start.hardState, start.instanceId, this.#taps.isWhole()));
  }

  /** Reports, after the fact, that the log was empty when it was opened. */
  openedEmpty(start: NodeStart): void {
    const log = { firstIndex: 1, lastIndex: 0 } as NodeStart["log"];
    this.#tell(() => void this.#watch.opened({ ...start, log }));
    this.#tell(() => this.#rules.opened(start.hardState, start.instanceId, true));
  }

  /** Records were appended. */
  appended(batch: RecordBatch): void {
    this.#tell(() => this.#watch.appended(batch));
    if (this.#taps.alive()) this.#taps.appended();
  }

  /** The end of the log was removed. */
  truncated(lastIndexKept: Index): void {
    this.#tell(() => this.#watch.truncated(lastIndexKept));
    this.#tell(() => this.#rules.truncated(lastIndexKept));
  }

  /** A piece of a snapshot, or a base, is about to be stored. */
  receiving(request: InstallSnapshotRequest): void {
    this.#tell(() => this.#rules.receiving(request));
  }

  /** A snapshot from the leader replaced the log. */
  installed(meta: SnapshotMeta): void {
    this.#tell(() => this.#watch.installed(meta));
    this.#tell(() => this.#taps.installed(meta.lastIncludedIndex));
  }

  /** A sync of the log begins. */
  syncing(): () => void {
    this.#tell(() => this.#rules.syncBegins());
    return () => this.#tell(() => this.#rules.syncCompletes());
  }

  /** Everything up to `index` is committed. */
  committed(index: Index, term: Term): void {
    this.#tell(() => this.#watch.committed(index, term));
    this.#tell(() => this.#rules.committed(index));
    this.#tell(() => this.#taps.committed?.(index));
  }

  /** An entry is about to be applied. */
  applying(header: EntryHeader, payload: Uint8Array): void {
    this.#tell(() => this.#watch.applying(header, payload));
  }

  /** Role, term or leader changed. */
  roleChanged(state: SoftState): void {
    this.#tell(() => this.#watch.roleChanged(state));
    this.#tell(() => this.#taps.roleChanged(state));
  }

  /** States were found to differ. */
  alarmed(alarm: ToldAlarm, kind: AlarmKind): void {
    this.#tell(() => this.#taps.alarmed(alarm, kind));
  }

  /** A message goes out. */
  said(message: Message, to: NodeId): void {
    this.#tell(() => {
      this.#rules.said(message, to);
      this.#taps.said?.(message);
    });
  }

  /** The entries of a message go out. */
  sentEntries(message: AppendEntriesRequest): void {
    this.#tell(() => this.#rules.sentEntries(message));
  }

  #tell(report: () => void): void {
    if (!this.#taps.alive()) return;
    try {
      report();
    } catch (error) {
      this.#taps.found(error);
    }
  }
}
