/**
 * The hooks that the gate offers a state machine beyond the interface that applications write: to
 * save objects and waits for each command, and to change with the format of the cluster. The
 * key-value store has all of it; a machine that has some gets that.
 *
 * @module
 */
import type { RefusedError } from "../../base/errors.ts";
import type { Format, Index } from "../../base/types.ts";
import type { LeaseIds } from "./lease_ids.ts";
import type { LongWork } from "./long_work.ts";
import type { MachineAccess } from "./machine_access.ts";
import type { ToldMachine } from "./machine_snapshot.ts";
import type { MachineWatches } from "./machine_watches.ts";
import type { SnapshotFrameMemory } from "./snapshot_frames.ts";
import type { ApplyContext, CommandsAhead, QueryContext } from "./state_machine.ts";

/** The most commands that {@linkcode HookedStateMachine.prepare} is told of at once. */
export const COMMANDS_AHEAD_MAX = 32;

/** See {@linkcode HookedStateMachine.takeSnapshotInParts}. */
export interface SnapshotParts {
  readonly main: Iterator<Uint8Array, void>;
  /** Null where there is none. */
  readonly apart: Iterator<Uint8Array, void> | null;
}

/**
 * A state machine with hooks.
 *
 * @ignore
 */
export interface HookedStateMachine extends ToldMachine {
  /**
   * Applies a command that lies in `bytes` from `start` to `end`, as `apply` does with a view of
   * it: an object less for each command. One `context` serves every call. Where a machine has this
   * function commands come by it alone, so a machine that extends such a one overrides this and not
   * only `apply`.
   */
  applyAt?(bytes: Uint8Array, start: number, end: number, context: ApplyContext): Uint8Array;

  /**
   * Whether commands come by {@linkcode HookedStateMachine.applyPart}, which this machine has then.
   */
  readonly appliesInParts?: boolean;

  /**
   * Does what `applyAt` does, or a part of it that takes a few milliseconds at most, and returns
   * null: then it is called again with the same command, until it returns the answer. Meanwhile
   * other events have their turn, but the state is between two, and the machine hears of nothing
   * else: no command, tick or query, and no snapshot is taken. One may be restored, which ends it.
   */
  applyPart?(
    bytes: Uint8Array,
    start: number,
    end: number,
    context: ApplyContext,
  ): Uint8Array | null;

  /** True if `beginQuery` handles every query, so that no call takes more than milliseconds. */
  readonly answersInParts?: boolean;

  /**
   * Answers a query as `query` does, or begins to, and returns the work that is left, of which each
   * step takes some milliseconds. Nothing is applied before that is done, so that the answer is of
   * one moment; others are answered meanwhile. Null where `query` is to be asked.
   */
  beginQuery?(query: Uint8Array, context: QueryContext): Uint8Array | LongWork<Uint8Array> | null;

  /**
   * Hears of commands that are applied next. It may read what they will read, so that it lies in
   * the processor's cache then: reads that do not wait for each other take a fraction of the time.
   * It must change nothing.
   */
  prepare?(ahead: CommandsAhead): void;

  /**
   * A digest of what a command means: an integer of 32 bits, signed, not 0, and the same for all
   * encodings of it, of all versions. A command that comes again with the id of another one is told
   * by it, and refused. Without this function the bytes are what counts.
   */
  digestOf?(command: Uint8Array): number;

  /** That of the command applied last, where applying it has told. */
  readonly lastDigest?: number;

  /**
   * Says which format of the cluster a command needs; the first one in a machine without this
   * function. Asked by a leader before it appends, while the cluster has not the newest format that
   * this program knows: it refuses what is not due yet, and names the nodes to upgrade.
   */
  formatOf?(command: Uint8Array): Format;

  /** The same for a query, asked by the node that is about to answer it. */
  formatOfQuery?(query: Uint8Array): Format;

  /**
   * The state as `takeSnapshot` gives it, in two parts; `restoreSnapshot` gets them as one, `apart`
   * behind `main`. In the snapshot of a node `apart` lies where clients that know nothing of it,
   * and read the rest, do not look. Chunks may be in frames of `memory`, which are given back. Null
   * where `takeSnapshot` is to be asked.
   */
  takeSnapshotInParts?(memory?: SnapshotFrameMemory): SnapshotParts | null;

  /** Whether {@linkcode HookedStateMachine.dropState} is called, which this machine has then. */
  readonly dropsState?: boolean;

  /**
   * A snapshot is restored next: the machine may let go of its state, so that a node needs no
   * memory for two. Until it is restored there is no command, tick, query, hash, snapshot or news
   * for watches; where that fails, the node ends.
   */
  dropState?(): void;

  /** About how many bytes the state has in a snapshot, now and soon; rather more than fewer. */
  readonly snapshotBytes?: number;

  /**
   * The cluster has this format from the next entry on, or in the snapshot that is restored next.
   * Until it is told, a machine has the first one. What came with a later format may change the
   * state, its hash and its snapshots only from then on: so all nodes do so at the same entry.
   */
  useFormat?(format: Format): void;

  /**
   * The last entry has this index from now on, for its cluster takes the place of another one. Only
   * one node is told, before there are others: they get the state as it is afterwards.
   */
  renumber?(index: Index): void;

  /**
   * Says why the machine has no room for what a command writes, or null where it has. Asked by a
   * leader before it appends.
   */
  shortage?(command: Uint8Array): RefusedError | null;

  /** Whether a command asks for a lease, whose id is the index of the command. */
  grantsLease?(command: Uint8Array): boolean;

  /** Whether there is a lease with this id. */
  hasLease?(id: Index): boolean;

  /** The ids by which clients of etcd's API know its leases. */
  readonly leaseIds?: LeaseIds;

  /** Who may do what with the machine; without it roles decide alone. */
  readonly access?: MachineAccess;

  /** The watches of this node on the machine; one without them has none. */
  readonly watches?: MachineWatches;
}
