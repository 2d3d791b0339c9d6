/**
 * Runs the migrations of a version upgrade on a copy of the leader's state, before the core may
 * propose that upgrade. A migration that throws at its committed entry would leave every node stuck,
 * and the old code could no longer start.
 *
 * @module
 */
import { STUCK_REASON_LENGTH_MAX } from "../../../base/limits.ts";
import { topStackFrames } from "../../../base/errors.ts";
import { type MachineVersion, machineVersionOf } from "../../../base/types.ts";
import { ActiveVersion } from "../../state_machine/active_version.ts";
import { beginSnapshot } from "../../state_machine/machine_snapshot.ts";
import { addedFieldsReason } from "../../../base/advice/state_machine_advice.ts";
import { toStore } from "../../state_machine/store_adapter.ts";
import type { Note } from "../../../base/note_codes.ts";
import type { DriverOptions } from "../driver_options.ts";
import type { DriverView, Inbox } from "../inbox.ts";
import type { CommandStamper } from "./stamper.ts";
import { orElse } from "../../../base/or_else.ts";

/** A failed trial is repeated, because a command may have corrected the data. */
const RETRY_MS_MIN = 10_000;
/** The wait before that is at least this multiple of the trial's duration. */
const RETRY_FACTOR = 100;

interface Trial {
  readonly version: MachineVersion;
  readonly index: number;
  readonly startedAtMs: number;
  /** Null unless the trial has failed. */
  failure: { readonly reason: string; readonly retryAtMs: number } | null;
}

interface TrialParts {
  readonly stamper: CommandStamper;
  /** Aborted after the driver has stopped. */
  readonly signal: AbortSignal;
}

export class VersionTrial {
  readonly #options: DriverOptions;
  readonly #driver: DriverView & Inbox;
  readonly #parts: TrialParts;
  #last: Trial | null = null;
  #isRunning = false;

  constructor(options: DriverOptions, driver: DriverView & Inbox, parts: TrialParts) {
    this.#options = options;
    this.#driver = driver;
    this.#parts = parts;
  }

  /**
   * True while requests should wait for an imminent upgrade, so that a program that starts with a
   * new version can use it at once. A large state is copied while the old version serves.
   */
  get holdsRequests(): boolean {
    const { clock, consensus, electionTimeoutMs, gate } = this.#options;
    const [last, version] = [this.#last, consensus.versionToTry];
    if (version !== null && version !== last?.version) return true;
    return last !== null && last.failure === null && gate.activeVersion.version < last.version &&
      clock.nowMs() < last.startedAtMs + electionTimeoutMs;
  }

  get notes(): Note[] {
    const last = this.#last;
    if (!last?.failure || last.version !== this.#options.consensus.versionToTry) return [];
    const message = `version ${last.version} of the state machine is not activated, because a ` +
      `migration failed in a trial run: ${last.failure.reason}`;
    return [{ code: "migration_failed", message }];
  }

  /** Starts a trial if one is due. */
  update(): void {
    const { clock, consensus, gate } = this.#options;
    const version = consensus.versionToTry;
    if (version === null || this.#isRunning) return;
    const { readableIndex: index, appliedTerm, term } = this.#driver;
    const isCurrent = index >= 0 && appliedTerm === term &&
      gate.activeVersion.version === machineVersionOf(consensus.configuration);
    const last = this.#last?.version === version ? this.#last : null;
    const startedAtMs = clock.nowMs();
    const isDue = last === null ||
      (last.failure !== null && last.index !== index && startedAtMs >= last.failure.retryAtMs);
    if (!isCurrent || !isDue) return;
    this.#last = { version, index, startedAtMs, failure: last?.failure ?? null };
    void this.#run(this.#last);
  }

  async #run(trial: Trial): Promise<void> {
    const { clock, logger } = this.#options;
    const { version, startedAtMs } = trial;
    this.#isRunning = true;
    try {
      await this.#migrateCopy(trial);
      trial.failure = null;
    } catch (error) {
      if (this.#parts.signal.aborted) return;
      const reason = orElse(() => String(error), "unknown error")
        .slice(0, STUCK_REASON_LENGTH_MAX);
      if (reason !== trial.failure?.reason) {
        const thrown = topStackFrames(error).join(", ");
        const fields = { event: "migration_failed", version, reason, thrown };
        logger.error("A migration failed in a trial run, so the old version stays active", fields);
      }
      const waitMs = Math.max(RETRY_MS_MIN, RETRY_FACTOR * (clock.nowMs() - startedAtMs));
      trial.failure = { reason, retryAtMs: clock.nowMs() + waitMs };
    }
    this.#isRunning = false;
    this.#driver.push({ type: "versionTried", version, hasPassed: trial.failure === null });
  }

  async #migrateCopy({ version, index }: Trial): Promise<void> {
    const { gate, consensus: { configuration } } = this.#options;
    const copy = toStore(gate.store.handlers!.createInitial());
    const activeVersion = new ActiveVersion(copy.machine);
    // Before its oldest version is active, a state machine still has its initial state.
    if (!gate.activeVersion.isTooOld) {
      activeVersion.restore(gate.activeVersion.version);
      await copy.machine.restoreSnapshot(this.#readInSlices(beginSnapshot(gate.store.machine)));
    }
    copy.formats.useFormat(configuration.format);
    const upgraded = { ...configuration, machineVersion: version };
    copy.stamping?.useUpgradeStamp(this.#parts.stamper.upgradeStampFor(upgraded));
    const { term, logTimeMs } = this.#driver;
    activeVersion.upgradeTo(version, { index: index + 1, term, logTimeMs });
    const { added } = copy.handlers!.edits.fields;
    const isLastMigration = version === activeVersion.versions.newest;
    if (isLastMigration && added.length > 0) throw new Error(addedFieldsReason(added));
  }

  async *#readInSlices(chunks: Iterator<Uint8Array, void>): AsyncGenerator<Uint8Array, void> {
    try {
      for (let next = chunks.next(); next.done !== true; next = chunks.next()) {
        yield next.value;
        await new Promise<void>((resolve) => this.#options.clock.defer(resolve));
        this.#parts.signal.throwIfAborted();
      }
    } finally {
      chunks.return?.();
    }
  }
}
