/**
 * Opens, saves, empties and closes a state machine that keeps its files across restarts.
 *
 * The files never justify log compaction. Only a durable snapshot does, so the node can discard the
 * files whenever it doubts them. state_keeper.ts decides when a running node saves or rebuilds.
 *
 * @module
 */
import { errorMessage, ShutdownError, StorageError } from "../../../base/errors.ts";
import { type Clock, FileError } from "../../../base/runtime/runtime.ts";
import type { Logger } from "../../../base/logger.ts";
import type { CommandGate } from "../../state_machine/exactly_once/command_gate.ts";
import type { PersistentStateMachine } from "../../state_machine/persistent_state_machine.ts";
import { DamageAlarm } from "../../storage/directory/damage_alarm.ts";
import { MachineFiles } from "../../storage/directory/machine_files.ts";
import {
  FailedSyncError,
  findDiskFullError,
  isFileInUse,
  isResourceShortage,
  storageError,
} from "../../storage/storage_errors.ts";
import type { RaftStorage } from "../../storage/stores.ts";
import type { AppliedPosition } from "../inbox.ts";
import {
  cannotResumeReason,
  decodeMark,
  encodeMark,
  type LogGrowth,
  type StateMark,
} from "./state_mark.ts";
import { asMethod } from "../../state_machine/store_adapter.ts";
import { nextTurn } from "../../../base/runtime/next_turn.ts";

interface PersistentParts {
  readonly gate: CommandGate;
  readonly storage: RaftStorage;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly electionTimeoutMs?: number;
}

/** Returns the position to save, or null if the state is inconsistent. */
export type MarkSource = () => (AppliedPosition & LogGrowth) | null;

export class PersistentState {
  /** The mark from which the node resumed at startup, or null. */
  resumed: Omit<StateMark, "tables"> | null = null;
  source: MarkSource = () => null;
  /** Replaces `source` while the log is replayed outside the driver. */
  replaySource: MarkSource | null = null;
  /** Called once for each set of files, possibly from within a call of the state machine. */
  onDamage: () => void = () => {};
  /** Called after a write to the files may have failed for lack of space. */
  onSpaceSuspect: () => void = () => {};
  readonly damageAlarm: DamageAlarm | undefined;
  readonly #machine: PersistentStateMachine;
  readonly #parts: PersistentParts;
  readonly #files: MachineFiles;
  /** Identifies the current `openFiles` call, so that late reports about old files are ignored. */
  #openFilesToken: object | null = null;
  #damageError: Error | null = null;
  #savedIndex = 0;
  #isComplete = false;
  /** False if the next start must not resume from the current files. */
  #mayResumeFromFiles = true;
  #isClosed = false;
  #hasSaveFailed = false;
  /** Serializes the operations on the files. It never rejects. */
  #fileOperationQueue: Promise<unknown> = Promise.resolve();
  /** A save that has not taken its mark yet. */
  #nextSave: Promise<void> | null = null;

  constructor(machine: PersistentStateMachine, parts: PersistentParts) {
    this.#machine = machine;
    this.#parts = parts;
    const { directory } = parts.storage;
    this.#files = new MachineFiles(directory.files, directory.path);
    if (parts.gate.store.database) this.damageAlarm = new DamageAlarm(directory, parts.clock);
  }

  /** Null unless the current files are known to be corrupt. */
  get damageError(): Error | null {
    return this.#damageError;
  }

