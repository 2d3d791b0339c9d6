/**
 * Monitors the cluster's witness. It tracks for which servers the witness acknowledges writes, and
 * since when this server has had the only copy of new writes. The leader reports changes in its log
 * messages and in `raft events`.
 *
 * The check runs once per election timeout, and only while the cluster has a witness. An activation
 * of the witness that ends between two checks is not reported. For example, every new leader
 * activates the witness briefly.
 *
 * @module
 */
import { witnessFromStatuses } from "../../../client/administration/witness_view.ts";
import { assessFromNode } from "../../../client/health/verdict.ts";
import type { ConsensusStatus } from "../../../core/consensus/consensus.ts";
import { allMembers } from "../../../core/consensus/quorum.ts";
import { votingServers } from "../../../core/consensus/witness_quorum.ts";
import { formatNodeIds } from "../../../base/text/counted.ts";
import type { RaftStatus } from "../../../core/driver/requests/requests.ts";
import type { PeerReadings } from "../../../core/driver/node_readings.ts";
import type { Index, NodeId } from "../../../base/types.ts";
import { hasOneCopy, type WitnessStatus } from "../../../wire/messages/node_status.ts";
import type { Dependencies } from "../dependencies.ts";

export const UNKNOWN_WITNESS: Omit<WitnessStatus, "id"> = {
  isCalled: false,
  isFull: false,
  storedBytes: 0,
  storeBytesMax: 0,
  storingMs: 0,
  standsInFor: [],
  oneCopySinceMs: 0,
  isOneCopyOlder: false,
  roundTripMs: 0,
  electionTimeoutMs: 0,
};

interface Sample {
  readonly index: Index;
  readonly wallMs: number;
}

type Deps = Dependencies<"clock" | "logger" | "timing" | "transport" | "timers" | "driver"> & {
  readonly status: () => RaftStatus;
  readonly peers: { readonly readings: readonly PeerReadings[] };
};

export class WitnessWatch {
  readonly #deps: Deps;
  #isScheduled = false;
  #lastSample: Sample;
  /** A server that lacks this entry has been behind for at least one election timeout. */
  #dueIndex: Index = 0;
  /** The last wall-clock time at which another server had all committed entries, if known. */
  #lastReplicatedAtMs: number | null = null;
  readonly #startedMs: number;
  /** The conditions that have begun and not yet ended, so that each transition is logged once. */
  readonly #activeConditions = new Set<string>();

  constructor(deps: Deps) {
    this.#deps = deps;
    this.#startedMs = Math.floor(deps.clock.wallMs());
    this.#lastSample = { index: 0, wallMs: this.#startedMs };
  }

