/**
 * The rules that a typed state machine adds to the driver's loop:
 *
 * - The leader stamps each command with a date and a random seed (stamper.ts).
 * - A result waits until a hash entry covers the state from which it came (hash_entries.ts).
 * - Requests wait while the leader tries the migrations of a new version (version_trial.ts).
 * - A command that a pause of the process has interrupted runs again (rebuild_state.ts).
 *
 * @module
 */
import { RaftError } from "../../../base/errors.ts";
import type { QueryFreshness } from "../../../wire/messages/client_messages.ts";
import type { ApplyLoop } from "../apply/apply_loop.ts";
import type { DriverOptions } from "../driver_options.ts";
import type { AppliedPosition, DriverView, Inbox } from "../inbox.ts";
import type { AdmissionControl } from "../requests/admission.ts";
import type { Proposal, Proposals } from "../requests/proposals.ts";
import { type Query, READ_POINT, type Reads } from "../requests/reads.ts";
import type { Watches } from "../requests/watches.ts";
import type { SpaceAdmission } from "../space/space_admission.ts";
import type { ClusterClock } from "./cluster_clock.ts";
import { HashEntries } from "./hash_entries.ts";
import { rebuildState } from "./rebuild_state.ts";
import { CommandStamper } from "./stamper.ts";
import { VersionTrial } from "./version_trial.ts";

interface TypedDriver extends DriverView, Inbox {
  readonly clusterClock: ClusterClock;
  readonly proposals: Proposals;
  readonly logWriter: { readonly isFull: boolean; noSpaceError(): RaftError };
  readonly applyLoop: ApplyLoop;
  readonly reads: Reads;
  readonly checks: {
    readonly majorityStuckError: RaftError | null;
    readonly mustSaveAcceptedState: boolean;
    beforeRebuild(): void;
    afterRebuild(reached: AppliedPosition): void;
  };
  readonly watches: Watches;
  readonly spaceAdmission: SpaceAdmission;
  readonly admission: AdmissionControl;
}

export class TypedRules {
  readonly stamper: CommandStamper;
  readonly hashEntries: HashEntries;
  /** Null unless the state machine has migrations. */
  readonly versionTrial: VersionTrial | null;
  readonly #options: DriverOptions;
  readonly #driver: TypedDriver;
  readonly #signal: AbortSignal;

  /** `signal` is aborted after the driver has stopped. */
  constructor(options: DriverOptions, driver: TypedDriver, signal: AbortSignal) {
    this.#options = options;
    this.#driver = driver;
    this.#signal = signal;
    const { coverage, store } = options.gate;
    const { clusterClock, proposals } = driver;
    const readClock = () => clusterClock.read();
    const stamper = this.stamper = new CommandStamper(options, driver, { proposals, readClock });
    this.hashEntries = new HashEntries(options, driver, {
      coverage: coverage!,
      proposals,
      stamper,
    });
    this.versionTrial = store.handlers?.hasMigrations
      ? new VersionTrial(options, driver, { stamper, signal })
      : null;
  }

  /** True while commands and queries must wait for an imminent version upgrade. */
  get holdsRequests(): boolean {
    return this.versionTrial?.holdsRequests ?? false;
  }

  get hasHeldResponses(): boolean {
    return this.hashEntries.hasHeld;
  }

  /** True if the state must not be saved before the next hash entry. */
  get snapshotAwaitsHash(): boolean {
    if (this.hashEntries.isCovered) return false;
    const { logWriter, applyLoop, checks } = this.#driver;
    // A full log cannot store the next hash entry until a snapshot has freed space.
    const isBlocked = logWriter.isFull && applyLoop.appliedIndex >= applyLoop.appliableIndex;
    return !isBlocked && !checks.mustSaveAcceptedState;
  }

  /** True if a follower may apply entries later and together, because no request waits for them. */
  get mayCollectEntries(): boolean {
    const { isLeader, reads, watches, proposals } = this.#driver;
    return this.#options.gate.handlerLimit !== null && !isLeader && !reads.hasQueries &&
      !watches.hasReaders && proposals.isEmpty && !this.hasHeldResponses;
  }