  get #markPosition(): ReturnType<MarkSource> {
    return (this.replaySource ?? this.source)();
  }

  get hasUnsaved(): boolean {
    return (this.#markPosition?.index ?? 0) > this.#savedIndex;
  }

  freeBytes(): Promise<number | null> {
    return this.#files.files.freeBytes(this.#files.path).catch(() => null);
  }

  /** Resumes from the files if that is safe. Otherwise the state machine has its initial state. */
  async open(): Promise<void> {
    const { logger, storage: { snapshots } } = this.#parts;
    const isComplete = await this.#files.isComplete();
    await this.damageAlarm?.load(isComplete);
    if (isComplete) {
      const reason = await this.#tryResumeFromFiles().catch((error) => {
        if (isFileInUse(error)) throw error;
        this.damageAlarm?.onDamage();
        return String(error?.message ?? error);
      });
      if (reason === null) return;
      logger.warn("Cannot resume from the state machine's files: rebuilding the state", {
        event: "state_discarded",
        reason,
      });
    }
    // If the snapshot is damaged, the files may be the last copy of the data.
    if (snapshots.latest !== null && await this.#files.exist()) {
      for await (const _ of snapshots.state(snapshots.latest));
    }
    await this.reset();
  }

  /** Returns why the files cannot be used, or null. */
  async #tryResumeFromFiles(): Promise<string | null> {
    const { gate, storage } = this.#parts;
    const bytes = await this.#openFiles();
    if (bytes === null) throw new Error("the files have no saved log position (mark)");
    const mark = decodeMark(bytes);
    const fault = this.#damageError?.message ?? cannotResumeReason(mark, storage);
    if (fault !== null) return fault;
    const { tables, ...resumed } = mark;
    await gate.restoreTables(tables, {
      ...mark.meta.configuration,
      firstVersion: mark.firstVersion,
    });
    this.resumed = resumed;
    this.#savedIndex = mark.meta.lastIncludedIndex;
    this.#isComplete = true;
    return null;
  }

  /** Deletes the files, and opens the state machine in its initial state. */
  reset(): Promise<void> {
    return this.#enqueue(async () => {
      // This is the last chance to find damage in files from which the node has served SQL.
      if (this.damageAlarm?.record.servedSince && this.#openFilesToken) await this.verify();
      await this.damageAlarm?.lastWrite;
      // The files are deleted next, so a failure to close them loses nothing.
      await this.#closeFiles().catch(() => {});
      if (this.#isClosed) throw new ShutdownError("The state machine was closed");
      await this.#files.reset();
      this.#damageError = null;
      this.#savedIndex = 0;
      this.#isComplete = false;
      this.#mayResumeFromFiles = true;
      await this.#openFiles();
      if (!this.#isClosed) this.#parts.gate.allowSnapshotCalls();
    });
  }

  /** See `PersistentContext.save`. The caller may ignore the result. */
  save(): Promise<void> {
    return suppressUnhandledRejection(this.#queueSave().catch((error) => this.#retrySave(error)));
  }

  /** No mark exists in the middle of a long command. Retries for as long as that command advances. */
  async #retrySave(error: unknown): Promise<void> {
    const { clock, gate } = this.#parts;
    const progress = gate.partialProgress;
    if (progress !== null) await nextTurn(clock);
    if (gate.partialProgress === progress) throw error;
    await this.save();
  }

  #queueSave(): Promise<void> {
    // Do not queue this request, because `openFiles` or `closeFiles` may be waiting for it.
    if (this.#isClosed || this.#markPosition === null) return Promise.reject(noMarkError());
    return this.#nextSave ??= this.#enqueue(() => {
      this.#nextSave = null;
      return this.#save();
    });
  }

  async #save(): Promise<void> {
    const { gate, logger, storage: { directory: { identity } } } = this.#parts;
    const position = this.#damageError === null && !gate.activeVersion.isTooOld
      ? this.#markPosition
      : null;
    if (!position?.configuration || this.#openFilesToken === null) throw noMarkError();
    const meta = {
      snapshotId: identity.instanceId,
      clusterId: identity.clusterId,
      lastIncludedIndex: position.index,
      lastIncludedTerm: position.term,
      logTimeMs: position.logTimeMs,
      configurationIndex: position.configuration.index,
      configuration: position.configuration.configuration,
    };
    const tables = gate.encodeTables();
    try {
      await this.#machine.saveState(
        encodeMark({ ...position, meta, tables, firstVersion: gate.activeVersion.firstVersion }),
      );
      if (this.#mayResumeFromFiles && !this.#isComplete) await this.#files.setComplete();
    } catch (error) {
      // After a failed write or sync, the content of the files is unknown. That raises no alarm,
      // because a save writes no file that SQLite reads.
      if (error instanceof FileError && !isResourceShortage(error)) this.#markDamaged(error);
      else if (!this.#hasSaveFailed && this.#damageError === null) {
        logger.warn("Could not save the state machine's files: the node will retry", {
          event: "state_save_failed",
          reason: String(error),
        });
      }
      if (findDiskFullError(error)) this.onSpaceSuspect();
      this.#hasSaveFailed = true;
      throw error;
    }
    this.#isComplete = true;
    this.#hasSaveFailed = false;
    this.#savedIndex = position.index;
  }

  /** Reports a failure as damage, and never rejects. */
  async verify(): Promise<void> {
    const opening = this.#openFilesToken;
    try {
      await asMethod(this.#machine.verifyFiles)?.call(this.#machine);
    } catch (error) {
      if (isFileInUse(error)) return;
      if (this.#openFilesToken === opening) this.reportDamage(error);
    }
  }

  reportDamage(cause: unknown): void {
    // Only the SQL store knows whether a write can have used the pages that a failed sync has lost.
    if (!(cause instanceof FailedSyncError)) this.damageAlarm?.onDamage();
    this.#markDamaged(cause);
  }

  #markDamaged(cause: unknown): void {
    if (this.#damageError !== null) return;
    const reason = errorMessage(cause);
    this.#damageError = new StorageError(
      `Cannot use the files in "${this.#files.path}": ${reason}`,
      {
        cause,
        fix: ["check the disk, and start the node again: it rebuilds the files from its snapshot"],
      },
    );
    // A snapshot of damaged files must never replace an intact one.
    void this.#parts.gate.abortSnapshotCalls();
    this.requireRebuild();
    this.onDamage();
  }

  /** Makes the next start rebuild the state. */
  requireRebuild(): void {
    if (!this.#mayResumeFromFiles) return;
    this.#mayResumeFromFiles = false;
    void this.#enqueue(() => this.#files.invalidate());
  }

  /** Saves the state if it is consistent. Returns the error from `closeFiles`, or null. */
  async close(): Promise<Error | null> {
    // A failed save only makes the next start slower.
    if (this.hasUnsaved) void this.save();
    this.#isClosed = true;
    void this.#parts.gate.abortSnapshotCalls();
    const failure = await this.#enqueue(() => this.#closeFiles()).then(
      () => null,
      (error) => storageError("The state machine's closeFiles method failed", error),
    );
    // The last save may have found damage.
    await this.#fileOperationQueue;
    return failure;
  }

  async #openFiles(): Promise<Uint8Array | null> {
    const opening = this.#openFilesToken = {};
    try {
      return await this.#machine.openFiles({
        dataPath: this.#files.path,
        files: this.#files.files,
        clock: this.#parts.clock,
        ...this.damageAlarm && {
          damageAlarm: this.damageAlarm,
          checkSpace: () => this.onSpaceSuspect(),
          electionTimeoutMs: this.#parts.electionTimeoutMs,
        },
        save: () => this.save(),
        reportDamage: (error) => {
          // `closeFiles` waits for a running flush. The next start must not resume if that fails.
          const isFinalSync = this.#isClosed && error instanceof FailedSyncError;
          if (this.#openFilesToken === opening || isFinalSync) this.reportDamage(error);
        },
      }) ?? null;
    } catch (error) {
      throw storageError("The state machine's openFiles method failed", error);
    }
  }

  async #closeFiles(): Promise<void> {
    if (this.#openFilesToken === null) return;
    this.#openFilesToken = null;
    await this.#parts.gate.abortSnapshotCalls();
    await this.#machine.closeFiles();
  }

  /** An alarm must be on disk before the damaged files are deleted. */
  #enqueue<Result>(operation: () => Promise<Result>): Promise<Result> {
    const result = this.#fileOperationQueue.then(() => this.damageAlarm?.lastWrite).then(operation);
    this.#fileOperationQueue = result.catch(() => {});
    return result;
  }
}

function suppressUnhandledRejection(promise: Promise<void>): Promise<void> {
  promise.catch(() => {});
  return promise;
}

function noMarkError(): StorageError {
  return new StorageError(
    "Cannot save the state while the node is starting, restoring, stuck or stopping",
  );
}
