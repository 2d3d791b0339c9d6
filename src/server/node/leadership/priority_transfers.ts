/**
 * Transfers leadership to a fit voting server with a higher leader priority. Elections ignore
 * priorities, so they never delay a failover.
 *
 * Unlike an operator's transfer, this one is never urgent. It gives up instead of ending a
 * transaction or an import, and tries again later.
 *
 * @module
 */
import type { NodeId } from "../../../base/types.ts";
import type { DriverLoop } from "../../../core/driver/driver_loop.ts";
import type { Note } from "../../../base/note_codes.ts";
import type { Dependencies } from "../dependencies.ts";
import type { LeaderRunner } from "../store_services/leader_runner.ts";
import type { LeaderPriorities } from "./leader_priorities.ts";
import type { OwnCandidacy } from "./own_candidacy.ts";
import { type LeaderObstacle, obstacleText, waitText } from "./priority_advice.ts";
import { PriorityWaits } from "./priority_waits.ts";

/** The longest pause before a transfer. Work that is already older would probably outlast it. */
const PAUSE_MS = 1_000;

interface Deps
  extends Dependencies<"clock" | "logger" | "options" | "timing" | "timers" | "driver"> {
  readonly ownCandidacy: OwnCandidacy;
  readonly priorities: LeaderPriorities;
  readonly leaderRunner: LeaderRunner | null;
  /** The leader's runner if its service accepts calls, otherwise null. */
  readonly calls: LeaderRunner | null;
  readonly backups: { readonly notes: readonly Note[] };
  readonly isStopAnnounced: () => boolean;
}

export class PriorityTransfers {
  readonly #deps: Deps;
  readonly #waits: PriorityWaits;
  #isStarted = false;
  #isAttempting = false;

  constructor(deps: Deps) {
    this.#deps = deps;
    this.#waits = new PriorityWaits(deps);
  }

  /** Starts the periodic check. A cluster without priorities never needs its timer. */
  startIfNeeded(): void {
    const driver = this.#deps.driver();
    if (this.#isStarted || driver === null || !this.#deps.priorities.areInUse) return;
    this.#isStarted = true;
    this.#scheduleCheck(driver);
  }

  /** A server that declines reports that itself. */
  get notes(): Note[] {
    const driver = this.#deps.driver();
    if (driver === null || !this.#isStarted) return [];
    return this.#preferredServers(driver).flatMap((id) => {
      const obstacle = this.#deps.priorities.obstacleOf(driver, id) ?? this.#ownObstacle(driver);
      if (obstacle === "declines") return [];
      const message = obstacle === null
        ? waitText(id, this.#waits.remainingMs(id), this.#waits.attemptCount(id))
        : obstacleText(id, obstacle);
      return [{ code: "leader_preferred", message }];
    });
  }

  /** True if nothing prevents a transfer that is not urgent. */
  mayTransfer(driver: DriverLoop): boolean {
    return !this.#isAttempting && this.#ownObstacle(driver) === null;
  }

  /** Runs `transfer` after a short wait for the leader's open work. Never rejects. */
  async runPaused(transfer: () => Promise<void>): Promise<void> {
    const { calls, clock, leaderRunner } = this.#deps;
    this.#isAttempting = true;
    const endMs = clock.nowMs() + PAUSE_MS;
    const pause = { transactionsMs: endMs, callsMs: endMs, awaitsReaders: true };
    const attempt = calls?.whilePaused(transfer, pause) ?? leaderRunner?.afterPreparing(transfer);
    await (attempt ?? transfer()).catch(() => {});
    this.#isAttempting = false;
  }

  #scheduleCheck(driver: DriverLoop): void {
    this.#deps.timers.setTimer(() => {
      this.#scheduleCheck(driver);
      this.#check(driver);
    }, this.#deps.timing.electionTimeoutMs / 2);
  }

  #check(driver: DriverLoop): void {
    const { priorities } = this.#deps;
    priorities.sampleLog(driver);
    this.#waits.observeLeader(driver.term, driver.leaderContact.leader?.id ?? null);
    if (this.#isAttempting) return;
    const fit = this.#preferredServers(driver).filter((id) => this.#isFit(driver, id));
    this.#waits.observeFit(fit);
    const target = fit.find((id) => this.#waits.remainingMs(id) === 0);
    if (target === undefined || this.#ownObstacle(driver) !== null) return;
    void this.#attempt(driver, target);
  }

  #preferredServers(driver: DriverLoop): NodeId[] {
    // A witness that leads is already passing its leadership to a server.
    const mayTransfer = driver.isLeader && !driver.consensus.isWitness;
    return mayTransfer ? this.#deps.priorities.preferredServers(driver) : [];
  }

  #isFit(driver: DriverLoop, id: NodeId): boolean {
    return this.#deps.priorities.obstacleOf(driver, id) === null;
  }

  /** Returns why this leader must not start a transfer to any server, or null. */
  #ownObstacle(driver: DriverLoop): LeaderObstacle | null {
    const { backups, calls, isStopAnnounced, ownCandidacy } = this.#deps;
    const { consensus } = driver;
    const work = calls?.openWork;
    // The repair of a diverged state relies on the leader that the operator has chosen.
    if (driver.checks.knowsOfDivergence) return "diverged";
    // Only the leader retains the unarchived log, so a transfer could leave a gap in the archive.
    if (backups.notes.some(({ code }) => code === "archive_behind")) return "archive_behind";
    const { committed, latest } = consensus.membership;
    const isJoint = latest.configuration.votersOld.length > 0;
    if (isJoint || committed?.index !== latest.index) return "membership_change";
    // A new transfer would replace the one that an operator has requested.
    const isTransferring = consensus.status().transferTarget !== null ||
      ownCandidacy.isSteppingAside;
    const hasOtherPause = (work?.pauseCount ?? 0) > (this.#isAttempting ? 1 : 0);
    if (isTransferring || hasOtherPause || isStopAnnounced()) return "leader_change";
    if (work?.mayBeImporting) return "import";
    return (work?.oldestMs ?? 0) > PAUSE_MS ? "long_work" : null;
  }

  /** Never rejects. */
  async #attempt(driver: DriverLoop, target: NodeId): Promise<void> {
    const { calls, logger } = this.#deps;
    const { term } = driver;
    this.#waits.recordAttempt(target);
    const transfer = async (): Promise<void> => {
      const isStillPreferred = driver.term === term &&
        this.#preferredServers(driver).includes(target);
      const isSafe = this.#isFit(driver, target) && this.#ownObstacle(driver) === null;
      const hasOpenWork = calls !== null && calls.openWork.oldestMs !== null;
      if (!isStillPreferred || !isSafe || hasOpenWork) {
        const fields = { event: "priority_postponed", peer: target };
        return logger.info("Postponed the transfer to a server with a higher priority", fields);
      }
      logger.info("Transferring leadership to a server with a higher priority", {
        event: "priority_transfer",
        peer: target,
      });
      await driver.transferLeadership(target);
    };
    // After a failed transfer, the doubled wait leads to the next attempt.
    await this.runPaused(transfer);
  }
}
