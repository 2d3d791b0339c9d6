/**
 * Starts and stops the database in which a follower runs SQL reads (follower_database.ts). It runs
 * only on demand: the first confirmed read starts it, and it ends after a period without reads. After a
 * failure, the runner is _paused_ for a while, and the follower declines all reads.
 *
 * @module
 */
import { errorMessage } from "../../../base/errors.ts";
import type { Note } from "../../../base/note_codes.ts";
import { sleep } from "../../../base/runtime/next_turn.ts";
import type { FollowerHost } from "../../../core/state_machine/leader_service.ts";
import type { ServiceParts } from "../leader/service_parts.ts";
import type { PageFiles } from "../pages/page_files.ts";
import { FollowerDatabase, NOT_STARTED } from "./follower_database.ts";
import { CHECK_MS, type Wait } from "./read_deadlines.ts";

/** After the database has failed, all reads are declined for this long. */
const RETRY_OPEN_MS = 2_000;
/**
 * How long the node's status reports that SQLite did not start. A successful read clears the
 * report, but a node that receives no more reads would otherwise show it forever.
 */
const FAILED_START_SHOWN_MS = 60_000;
/** The database closes after one or two such periods without a read. */
const IDLE_MS = 300_000;
/** If the database opens again within this time, its file is not checked again. */
const RECHECK_MS = 60_000;

export type FollowerParts = ServiceParts & { readonly host: FollowerHost };

/** What the runner needs to know about the follower's calls. */
interface Demand {
  /** Changes with each admitted call. */
  readonly lastCallId: () => number;
  /** True if any call has no reply yet. */
  readonly hasCalls: () => boolean;
  /** True if a call cannot wait for the check of the file. */
  readonly hasUrgentCall: () => boolean;
}

export class DatabaseRunner {
  /** The latest database, which may have ended. Null before the first run. */
  database: FollowerDatabase | null = null;
  readonly #parts: FollowerParts;
  readonly #demand: Demand;
  #openedAtMs = 0;
  #retryOpenAtMs = -Infinity;
  #failedStartAtMs = -Infinity;
  /** The files that SQLite last used, for `RECHECK_MS`. `endedAtMs` is infinite during the use. */
  #lastUse: { readonly files: PageFiles; endedAtMs: number } | null = null;
  #lastWarning = "";

  constructor(parts: FollowerParts, demand: Demand) {
    this.#parts = parts;
    this.#demand = demand;
  }

  /** The warnings for the node's status. */
  get notes(): readonly Note[] {
    if (this.#parts.host.clock.nowMs() - this.#failedStartAtMs > FAILED_START_SHOWN_MS) return [];
    const message = `${NOT_STARTED}, so this node forwards its reads`;
    return [{ code: "sql_readers_failing", message }];
  }

  /** Why the database cannot run a call yet. Requires that `run` has been called. */
  get wait(): Wait {
    const { blockedSinceMs } = this.database!;
    if (blockedSinceMs === null) return { reason: "open", sinceMs: this.#openedAtMs };
    return { reason: "blocked", sinceMs: blockedSinceMs };
  }

  isPaused(nowMs: number): boolean {
    return nowMs < this.#retryOpenAtMs;
  }

  /** Clears the warning about a failed start. */
  recordSuccessfulRead(): void {
    this.#failedStartAtMs = -Infinity;
  }

  /** Sets `database` at once, then opens it, and resolves after it has ended. */
  async run(files: PageFiles): Promise<void> {
    const { host, host: { clock }, machine } = this.#parts;
    const database = this.database = new FollowerDatabase(this.#parts, files);
    this.#openedAtMs = clock.nowMs();
    const stopIdleTimer = this.#endWhenIdle(database);
    try {
      await this.#checkFile(files, database);
      // A shutdown or a new snapshot can close the files during the check, and also while
      // `withFiles` waits for exclusive use of them.
      if (database.isEnded || files.isClosed) return;
      this.#lastUse = { files, endedAtMs: Infinity };
      await machine.withFiles(async () => {
        if (!database.isEnded && !files.isClosed) await database.run();
      }, () => database.end());
    } catch (error) {
      host.stopIfAssertion(error);
      // An error is expected if the node has stopped serving these files, so it needs no warning.
      if (files.isClosed || !host.mayServe()) return;
      this.#pauseAfterFailure(errorMessage(error));
    } finally {
      database.end();
      stopIdleTimer();
      if (this.#lastUse?.endedAtMs === Infinity) this.#lastUse.endedAtMs = clock.nowMs();
    }
  }

  /**
   * Ends the database after a whole period without a call. Returns a function that cancels this.
   */
  #endWhenIdle(database: FollowerDatabase): () => void {
    const { clock } = this.#parts.host;
    let seenCallId = this.#demand.lastCallId();
    const check = (): void => {
      const isIdle = this.#demand.lastCallId() === seenCallId && !this.#demand.hasCalls();
      seenCallId = this.#demand.lastCallId();
      timer = clock.setTimer(check, IDLE_MS);
      if (isIdle) database.end();
    };
    let timer = clock.setTimer(check, IDLE_MS);
    return () => clock.clearTimer(timer);
  }

  /** Declines all reads for a while, and logs the reason unless it is a repetition. */
  #pauseAfterFailure(reason: string): void {
    const { host } = this.#parts;
    this.#retryOpenAtMs = host.clock.nowMs() + RETRY_OPEN_MS;
    if (reason === NOT_STARTED) this.#failedStartAtMs = host.clock.nowMs();
    const message = `Cannot run SQL reads on this node, so it forwards them: ${reason}`;
    if (message !== this.#lastWarning) host.warn(message, "sql_reads_forwarded");
    this.#lastWarning = message;
  }

  /**
   * Verifies the page checksums before SQLite opens the file, if SQLite lacks the page check.
   * That takes long for a large file, and ordinary calls go to the leader meanwhile. If a call cannot
   * wait, this returns early and the check continues in the background.
   */
  async #checkFile(files: PageFiles, database: FollowerDatabase): Promise<void> {
    const { host, host: { clock }, machine } = this.#parts;
    if (machine.pageCheck.missingReason === null) return;
    const last = this.#lastUse;
    if (last?.files === files && clock.nowMs() - last.endedAtMs < RECHECK_MS) return;
    let isChecked = false;
    void machine.checkFiles().then(() => isChecked = true);
    while (!isChecked && !database.isEnded && !this.#demand.hasUrgentCall()) {
      await sleep(clock, CHECK_MS);
    }
    if (!host.mayServe()) database.end();
  }
}
