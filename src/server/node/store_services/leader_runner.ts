/**
 * Runs a store's `LeaderService` while this node is the leader, and passes calls to it. On other
 * servers, it passes calls to the store's `FollowerService`.
 *
 * @module
 */
import { AssertionError } from "../../../base/assert.ts";
import {
  AbortedError,
  NotLeaderError,
  OverloadedError,
  ShutdownError,
} from "../../../base/errors.ts";
import type { Term } from "../../../base/types.ts";
import { votingServers } from "../../../core/consensus/witness_quorum.ts";
import { LINEARIZABLE, READ_POINT } from "../../../core/driver/requests/reads.ts";
import type { ProposalSink, QuerySink } from "../../../core/driver/requests/requests.ts";
import { DurationHistogram, type SqlReadings } from "../../../core/driver/node_readings.ts";
import { RequestIds } from "../../../wire/messages/command_id.ts";
import type {
  FollowerHost,
  FollowerService,
  LeaderHost,
  LeaderService,
} from "../../../core/state_machine/leader_service.ts";
import type { Store } from "../../../core/state_machine/store.ts";
import type { Caller, CallOptions } from "../../../wire/messages/hello.ts";
import type { Note } from "../../../base/note_codes.ts";
import { decodeOperatorCall } from "../../../wire/messages/operator_call.ts";
import { decodeStaleCall } from "../../../wire/messages/stale_call.ts";
import { createFollowerHost } from "./follower_host.ts";
import type { AccessControl } from "../clients/access_control.ts";
import { pausesEffects } from "../options/derived_options.ts";
import type { Dependencies } from "../dependencies.ts";
import type { DriverLoop } from "../../../core/driver/driver_loop.ts";
import { sleep } from "../../../base/runtime/next_turn.ts";
import { isDrillId } from "../../../base/drill_id.ts";

const CHECK_MS = 10;
/** How long a call waits here for the service, which is quicker than the client's retry. */
const HOLD_MS = 100;
/**
 * Before a leadership transfer, how long a write transaction may stay open. The whole pause must be
 * shorter than the 5 seconds for which the other clients wait for a leader.
 */
export const TRANSACTION_MS = 3_000;
/** How long clients may continue their streams while no write transaction is open. */
const CONTINUE_MS = 500;
/** How long the transfer then waits for the pending calls. */
const SETTLE_MS = 1_000;
/** How long a transfer waits for the service's `beforeTransfer`. */
const PREPARE_MS = 500;

/** The times at which a stopping node stops waiting, on its monotonic clock. */
export interface PauseDeadlines {
  readonly transactionsMs: number;
  readonly callsMs: number;
}

interface PauseOptions extends Partial<PauseDeadlines> {
  /** If true, read-only transactions may finish too. */
  readonly awaitsReaders?: boolean;
}

/** The work that a change of leader would interrupt. */
export interface OpenWork {
  /** The age of the oldest pending call or open transaction. Null if there is none. */
  readonly oldestMs: number | null;
  readonly mayBeImporting: boolean;
  /** The number of planned leader changes that hold calls back. */
  readonly pauseCount: number;
}

/** Followers report it too, because each of them can become the leader. */
const PAUSED_NOTE: Note = {
  code: "effects_paused",
  message: "effects are paused: they stay pending while this node is the leader",
};

const ROLES = { read: "reader", write: "writer", operate: "operator" } as const;

type Deps =
  & Dependencies<
    "runtime" | "clock" | "logger" | "options" | "directory" | "driver" | "fail" | "timing" | "port"
  >
  & {
    readonly access: AccessControl;
    readonly startService: (host: LeaderHost) => LeaderService;
    /** Transfers leadership, because the service cannot run on this node. */
    readonly resign: (driver: DriverLoop) => void;
  };

export class LeaderRunner {
  readonly #deps: Deps;
  readonly #store: Store;
  readonly #requestIds: RequestIds;
  #activeService: { readonly term: Term; readonly service: LeaderService } | null = null;
  #follower: { readonly host: FollowerHost; readonly service: FollowerService } | null = null;
  /** Two services must never use the state machine's files at the same time. */
  #closing: Promise<void> | null = null;
  readonly #counters = { statements: 0, errors: {}, durations: new DurationHistogram() };
  #startedCount = 0;
  #settledCount = 0;
  #pauseCount = 0;
  /** The number of pauses that also hold back the calls that continue a stream. */
  #fullPauseCount = 0;
  readonly #detachedCallbacks: (() => void)[] = [];
  #wake: () => void = () => {};
  #isClosed = false;