  /** Starts the periodic check if there is a witness. Call this after each membership change. */
  scheduleCheck(): void {
    const { timers, timing } = this.#deps;
    const driver = this.#deps.driver();
    if (this.#isScheduled) return;
    if (driver?.consensus.configuration.witness === undefined) {
      return this.#activeConditions.clear();
    }
    this.#isScheduled = true;
    timers.setTimer(() => {
      this.#isScheduled = false;
      this.#check(driver.consensus.status());
      this.scheduleCheck();
    }, timing.electionTimeoutMs);
  }

  /** Returns null if the cluster has no witness. */
  statusOf(core: ConsensusStatus): WitnessStatus | null {
    const own = this.#deps.driver()?.witness?.status;
    if (own !== undefined) return { ...UNKNOWN_WITNESS, ...own, id: core.nodeId };
    const { configuration } = core;
    const { witness: id, voters, learners } = configuration;
    if (id === undefined) return null;
    const servers = votingServers(configuration).map(({ id }) => id);
    const isAlone = voters.length === 1 && servers[0] === core.nodeId &&
      learners.some((learner) => learner.id !== id);
    const trips = this.#deps.peers.readings.find((peer) => peer.id === id)?.roundTrips;
    return {
      ...UNKNOWN_WITNESS,
      ...core.witness,
      id,
      roundTripMs: trips?.count ? Math.round(1000 * trips.totalSeconds / trips.count) : 0,
      electionTimeoutMs: Math.round(this.#deps.timing.electionTimeoutMs),
      standsInFor: core.witness?.isCalled === true
        ? servers.filter((id) => id !== core.nodeId && !this.#hasEntry(core, id, this.#dueIndex))
        : [],
      ...(isAlone && {
        oneCopySinceMs: this.#lastReplicatedAtMs ?? this.#startedMs,
        isOneCopyOlder: this.#lastReplicatedAtMs === null,
      }),
    };
  }

  /** True if the server is connected and is known to have the log up to `index`. */
  #hasEntry({ followers }: ConsensusStatus, id: NodeId, index: Index): boolean {
    return this.#deps.transport.isConnected(id) &&
      followers.some((follower) => follower.id === id && follower.matchIndex >= index);
  }

  #check(core: ConsensusStatus): void {
    const { nodeId, leaderId, configuration, commitIndex } = core;
    const { index, wallMs } = this.#lastSample;
    const others = allMembers(configuration).map(({ id }) => id)
      .filter((id) => id !== nodeId && id !== configuration.witness);
    if (others.some((id) => id === leaderId || this.#hasEntry(core, id, index))) {
      this.#lastReplicatedAtMs = wallMs;
    }
    this.#dueIndex = index;
    this.#lastSample = { index: commitIndex, wallMs: Math.floor(this.#deps.clock.wallMs()) };
    this.#logTransitions(core, this.#deps.status());
  }

  #logTransitions(core: ConsensusStatus, status: RaftStatus): void {
    const { logger } = this.#deps;
    const view = witnessFromStatuses([status]);
    if (view === null) return;
    const begins = (name: string, isTrue: boolean): boolean =>
      isTrue && !this.#activeConditions.has(name) && !!this.#activeConditions.add(name);
    const ends = (name: string, isOver: boolean): boolean =>
      isOver && this.#activeConditions.delete(name);
    const [filling, oneCopy] = ["witness_filling", "one_copy"].map((name) =>
      view.alarms.find((alarm) => alarm.name === name)
    );
    if (begins("filling", filling !== undefined)) {
      const fields = { event: "witness_filling", reason: filling!.message };
      logger.warn("The witness has used half of its log capacity", fields);
    }
    ends("filling", filling === undefined);
    if (status.role !== "leader" || view.id === status.nodeId) return;
    const { id: witness, state, standsInFor } = view;
    if (begins("called", standsInFor.length > 0 && state !== "unknown")) {
      const fields = { event: "witness_called", witness, standsInFor };
      logger.warn(
        `Witness activated: it acknowledges writes instead of ${formatNodeIds(standsInFor)}`,
        fields,
      );
    }
    if (ends("called", state === "at_rest")) {
      logger.info("The witness is idle again", { event: "witness_at_rest", witness });
    }
    ends("called", state === "no_vote");
    // These messages have no `event` field, because the membership change is already an event.
    for (const { id: node, voter: isListed } of status.members) {
      // A server that is being demoted is still listed as a voter of the old configuration.
      const voter = isListed && !status.promotions.includes(node);
      const wasMissed = this.#activeConditions.has(`missed ${node}`);
      if (begins(`vote ${node}`, wasMissed && status.promotions.includes(node))) {
        logger.warn(
          "A server that missed writes loses its vote until it catches up, so the witness no " +
            "longer acknowledges writes in its place",
          { event: "vote_suspended", node },
        );
      }
      if (ends(`vote ${node}`, voter)) {
        logger.info("A server has caught up and is a voter again", {
          event: "vote_restored",
          node,
        });
      }
      begins(`missed ${node}`, standsInFor.includes(node));
      ends(`missed ${node}`, voter && !standsInFor.includes(node));
    }
    if (begins("one copy", oneCopy !== undefined)) {
      const fields = { event: "one_copy", reason: oneCopy!.message };
      logger.error(
        "Only one copy of new writes: the other server and the witness are not voters",
        fields,
      );
    }
    // The alarm also ends if the other server is removed, which creates no second copy.
    const hasCopy = !hasOneCopy(status) && !status.joint &&
      status.members.some(({ id, voter }) =>
        voter && id !== status.nodeId && id !== witness && this.#hasEntry(core, id, this.#dueIndex)
      );
    if (ends("one copy", hasCopy)) {
      const isRedundant = state === "at_rest" && assessFromNode(status).failuresTolerated !== 0;
      logger.info(
        isRedundant
          ? "Redundancy restored: the other server and the witness are voters again"
          : "A second server has all the data again",
        { event: "one_copy_ended" },
      );
    }
  }
}
