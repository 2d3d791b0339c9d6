/**
 * The interface of a state machine that keeps its files across restarts.
 *
 * @module
 */
import type { Clock, FileSystem } from "../../base/runtime/runtime.ts";
import type { StateMachine } from "./state_machine.ts";

/** The argument of {@linkcode PersistentStateMachine.openFiles}. */
export interface PersistentContext {
  /** A directory that only this state machine uses. It is empty, or has the files of the last run. */
  readonly dataPath: string;
  /** The node's file system. In the simulator, it loses unsynced writes at a power cut. */
  readonly files: FileSystem;
  /** The node's clock, for background work. The state must not depend on it. */
  readonly clock: Clock;
  /**
   * Requests a call of `saveState`. Resolves after the current state, or a later one, is saved.
   * Rejects if `saveState` fails, or if no mark can be taken, as during a restore or a shutdown.
   */
  save(): Promise<void>;
  /**
   * Reports that the files are corrupt. The node stops using them, and rebuilds the state.
   *
   * Call it after every failed sync of a file that stays in use, even with `ENOSPC` or `EDQUOT`. The
   * system may have dropped the written data, and a later sync then succeeds without writing it.
   */
  reportDamage(error: Error): void;
}

/**
 * A state machine that resumes from its own files after a restart, instead of from a snapshot.
 *
 * The node passes it a _mark_: opaque bytes that describe a position in the log. The state machine
 * stores the mark atomically with its state. If the node cannot prove at the next start that the
 * mark matches its log, it deletes the files and restores its snapshot.
 *
 * If `apply` throws a `FileError`, the node rebuilds the state, and applies the command again.
 * `openState` and `closeState` are not called.
 *
 * The node saves 3 seconds after it has applied an entry, with each snapshot, after a restore, and
 * at a clean stop. The mark includes the sessions and the deduplication cache, so it can have many
 * megabytes. With a database, apply commands inside an open transaction, and let `saveState` write
 * the mark and commit. New code does not apply saved commands again.
 *
 * After `reportDamage`, a failed `verifyFiles` or a `FileError`, the node logs `state_damaged`,
 * transfers leadership and rebuilds the files. It still votes meanwhile. The fourth time in 10
 * minutes, it stops. If a save fails because the disk is full, the node logs `state_save_failed`
 * and retries. After another error in `apply`, or a divergence, the next start rebuilds the files.
 *
 * `stateMachineContract` tests saving and reopening. If you use `context.files`, it also cuts the
 * power at every disk call. The simulator supports no other file API. `File.write` and
 * `File.readNow` are synchronous, so `apply` and `query` can use them.
 */
export interface PersistentStateMachine extends StateMachine {
  /**
   * Opens the files, and returns the last saved mark. The state must then be exactly the one that
   * was saved with this mark. Returns null if there is no mark. In an empty directory, the state is
   * the initial state.
   *
   * If this method fails or the node rejects the mark, the node calls `closeFiles`, empties the
   * directory, and calls this method again. It does the same for files without a mark, after
   * damage, and before it restores a snapshot from the leader.
   */
  openFiles(context: PersistentContext): Promise<Uint8Array | null>;

  /**
   * Makes the state at the moment of the call durable, atomically with `mark`. The node may apply
   * commands before the promise settles. It starts no other save, no restore and no `closeFiles`
   * until then. After a failure, such as a full disk, the previous save must still be intact.
   * After a failed sync, also call {@linkcode PersistentContext.reportDamage}.
   */
  saveState(mark: Uint8Array): Promise<void>;

  /**
   * Checks the files in the background after a resumed start, and once an hour. Rejects if they are
   * corrupt. Commands and saves continue meanwhile. Snapshots wait only for the check after the
   * start. The check should end early after `closeFiles`, and its result is then ignored.
   */
  verifyFiles?(): Promise<void>;

  /** Releases the files. It is called once for each `openFiles`, also after a failure. */
  closeFiles(): Promise<void>;
}

/** True if the state machine keeps its state in its own files. */
export function isPersistent(machine: object): machine is PersistentStateMachine {
  const { openFiles, saveState } = machine as Partial<PersistentStateMachine>;
  return typeof openFiles === "function" && typeof saveState === "function";
}
