/**
 * Decides what a leader does with writes while disk space is short (see space_plan.ts).
 *
 * - If a shortage will probably end soon, the writes wait briefly instead of failing.
 * - If every quorum has an overdrawn node, only writes that free space enter the log. Other writes
 *   would fill those disks, and then even a deletion would fail. A follower that rejects the
 *   leader's snapshot stores no entries, so it is part of no such quorum.
 *
 * @module
 */
import type { NodeId } from "../../../base/types.ts";
import { hasQuorum } from "../../consensus/quorum.ts";
import type { DriverOptions } from "../driver_options.ts";

/** Shorter than a client's default timeout, so that a client receives the rejection. */
const HOLD_MS_MAX = 3_000;

type SpaceAdmissionOptions = Pick<DriverOptions, "clock" | "consensus" | "transport">;

/** disk_space.ts describes these properties. */
interface DiskSpace {
  readonly isOverdrawn: boolean;
  readonly isShortageBrief: boolean;
  readonly isReleasingScratch: boolean;
}

export class SpaceAdmission {
  /** True if the leader admits only writes that free space. */
  isRestricted = false;
  readonly #options: SpaceAdmissionOptions;
  readonly #diskSpace: DiskSpace;
  readonly #rejectingFollowers: ReadonlySet<NodeId>;
  /** The time at which the current shortage has delayed its first write. */
  #holdStartMs: number | null = null;

  constructor(
    options: SpaceAdmissionOptions,
    diskSpace: DiskSpace,
    rejectingFollowers: ReadonlySet<NodeId>,
  ) {
    this.#options = options;
    this.#diskSpace = diskSpace;
    this.#rejectingFollowers = rejectingFollowers;
  }

  /** Updates `isRestricted`, and ends the hold after a shortage. Call it in each turn. */
  update(): void {
    const { consensus } = this.#options;
    this.isRestricted = consensus.isLeader && !hasQuorum(consensus.configuration, this.#hasSpace);
    if (this.#rejectingFollowers.size > 0) this.isRestricted ||= this.#needsOverdrawnVoter;
    if (this.#holdStartMs !== null && !consensus.isOutOfSpace) this.#holdStartMs = null;
  }

  /** Returns true if the waiting commands must stay in their queue during this turn. */
  holdsCommands(): boolean {
    const { clock, consensus } = this.#options;
    // SQLite cannot restart and free its WAL while one of its changes waits.
    if (!this.#diskSpace.isShortageBrief || this.#diskSpace.isReleasingScratch) return false;
    if (!consensus.isOutOfSpace) return false;
    this.#holdStartMs ??= clock.nowMs();
    return clock.nowMs() < this.#holdStartMs + HOLD_MS_MAX;
  }

  /** True if the voters that can store entries have a quorum only with an overdrawn one. */
  get #needsOverdrawnVoter(): boolean {
    const { configuration, isLeader } = this.#options.consensus;
    const storesEntries = (id: NodeId): boolean => !this.#rejectingFollowers.has(id);
    return isLeader && hasQuorum(configuration, storesEntries) &&
      !hasQuorum(configuration, (id) => storesEntries(id) && this.#hasSpace(id));
  }

  /** An unreachable voter counts as having space, so that its restart restricts no writes. */
  readonly #hasSpace = (id: number): boolean => {
    const { consensus, transport } = this.#options;
    const state = id === consensus.nodeId ? this.#diskSpace : transport.stateOf?.(id);
    return state?.isOverdrawn !== true;
  };
}
