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
import type { ToldAlarm } from "../wire/messages/node_status.ts";

/** The stored state of a node at startup. */
export interface NodeStart {
  readonly log: Log;
  /**
   * The newest snapshot, from which the state machine starts. If null, the state machine starts at
   * index 0.
   */
  readonly snapshot: SnapshotMeta | null;
  readonly hardState: HardState;
  /** The id of the data directory. */
  readonly instanceId: InstanceId;
}

/** Collects the node's stored state for {@linkcode RaftObserver.opened}. */
export function nodeStart({ log, snapshots, hardState, directory }: RaftStorage): NodeStart {
  return {
    log,
    snapshot: snapshots.latest?.meta ?? null,
    hardState: hardState.state,
    instanceId: directory.identity.instanceId,
  };
}

/** Receives the internal events of one node, for tests and traces. */
export interface RaftObserver {
  /**
   * Called after the log was opened, or after bootstrap wrote the first entry. The node waits until
   * the promise resolves.
   */
  opened(start: NodeStart): Promise<void>;
  /** Called after records were appended to the log. They are not durable yet. */
  appended(batch: RecordBatch): void;
  /** Called after the entries after `lastIndexKept` were removed from the log. */
  truncated(lastIndexKept: Index): void;
  /**
   * Called when an fsync of all appended entries starts. The returned callback is called when the
   * fsync completes.
   */
  syncing?(): () => void;
  /**
   * Called before the node stores a snapshot chunk, or a witness stores a base (a snapshot without
   * data).
   */
  receiving?(request: InstallSnapshotRequest): void;
  /**
   * Called after a snapshot from the leader replaced the whole log. The state machine is restored
   * later.
   */
  installed(meta: SnapshotMeta): void;
  /**
   * Called when all entries up to `index` are durable on this node and known to be committed.
   * `term` is the node's durable term at that time.
   */
  committed(index: Index, term: Term): void;
  /** Called before an entry is applied. */
  applying(header: EntryHeader, payload: Uint8Array): void;
  /** Called after the role, the term or the leader has changed. */
  roleChanged(state: SoftState): void;
  /** Called when this node is stuck, or detects that the states of nodes have diverged. */
  alarmed?(alarm: ToldAlarm, kind: AlarmKind): void;
  /** Called when the node sends a message. Log entries are not included in `message`. */
  said?(message: Message, to: NodeId): void;
  /**
   * Called when the entries of a message are actually sent. The message itself was already reported
   * to `said()`.
   */
  sentEntries?(message: AppendEntriesRequest): void;
}

/** `stuck`: this node cannot apply an entry. `diverged`: the nodes have different states. */
export type AlarmKind = "stuck" | "diverged";
