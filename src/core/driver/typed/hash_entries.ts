/**
 * Makes the results of a typed state machine permanent before a client receives them.
 *
 * After the leader has applied its commands, it appends a hash entry (write_coverage.ts). Every
 * node compares each hash entry with its own state, also in a replay, and is stuck if they differ
 * (apply_loop.ts). A response that comes from an uncovered state is held until the next matching
 * entry, which may also be from a later leader.
 *
 * @module
 */
import type { TimerHandle } from "../../../base/runtime/runtime.ts";
import { EntryKind, HASH_ENTRY_FORMAT, type Index, type Term } from "../../../base/types.ts";
import { encodeHashEntry, type WriteCoverage } from "../../state_machine/write_coverage.ts";
import { recordBytes } from "../../storage/log/record.ts";
import type { DriverOptions } from "../driver_options.ts";
import type { DriverView, HeldResponse, Inbox } from "../inbox.ts";
import type { Proposals } from "../requests/proposals.ts";
import type { CommandStamper } from "./stamper.ts";

type Options = Pick<
  DriverOptions,
  "clock" | "consensus" | "gate" | "electionTimeoutMs" | "observer" | "responses"
>;

interface HashEntriesParts {
  readonly coverage: WriteCoverage;
  readonly proposals: Pick<Proposals, "inLogCount">;
  readonly stamper: Pick<CommandStamper, "isReady">;
}

export class HashEntries {
  readonly #options: Options;
  readonly #driver: DriverView & Inbox;
  readonly #parts: HashEntriesParts;
  /** The last hash entry that this node has appended. */
  #appended: { readonly index: Index; readonly term: Term } = { index: 0, term: 0 };
  readonly #held: {
    readonly response: HeldResponse;
    readonly release: (() => void) | undefined;
    readonly onEnded: (() => void) | undefined;
  }[] = [];
  #timer: TimerHandle | null = null;

  constructor(options: Options, driver: DriverView & Inbox, parts: HashEntriesParts) {
    this.#options = options;
    this.#driver = driver;
    this.#parts = parts;
  }

  get isEnabled(): boolean {
    return this.#options.gate.format >= HASH_ENTRY_FORMAT;
  }

  /** True if a result from the current state may be sent now. */
  get isCovered(): boolean {
    const { coverage } = this.#parts;
    // Before its oldest version is active, a state machine runs no handler.
    if (!this.isEnabled || this.#options.gate.activeVersion.isTooOld) return true;
    // Only a leader waits after a restore, because a follower may never receive another entry.
    return !coverage.hasChanges && !(coverage.isRestored && this.#driver.isLeader);
  }

  get hasHeld(): boolean {
    return this.#held.length > 0;
  }

  /** True if the leader must not append commands, because it cannot hash the earlier ones yet. */
  get awaitsCommands(): boolean {
    return this.isEnabled && this.#parts.proposals.inLogCount > 0;
  }

  /**
   * True if this node should append a hash entry now. The unapplied entries may only be ticks,
   * no-ops and changes of members, which leave the write hash unchanged.
   */
  get isDue(): boolean {
    const { isLeader, readableIndex, term } = this.#driver;
    if (!isLeader || readableIndex < 0 || this.isCovered) return false;
    const isInLog = this.#appended.term === term && this.#appended.index > readableIndex;
    return !isInLog && this.#parts.stamper.isReady && !this.awaitsCommands;
  }

  /** The core refuses the entry during a leadership transfer. It then stays due. */
  propose(): void {
    const { consensus, gate } = this.#options;
    const source = encodeHashEntry({ hash: gate.writeHash, leaderId: consensus.nodeId });
    const index = consensus.lastIndex + 1;
    const bytes = recordBytes(source.length);
    // A tick needs no request id, and the core accepts it even if a disk is full.
    consensus.step({ type: "propose", kind: EntryKind.tick, count: 1, bytes, source });
    if (consensus.lastIndex >= index) this.#appended = { index, term: consensus.term };
  }

  /** Call this only if the state is not covered. Exactly one of the two callbacks is called. */
  hold(response: HeldResponse): void {
    const { observer, responses } = this.#options;
    const release = responses?.hold(response.bytes);
    this.#held.push({ response, release, onEnded: observer?.holding?.() });
    this.#armTimer();
  }

  /** Call this after entries were applied. The apply loop ends a batch at the awaited entry. */
  applied(): void {
    if (!this.hasHeld || !this.isCovered) return;
    for (const response of this.#takeHeld()) response.send();
  }

  /** Call this if the state is replaced or wrong. A later match would be that of another run. */
  failHeld(): void {
    for (const response of this.#takeHeld()) response.fail();
  }

  #takeHeld(): HeldResponse[] {
    if (this.#timer !== null) this.#options.clock.clearTimer(this.#timer);
    this.#timer = null;
    const held = this.#held.splice(0);
    for (const { release, onEnded } of held) {
      release?.();
      onEnded?.();
    }
    return held.map(({ response }) => response);
  }

  /** A leader with free space keeps waiting, because it commits its entry or loses leadership. */
  #armTimer(): void {
    const { clock, consensus, electionTimeoutMs } = this.#options;
    this.#timer ??= clock.setTimer(() => {
      this.#timer = null;
      if (consensus.isLeader && !consensus.isOutOfSpace) return this.#armTimer();
      this.failHeld();
      // A stopping node waits for the held responses.
      this.#driver.wake();
    }, electionTimeoutMs);
  }
}