  constructor(deps: Deps, store: Store) {
    this.#deps = deps;
    this.#store = store;
    this.#requestIds = new RequestIds(deps.runtime.random);
    void this.#runDetached();
  }

  get notes(): readonly Note[] {
    const notes = (this.#activeService ?? this.#follower)?.service.notes ?? [];
    return this.#store.agenda && this.#pausesEffects ? [PAUSED_NOTE, ...notes] : notes;
  }

  get openWork(): OpenWork {
    const { oldestWorkMs = null, mayBeImporting = false } = this.#activeService?.service ?? {};
    // The service knows the ages only of calls with statements.
    const oldestMs = oldestWorkMs ?? (this.#startedCount === this.#settledCount ? null : 0);
    return { oldestMs, mayBeImporting, pauseCount: this.#pauseCount };
  }

  get readings(): SqlReadings {
    const { longestWaitMs = 0, residentBytes = 0 } =
      (this.#activeService ?? this.#follower)?.service ?? {};
    const databaseBytes = this.#store.calls?.databaseBytes ?? 0;
    return { ...this.#counters, databaseBytes, longestWaitMs, residentBytes };
  }

  /** See `Requests.callLocally`. The node must be running. */
  callLocally(
    request: Uint8Array,
    caller: Caller | null,
    options: CallOptions = {},
  ): Promise<Uint8Array | null> | null {
    if (this.#deps.driver()!.isLeader) return null;
    const { signal, address, liveRun } = options;
    const stale = decodeStaleCall(request);
    const staleRead = stale ? "allowed" : undefined;
    return this.#followerService()?.read(stale?.request ?? request, {
      caller: { name: caller?.name ?? "", may: "read", address, signal, staleRead, liveRun },
      freshness: stale ? { consistency: "stale", maxAgeMs: stale.maxAgeMs } : LINEARIZABLE,
      authorize: () => this.#authorize(caller, options),
      onLate: options.onLate,
    }) ?? null;
  }

  /** The node must be running. */
  async call(
    request: Uint8Array,
    caller: Caller | null,
    options: CallOptions = {},
  ): Promise<Uint8Array> {
    const { signal, address, liveRun } = options;
    const name = caller?.name ?? "";
    const follower = decodeOperatorCall(request)?.isLocal === true && this.#followerService();
    if (follower) {
      return await follower.operate(request, { name, may: this.#authorize(caller, options) });
    }
    const local = this.callLocally(request, caller, options);
    const reply = local && await local;
    if (reply !== null) return reply;
    const stale = decodeStaleCall(request);
    if (stale !== null) request = stale.request;
    for (let heldMs = 0; !this.#admitsRequest(request); heldMs += CHECK_MS) {
      const driver = this.#deps.driver()!;
      if (this.#isClosed) throw new ShutdownError("The node is stopping");
      if (!driver.isLeader) throw driver.leaderContact.notLeader();
      // An operator must see why the node is stuck, instead of a timeout.
      if (this.#store.agenda && driver.reads.refusalError) throw driver.reads.refusalError;
      if (heldMs >= HOLD_MS) {
        const reason = "The leader is applying its log, or is transferring leadership";
        throw new OverloadedError(driver.reads.refusalError?.message ?? reason);
      }
      await sleep(this.#deps.clock, CHECK_MS);
    }
    if (signal?.aborted) throw new AbortedError(signal, "no");
    const granted = this.#authorize(caller, options);
    const may = stale ? "read" : granted;
    const isTooOld = stale?.maxAgeMs && this.#deps.driver()!.stateAgeMs > stale.maxAgeMs;
    const staleRead = isTooOld ? "too_old" : stale ? "allowed" : undefined;
    this.#startedCount += 1;
    try {
      const { service } = this.#activeService!;
      return await service.call!(request, { name, may, address, signal, staleRead, liveRun });
    } catch (error) {
      this.#stopIfAssertion(error);
      throw error;
    } finally {
      this.#settledCount += 1;
    }
  }

  /**
   * Holds new calls back, lets an open transaction finish and the pending calls settle, and then
   * runs `action`. A call that is pending when leadership ends can have an unknown outcome.
   */
  async whilePaused<Result>(
    action: () => Promise<Result>,
    { transactionsMs = Infinity, callsMs = Infinity, awaitsReaders = false }: PauseOptions = {},
  ): Promise<Result> {
    const { clock } = this.#deps;
    this.#pauseCount += 1;
    const transactionsEndMs = Math.min(transactionsMs, clock.nowMs() + TRANSACTION_MS);
    await this.#awaitTransactions(transactionsEndMs, awaitsReaders);
    this.#fullPauseCount += 1;
    try {
      const endMs = Math.min(callsMs, clock.nowMs() + SETTLE_MS);
      while (this.#activeService !== null && clock.nowMs() < endMs) {
        const mustWait = await this.#isBusy() || this.#activeService?.service.delaysTransfer;
        if (!mustWait) break;
      }
      return await action();
    } finally {
      this.#fullPauseCount -= 1;
      this.#pauseCount -= 1;
    }
  }

  /** Runs `transfer` after the service has prepared for it, or after a timeout. */
  async afterPreparing<Result>(transfer: () => Promise<Result>): Promise<Result> {
    const { clock } = this.#deps;
    const preparation = this.#activeService?.service.beforeTransfer?.();
    let isPrepared = !preparation;
    void preparation?.then(() => isPrepared = true);
    for (let ms = 0; !isPrepared && ms < PREPARE_MS; ms += CHECK_MS) await sleep(clock, CHECK_MS);
    return await transfer();
  }

  /** Call this after entries were applied, and after the role or an alarm has changed. */
  update(): void {
    if (this.#follower?.host.mayServe() === false) this.#follower.service.interrupt();
    const term = this.#readyLeaderTerm;
    const active = this.#activeService;
    if (active !== null && active.term !== term) {
      this.#activeService = null;
      this.#closing = active.service.close().then(() => {
        this.#closing = null;
        this.update();
      }).catch((error) => this.#deps.fail(error));
    } else if (active === null && term !== null && this.#closing === null) {
      const host = this.#createLeaderHost(this.#deps.driver()!, term);
      this.#activeService = { term, service: this.#deps.startService(host) };
    }
    this.#activeService?.service.update?.();
  }

  /** May be called repeatedly. Resolves after the service has ended, and never rejects. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.update();
    await this.#closing;
  }

  readonly #stopIfAssertion = (error: unknown): void => {
    if (error instanceof AssertionError) this.#deps.fail(error);
  };

  get #pausesEffects(): boolean {
    return pausesEffects(this.#deps.options);
  }

  #authorize(
    caller: Caller | null,
    { address = "", isUnrestricted }: CallOptions,
  ): keyof typeof ROLES {
    return isUnrestricted ? "operate" : this.#deps.access.authorizeCall({ caller, address });
  }

  #followerService(): FollowerService | null {
    const [{ calls }, driver] = [this.#store, this.#deps.driver()!];
    if (this.#follower === null && calls?.createFollowerService && !driver.consensus.isWitness) {
      // No node is the leader in term 0.
      const host = createFollowerHost(this.#createLeaderHost(driver, 0), driver, {
        isClosed: () => this.#isClosed,
        electionTimeoutMs: this.#deps.timing.electionTimeoutMs,
      });
      this.#follower = { host, service: calls.createFollowerService(host) };
    }
    return this.#follower?.service ?? null;
  }

  #admitsRequest(request: Uint8Array): boolean {
    if (this.#activeService === null) return false;
    return this.#pauseCount === 0 ||
      (this.#fullPauseCount === 0 && this.#activeService.service.continues?.(request) === true);
  }

  async #awaitTransactions(endMs: number, awaitsReaders: boolean): Promise<void> {
    const { clock } = this.#deps;
    let lastOpenMs = clock.nowMs();
    while (this.#activeService !== null && clock.nowMs() < endMs) {
      // Otherwise the queue would begin transactions until the deadline, and the last would be
      // lost. This is repeated, because a running read can turn out to be a write.
      if (this.#hasSuccessor) this.#activeService.service.returnWaitingCalls?.();
      const isBusy = await this.#isBusy();
      const isReading = awaitsReaders && this.openWork.oldestMs !== null;
      if (isReading || this.#activeService?.service.hasOpenTransaction) lastOpenMs = clock.nowMs();
      else if (!isBusy || clock.nowMs() - lastOpenMs >= CONTINUE_MS) return;
    }
  }

  /** If no other server can become the leader, only this node can run the queued calls. */
  get #hasSuccessor(): boolean {
    const { consensus } = this.#deps.driver()!;
    return votingServers(consensus.configuration)
      .some(({ id }) => id !== consensus.nodeId && consensus.isUp(id));
  }

  /** Observes a short interval, because a stream is idle between its calls. */
  async #isBusy(): Promise<boolean> {
    const settledCount = this.#settledCount;
    await sleep(this.#deps.clock, 2 * CHECK_MS);
    return this.#startedCount !== settledCount;
  }

  /**
   * Null on a leader that is applying its log, is rebuilding its state, is stuck or has diverged.
   * Its service would act on an outdated or wrong state, and could repeat a finished effect.
   */
  get #readyLeaderTerm(): Term | null {
    const driver = this.#deps.driver();
    if (this.#isClosed || !driver?.isLeader || driver.reads.refusalError !== null) return null;
    return driver.appliedTerm === driver.term && !driver.isRestoring ? driver.term : null;
  }

  /**
   * Code after an `await` keeps the async context in which the node started. The driver may run in
   * the context of any local request, and an effect must not see that request's user or transaction.
   */
  async #runDetached(): Promise<void> {
    while (!this.#isClosed) {
      await new Promise<void>((resolve) => this.#wake = resolve);
      for (const callback of this.#detachedCallbacks.splice(0)) callback();
    }
  }

  #createLeaderHost(driver: DriverLoop, term: Term): LeaderHost {
    const { access, clock, directory, logger, runtime } = this.#deps;
    const isOver = (): boolean => this.#readyLeaderTerm !== term;
    return {
      clock,
      random: runtime.random,
      memory: runtime.memory,
      budgets: this.#deps.port.memory.budgets,
      counters: this.#counters,
      isDrill: isDrillId(directory.identity.clusterId),
      pausesEffects: this.#pausesEffects,
      diskSpace: {
        freeBytes: () => driver.diskSpace.meter.freeBytes(),
        isFreeingSpace: () => driver.diskSpace.isFreeingSpace,
        isRestricted: () => driver.spaceAdmission.isRestricted,
        prepareChange: (bytes) => driver.diskSpace.prepareChange(bytes),
      },
      logTimeMs: () => driver.logTimeMs,
      version: () => driver.gate.activeVersion.version,
      whenCovered: () => {
        const hashEntries = driver.typed?.hashEntries;
        if (hashEntries === undefined || hashEntries.isCovered) return null;
        return new Promise((resolve) =>
          hashEntries.hold({ bytes: 0, send: () => resolve(true), fail: () => resolve(false) })
        );
      },
      deferDetached: (callback) =>
        clock.defer(() => {
          this.#detachedCallbacks.push(callback);
          this.#wake();
        }),
      propose: (command) =>
        new Promise((resolve, reject) => {
          if (isOver()) throw new NotLeaderError(null, null);
          const sink: ProposalSink = {
            client: this,
            isInternal: true,
            proposalApplied: (_, { result }) => resolve(result.slice()),
            proposalFailed: (_, error) => reject(error),
          };
          const commandId = this.#requestIds.next(driver.logTimeMs);
          driver.propose({ commandId, command, sink, correlationId: 0 });
        }),
      readBarrier: () =>
        new Promise((resolve, reject) => {
          if (isOver()) throw new NotLeaderError(null, null);
          const sink: QuerySink = {
            // A later leader may have confirmed the read, and the service has not seen its writes.
            queryAnswered: () => isOver() ? reject(new NotLeaderError(null, null)) : resolve(),
            queryFailed: (_, error) => reject(error),
          };
          const query = { query: READ_POINT, sink, correlationId: 0, arrivedAtMs: clock.nowMs() };
          driver.query(query, LINEARIZABLE);
        }),
      isCurrentByLease: () => !isOver() && driver.isCurrentByLease,
      resign: () => {
        if (!isOver()) this.#deps.resign(driver);
      },
      stopIfAssertion: this.#stopIfAssertion,
      warn: (message, event, fields) => logger.warn(message, { event, ...fields }),
      audit: ({ name, may, address = "" }, action, outcome) => {
        const client = { caller: { name, role: ROLES[may] }, address };
        if (outcome !== "denied") access.auditLogOf(client).log(action, outcome);
        else access.deny(client, { may: may === "read" ? "write" : "operate", what: action });
      },
    };
  }
}
