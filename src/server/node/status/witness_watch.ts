/**
 * The watch that a server keeps over its cluster's witness: for whom that stands in, and since when
 * no other server has what is written. The leader tells what changes, in its log and `raft events`.
 * It looks once an election timeout, and only while there is a witness: a call that is over by
 * then, as that of each new leader, is no news.
 *
 * @module
 */
import { viewWitness } from "../../../client/administration/witness_view.ts";
import type { ConsensusStatus } from "../../../core/consensus/consensus.ts";
import { allMembers } from "../../../core/consensus/quorum.ts";
import { votingServers } from "../../../core/consensus/witness_quorum.ts";
import { namedNodes } from "../../../base/counted.ts";
import type { RaftStatus } from "../../../core/driver/requests/requests.ts";
import type { PeerReadings } from "../../../core/observability/node_readings.ts";
import type { TimerHandle } from "../../../base/runtime/runtime.ts";
import type { Index, NodeId } from "../../../base/types.ts";
import { hasOneCopy, type WitnessStatus } from "../../../core/wire/messages/node_status.ts";
import type { ThisNode } from "../this_node.ts";
import type { NodeService } from "../node_service.ts";

/** What a node says of the witness where it knows nothing. */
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

/** What was committed at a time of the day. */
interface Look {
  readonly index: Index;
  readonly wallMs: number;
}

interface WitnessWatchParts {
  readonly status: () => RaftStatus;
  readonly peers: () => readonly PeerReadings[];
}

export class WitnessWatch implements NodeService {
  readonly #node: ThisNode;
  readonly #parts: WitnessWatchParts;
  #timer: TimerHandle | null = null;
  #isClosed = false;
  #last: Look;
  /** A server that lacks this entry has been behind for an election timeout. */
  #dueIndex: Index = 0;
  /** When another server had everything; null where this node has not seen that. */
  #copiedMs: number | null = null;
  readonly #startedMs: number;
  /** What was told and has not ended. */
  readonly #told = new Set<string>();

  /** Looks at nothing before {@linkcode WitnessWatch.follow}. */
  constructor(node: ThisNode, parts: WitnessWatchParts) {
    this.#node = node;
    this.#parts = parts;
    this.#startedMs = Math.floor(node.clock.wallMs());
    this.#last = { index: 0, wallMs: this.#startedMs };
  }

  /** The members may have changed. */
  follow(): void {
    const { clock, running, timing } = this.#node;
    if (this.#timer !== null || this.#isClosed) return;
    if (running?.consensus.configuration.witness === undefined) return this.#told.clear();
    this.#timer = clock.setTimer(() => {
      this.#timer = null;
      this.#look(running.consensus.status());
      this.follow();
    }, timing.electionTimeoutMs);
  }

  /** Looks no more. */
  close(): void {
    this.#isClosed = true;
    if (this.#timer !== null) this.#node.clock.clearTimer(this.#timer);
  }

  /** What this node knows of the witness; null where there is none. */
  statusOf(core: ConsensusStatus): WitnessStatus | null {
    const own = this.#node.running?.driver.witness?.status;
    if (own !== undefined) return { ...UNKNOWN_WITNESS, ...own, id: core.nodeId };
    const { configuration } = core;
    const { witness: id, voters, promotions, drained } = configuration;
    if (id === undefined) return null;
    const servers = votingServers(configuration).map(({ id }) => id);
    const isAlone = voters.length === 1 && servers[0] === core.nodeId &&
      promotions.length + drained.length > 0;
    const trips = this.#parts.peers().find((peer) => peer.id === id)?.roundTrips;
    return {
      ...UNKNOWN_WITNESS,
      ...core.witness,
      id,
      roundTripMs: trips?.count ? Math.round(1000 * trips.totalSeconds / trips.count) : 0,
      electionTimeoutMs: Math.round(this.#node.timing.electionTimeoutMs),
      standsInFor: core.witness?.isCalled === true
        ? servers.filter((id) => id !== core.nodeId && !this.#has(core, id, this.#dueIndex))
        : [],
      ...(isAlone && {
        oneCopySinceMs: this.#copiedMs ?? this.#startedMs,
        isOneCopyOlder: this.#copiedMs === null,
      }),
    };
  }

  /** Whether a server is there, and known to have the log up to `index`. */
  #has({ followers }: ConsensusStatus, id: NodeId, index: Index): boolean {
    return this.#node.transport.isConnected(id) &&
      followers.some((follower) => follower.id === id && follower.matchIndex >= index);
  }

  #look(core: ConsensusStatus): void {
    const { nodeId, leaderId, configuration, commitIndex } = core;
    const { index, wallMs } = this.#last;
    const others = allMembers(configuration).map(({ id }) => id)
      .filter((id) => id !== nodeId && id !== configuration.witness);
    if (others.some((id) => id === leaderId || this.#has(core, id, index))) this.#copiedMs = wallMs;
    this.#dueIndex = index;
    this.#last = { index: commitIndex, wallMs: Math.floor(this.#node.clock.wallMs()) };
    this.#tell(this.#parts.status());
  }

  #tell(status: RaftStatus): void {
    const { logger } = this.#node;
    const view = viewWitness([status]);
    if (view === null) return;
    const begins = (what: string, isSo: boolean): boolean =>
      isSo && !this.#told.has(what) && !!this.#told.add(what);
    const ends = (what: string, isOver: boolean): boolean => isOver && this.#told.delete(what);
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
        `Witness activated: it acknowledges writes instead of ${namedNodes(standsInFor)}`,
        fields,
      );
    }
    if (ends("called", state === "at_rest")) {
      logger.info("The witness is idle again", { event: "witness_at_rest", witness });
    }
    ends("called", state === "no_vote");
    // No events: the change of the members is one.
    for (const { id: node, voter: isListed } of status.members) {
      // While its vote is being taken, it is still a voter of the old configuration.
      const voter = isListed && !status.promotions.includes(node);
      const wasMissed = this.#told.has(`missed ${node}`);
      if (begins(`vote ${node}`, wasMissed && status.promotions.includes(node))) {
        logger.warn(
          "A server that missed writes loses its vote until it catches up, so the witness no " +
            "longer acknowledges writes in its place",
          {
            node,
          },
        );
      }
      if (ends(`vote ${node}`, voter)) {
        logger.info("A server has caught up and is a voter again", { node });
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
    if (ends("one copy", !hasOneCopy(status)) && state !== "no_vote") {
      const fields = { event: "one_copy_ended" };
      logger.info("Redundancy restored: the other server and the witness are voters again", fields);
    }
  }
}