  /** True if the applied entries may let a command, a hash entry or an upgrade proceed. */
  get needsTurn(): boolean {
    const { proposals, reads } = this.#driver;
    if (proposals.hasWaiting || this.hashEntries.isDue) return true;
    return this.versionTrial !== null &&
      (reads.isBatchDue || this.#options.consensus.versionToTry !== null);
  }

  /** Starts a version trial and proposes a hash entry, if they are due. Call it in each turn. */
  step(stepProposals: () => void): void {
    const { reads, proposals, spaceAdmission } = this.#driver;
    if (reads.refusalError === null) this.versionTrial?.update();
    if (!this.hashEntries.isDue) return;
    this.hashEntries.propose();
    // The waiting commands follow at once, so that they share a sync with the hash entry.
    if (!proposals.hasWaiting || this.holdsRequests) return;
    if (!spaceAdmission.holdsCommands()) stepProposals();
  }

  /**
   * Returns true if the leader may take the waiting commands in this turn. Rejects them if their
   * wait might never end.
   */
  admitCommands(): boolean {
    const { proposals, logWriter, checks } = this.#driver;
    if (!this.stamper.isReady) {
      // The commands wait until more entries are applied. With a full disk, that may never happen.
      if (logWriter.isFull) proposals.failWaiting(() => logWriter.noSpaceError());
      return false;
    }
    if (proposals.hasPendingBatch) return false;
    const refusal = checks.majorityStuckError;
    if (refusal !== null) {
      proposals.failWaiting(() => refusal);
      return false;
    }
    // Without space, the earlier commands may never be applied, and the core rejects the new ones.
    return !this.hashEntries.awaitsCommands || this.#options.consensus.isOutOfSpace;
  }

  /** Stamps the commands, passes the valid ones to `stepBatch`, and rejects the others. */
  stampCommands(proposals: Proposal[], stepBatch: (accepted: Proposal[]) => void): void {
    const { admission } = this.#driver;
    const { accepted, refused } = this.stamper.stampCommands(proposals);
    stepBatch(accepted);
    for (const [{ sink, correlationId }, refusal] of refused) {
      const error = refusal instanceof RaftError ? refusal : admission.stampError(refusal);
      sink.proposalFailed(correlationId, error);
    }
  }

  /** Applies the collected entries, and returns a query whose result waits for a hash entry. */
  prepareQuery(query: Query, consistency: QueryFreshness["consistency"]): Query {
    this.#driver.applyLoop.applyCollected();
    if (consistency === "stale" || query.query === READ_POINT) return query;
    return { ...query, heldBy: this.hashEntries };
  }

  /** Sends the held responses if the applied entries include their hash entry. */
  applied(): void {
    this.hashEntries.applied();
  }

  /** Call this if the node stops, or if its state is replaced or wrong. */
  failHeldResponses(): void {
    this.hashEntries.failHeld();
  }

  /** The core has refused hash entries during the transfer, which may have failed. */
  onTransferEnded(): void {
    if (this.hashEntries.isDue) this.#driver.wake();
  }

  /** Call this if a pause of the process has interrupted a command. */
  onPaused(): void {
    const { logger, node, observer } = this.#options;
    const { applyLoop, checks } = this.#driver;
    checks.beforeRebuild();
    this.failHeldResponses();
    const fields = { event: "state_rebuilding", index: applyLoop.appliedIndex + 1 };
    logger.warn("A pause of the process interrupted a command: rebuilding the state", fields);
    applyLoop.rebuild(async () => {
      // Leave the apply loop first.
      await Promise.resolve();
      const reached = await rebuildState(this.#options, applyLoop, this.#signal);
      checks.afterRebuild(reached);
      observer?.rebuilt?.(reached.index);
      return reached;
    });
    node.applied();
  }
}
