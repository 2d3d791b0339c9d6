/**
 * An observer that forwards a node's events to its `NodeWatch`, its `NodeRules` and additional
 * callbacks.
 *
 * If one of them throws, the error is recorded as a defect of the simulation run and does not reach
 * the node. Events from a crashed process are ignored.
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
import type { WireAlarm } from "../../../wire/messages/node_status.ts";
import type { NodeRules } from "./node_rules.ts";

export interface ObserverTaps {
  /** After a simulated crash, code of the process can still run, but it must have no effect. */
  readonly isProcessAlive: () => boolean;
  /** Receives an error that a safety check threw. */
  readonly onError: (error: unknown) => void;
  /**
   * Returns false if injected corruption may have silently dropped data that the node had stored.
   */
  readonly isDataIntact: () => boolean;
  readonly onSnapshotInstalled: (lastIncludedIndex: Index) => void;
  readonly onAppended: () => void;
  readonly onAlarm: (alarm: WireAlarm, kind: AlarmKind) => void;
  readonly onRoleChanged: (state: SoftState) => void;
  readonly committed?: (index: Index) => void;
  readonly sentMessage?: (message: Message) => void;
}

/** Forwards the events of one node process, from its start until it ends. */
export class TappedObserver implements RaftObserver {
  readonly #nodeWatch: RaftObserver;
  readonly #rules: NodeRules;
  readonly #taps: ObserverTaps;

  constructor({ watch, rules }: { watch: RaftObserver; rules: NodeRules }, taps: ObserverTaps) {
    this.#nodeWatch = watch;
    this.#rules = rules;
    this.#taps = taps;
  }

  /** A read error propagates to the node and is not recorded as a defect. */
  async opened(start: NodeStart): Promise<void> {
    if (!this.#taps.isProcessAlive()) return;
    await this.#nodeWatch.opened(start);
    this.#reportIfAlive(() =>
      this.#rules.opened(start.hardState, start.instanceId, this.#taps.isDataIntact())
    );
  }

  /** Replaces `opened` if the observer is attached after the node has started with an empty log. */
  openedEmpty(start: NodeStart): void {
    const log = { firstIndex: 1, lastIndex: 0 } as NodeStart["log"];
    this.#reportIfAlive(() => void this.#nodeWatch.opened({ ...start, log }));
    this.#reportIfAlive(() => this.#rules.opened(start.hardState, start.instanceId, true));
  }

  appended(batch: RecordBatch): void {
    this.#reportIfAlive(() => this.#nodeWatch.appended(batch));
    if (this.#taps.isProcessAlive()) this.#taps.onAppended();
  }

  truncated(lastIndexKept: Index): void {
    this.#reportIfAlive(() => this.#nodeWatch.truncated(lastIndexKept));
    this.#reportIfAlive(() => this.#rules.truncated(lastIndexKept));
  }

  receiving(request: InstallSnapshotRequest): void {
    this.#reportIfAlive(() => this.#rules.receiving(request));
  }

  installed(meta: SnapshotMeta): void {
    this.#reportIfAlive(() => this.#nodeWatch.installed(meta));
    this.#reportIfAlive(() => this.#taps.onSnapshotInstalled(meta.lastIncludedIndex));
  }

  syncing(): () => void {
    this.#reportIfAlive(() => this.#rules.syncBegins());
    return () => this.#reportIfAlive(() => this.#rules.syncCompletes());
  }

  committed(index: Index, term: Term): void {
    this.#reportIfAlive(() => this.#nodeWatch.committed(index, term));
    this.#reportIfAlive(() => this.#rules.committed(index));
    this.#reportIfAlive(() => this.#taps.committed?.(index));
  }

  applying(header: EntryHeader, payload: Uint8Array): void {
    this.#reportIfAlive(() => this.#nodeWatch.applying(header, payload));
  }

  holding(): () => void {
    return this.#taps.isProcessAlive() ? this.#rules.holdBegins() : () => {};
  }

  rebuilt(index: Index): void {
    this.#reportIfAlive(() => this.#nodeWatch.rebuilt?.(index));
  }

  roleChanged(state: SoftState): void {
    this.#reportIfAlive(() => this.#nodeWatch.roleChanged(state));
    this.#reportIfAlive(() => this.#taps.onRoleChanged(state));
  }

  alarmed(alarm: WireAlarm, kind: AlarmKind): void {
    this.#reportIfAlive(() => this.#taps.onAlarm(alarm, kind));
  }

  sentMessage(message: Message, to: NodeId): void {
    this.#reportIfAlive(() => {
      this.#rules.sentMessage(message, to);
      this.#taps.sentMessage?.(message);
    });
  }

  sentEntries(message: AppendEntriesRequest): void {
    this.#reportIfAlive(() => this.#rules.sentEntries(message));
  }

  #reportIfAlive(report: () => void): void {
    if (!this.#taps.isProcessAlive()) return;
    try {
      report();
    } catch (error) {
      this.#taps.onError(error);
    }
  }
}
