/**
 * Hooks that let tests and traces observe a node's internal events. Each hook is called at the
 * moment of its event. An observer must never change the node's behavior.
 *
 * @module
 */
import type { SoftState } from "../consensus/effects.ts";
import type {
  AppendEntriesRequest,
  InstallSnapshotRequest,
  Message,
} from "../consensus/messages.ts";
import type { HardState } from "../storage/directory/hard_state_store.ts";
import type { EntryHeader, Log, RecordBatch } from "../storage/log/log.ts";
import type { SnapshotMeta } from "../storage/snapshots/snapshot_format.ts";
import type { RaftStorage } from "../storage/stores.ts";
import type { Index, InstanceId, NodeId, Term } from "../../base/types.ts";
import type { WireAlarm } from "../../wire/messages/node_status.ts";

export interface NodeStart {
  readonly log: Log;
  /** If null, the state machine starts at index 0. */
  readonly snapshot: SnapshotMeta | null;
  /** Set if the state machine resumed from its own files, and starts at this index instead. */
  readonly resumedIndex?: Index | undefined;
  readonly hardState: HardState;
  /** The id of the data directory. */
  readonly instanceId: InstanceId;
}

/** Describes the stored state with which a node starts, for an observer. */
export function nodeStart({ log, snapshots, hardState, directory }: RaftStorage): NodeStart {
  return {
    log,
    snapshot: snapshots.latest?.meta ?? null,
    hardState: hardState.state,
    instanceId: directory.identity.instanceId,
  };
}

export interface RaftObserver {
  /** Called after the log was opened or bootstrapped. The node waits for the promise. */
  opened(start: NodeStart): Promise<void>;
  /** The records are not durable yet. */
  appended(batch: RecordBatch): void;
  truncated(lastIndexKept: Index): void;
  /** Called when an fsync starts. The returned callback is called when it completes. */
  syncing?(): () => void;
  /** Called before the node stores a snapshot chunk, or a witness stores a base. */
  receiving?(request: InstallSnapshotRequest): void;
  /** Called after the leader's snapshot replaced the log, but before the state is restored. */
  installed(meta: SnapshotMeta): void;
  /**
   * Called when all entries up to `index` are durable on this node and committed. `term` is the
   * node's durable term.
   */
  committed(index: Index, term: Term): void;
  applying(header: EntryHeader, payload: Uint8Array): void;
  /** Called after a persistent state machine got new files. It continues after `index`. */
  rebuilt?(index: Index): void;
  /** Called when a response starts to wait for a hash entry. The callback reports its end. */
  holding?(): () => void;
  roleChanged(state: SoftState): void;
  alarmed?(alarm: WireAlarm, kind: AlarmKind): void;
  /** Called when the node sends a message. Log entries are not included in `message`. */
  sentMessage?(message: Message, to: NodeId): void;
  /** Called when the entries are actually sent. The message was already reported to `sentMessage()`. */
  sentEntries?(message: AppendEntriesRequest): void;
}

/** `stuck`: this node cannot apply an entry. `diverged`: the nodes have different states. */
export type AlarmKind = "stuck" | "diverged";
