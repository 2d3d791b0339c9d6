/**
 * Determines the wall-clock time on which a majority of the voters agrees, so that one wrong clock
 * cannot move the date that a typed state machine sees.
 *
 * All members exchange their clocks, so a new leader already has the samples. A peer's clock is
 * stored as an offset from this node's monotonic clock. The sample therefore stays valid if this
 * node's wall clock jumps, and while the peer is down. A delayed message makes a clock look slow,
 * which cannot move the date forward.
 *
 * A node whose state machine does not use the date, such as a witness, only responds.
 *
 * @module
 */
import { CLOCK_EXCHANGE_MS, CLOCK_SKEW_MS_MAX } from "../../../base/limits.ts";
import type { TimerHandle } from "../../../base/runtime/runtime.ts";
import type { ClockReading, NodeId } from "../../../base/types.ts";
import { allMembers, hasQuorum, isVoter, memberOf } from "../../consensus/quorum.ts";
import type { WallClockMessage } from "../../transport/peer_codec.ts";
import type { DriverOptions } from "../driver_options.ts";

type ClusterClockOptions = Pick<DriverOptions, "clock" | "consensus" | "gate" | "transport">;

export class ClusterClock {
  readonly #options: ClusterClockOptions;
  /** Each member's wall clock minus this node's monotonic clock. Includes this node. */
  readonly #offsetsMs = new Map<NodeId, number>();
  #exchangeTimer: TimerHandle | null = null;
  /** True if this node or a peer uses the date. */
  #isActive = false;
  #isClosed = false;

  constructor(options: ClusterClockOptions) {
    this.#options = options;
  }

  /** Starts the periodic exchange if the state machine uses the date. */
  start(): void {
    if (this.#options.gate.store.stamping === null) return;
    this.#isActive = true;
    this.#exchangeWallClocks();
  }

  /**
   * Returns this node's wall clock if a majority agrees with it, and otherwise a peer's clock with
   * which a majority agrees. Without such a clock, returns the lower median of the known clocks.
   */
  read(): ClockReading {
    const { clock, consensus: { configuration, nodeId } } = this.#options;
    const nowMs = clock.nowMs();
    const ownMs = clock.wallMs();
    this.#offsetsMs.set(nodeId, ownMs - nowMs);
    if (this.#quorumAgreesWithOffset(ownMs - nowMs)) {
      return { wallMs: Math.floor(ownMs), isAgreed: true };
    }
    const known = [...this.#offsetsMs]
      .filter(([id]) => id === nodeId || isVoter(configuration, id))
      .map(([, offsetMs]) => offsetMs);
    const agreed = known.filter((offsetMs) => this.#quorumAgreesWithOffset(offsetMs));
    const isAgreed = agreed.length > 0;
    return { wallMs: Math.round(nowMs + lowerMedian(isAgreed ? agreed : known)), isAgreed };
  }

  /** True if the clocks of a majority are known, but no majority agrees with this node's clock. */
  get isSkewed(): boolean {
    if (!this.#isActive) return false;
    const { clock, consensus } = this.#options;
    const offsetMs = clock.wallMs() - clock.nowMs();
    this.#offsetsMs.set(consensus.nodeId, offsetMs);
    return this.#hasQuorum((id) => this.#offsetsMs.has(id)) &&
      !this.#quorumAgreesWithOffset(offsetMs);
  }

  connected(peer: NodeId): void {
    // The connection accepts messages only after the handshake callback has returned.
    if (this.#isActive) {
      this.#options.clock.defer(() => this.#sendWallClock(peer, { isResponse: false }));
    }
  }

  receive(from: NodeId, { wallMs, isResponse }: WallClockMessage): void {
    this.#isActive = true;
    this.#offsetsMs.set(from, wallMs - this.#options.clock.nowMs());
    if (!isResponse) this.#sendWallClock(from, { isResponse: true });
  }

  membersChanged(): void {
    const { configuration } = this.#options.consensus;
    for (const id of this.#offsetsMs.keys()) {
      if (memberOf(configuration, id) === null) this.#offsetsMs.delete(id);
    }
  }

  close(): void {
    this.#isClosed = true;
    if (this.#exchangeTimer !== null) this.#options.clock.clearTimer(this.#exchangeTimer);
  }

  #exchangeWallClocks(): void {
    const { clock, consensus } = this.#options;
    this.#exchangeTimer = clock.setTimer(() => this.#exchangeWallClocks(), CLOCK_EXCHANGE_MS);
    for (const { id } of allMembers(consensus.configuration)) {
      if (id !== consensus.nodeId) this.#sendWallClock(id, { isResponse: false });
    }
  }

  #sendWallClock(peer: NodeId, { isResponse }: Pick<WallClockMessage, "isResponse">): void {
    const { clock, consensus: { term }, transport } = this.#options;
    if (this.#isClosed || !transport.isConnected(peer)) return;
    const wallMs = Math.max(0, Math.floor(clock.wallMs()));
    transport.send(peer, { type: "wallClock", term, wallMs, isResponse }, []);
    transport.flush();
  }

  #quorumAgreesWithOffset(offsetMs: number): boolean {
    return this.#hasQuorum((id) =>
      Math.abs((this.#offsetsMs.get(id) ?? Infinity) - offsetMs) <= CLOCK_SKEW_MS_MAX
    );
  }

  #hasQuorum(test: (id: NodeId) => boolean): boolean {
    const { configuration } = this.#options.consensus;
    // A joining node knows no voters yet.
    return configuration.voters.length > 0 && hasQuorum(configuration, test);
  }
}

function lowerMedian(values: number[]): number {
  return values.sort((a, b) => a - b)[(values.length - 1) >> 1]!;
}
