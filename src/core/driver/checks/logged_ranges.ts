/**
 * Passes the ranges of leader_records.ts through the log, in a cluster with two voting servers. A
 * message reaches a server only while the other one runs. The witness also stores a log entry, so a
 * server detects its wrong replay even if the other one is down.
 *
 * The leader proposes its ranges shortly after a write, and before it stops or transfers
 * leadership. The entry changes no state, so an idle cluster appends no more of them. If the leader
 * crashes before the entry is committed, the log has no range for its last writes. Neither does it
 * for the commands that follow the entry before a transfer.
 *
 * @module
 */
import type { TimerHandle } from "../../../base/runtime/runtime.ts";
import type { Index } from "../../../base/types.ts";
import { RequestIds } from "../../state_machine/exactly_once/command_id.ts";
import type { RangeCommands, RangeEntry } from "../../state_machine/machine_edits.ts";
import type { LedRange } from "../../wire/messages/peer_codec.ts";
import type { DriverOptions } from "../driver_options.ts";
import type { DriverView, Inbox } from "../inbox.ts";
import type { Proposals } from "../requests/proposals.ts";
import type { ProposalSink } from "../requests/requests.ts";
import { otherServerOf } from "./leader_records.ts";
import type { ReplayCheck } from "./replay_check.ts";

/** How long after a write the leader proposes its ranges. The writes of this time share an entry. */
const DELAY_MS = 250;

export interface RangesDriver extends DriverView, Pick<Inbox, "wake"> {
  readonly proposals: Pick<Proposals, "add">;
}

interface RangesParts {
  readonly commands: RangeCommands;
  readonly replayCheck: Pick<ReplayCheck, "dueIndex" | "ledRanges">;
}

export class LoggedRanges {
  readonly #options: DriverOptions;
  readonly #driver: RangesDriver;
  readonly #parts: RangesParts;
  readonly #requestIds: RequestIds;
  /** The applied entries that the node has not compared yet. */
  readonly #uncompared: RangeEntry[] = [];
  /** This node's ranges are in the log up to this index, or its snapshot has replaced them. */
  #loggedIndex: Index;
  #timer: TimerHandle | null = null;
  #isClosed = false;

  constructor(options: DriverOptions, driver: RangesDriver, parts: RangesParts) {
    this.#options = options;
    this.#driver = driver;
    this.#parts = parts;
    this.#requestIds = new RequestIds(options.random);
    this.#loggedIndex = driver.appliedIndex;
    parts.commands.onApplied = (entry) => this.#onEntryApplied(entry);
  }

  /** Returns the entries that were applied since the last call, and that need a comparison. */
  takeUncompared(): RangeEntry[] {
    return this.#uncompared.splice(0);
  }

  /** Call this after entries were applied. */
  schedule(): void {
    if (this.#timer !== null || this.#isClosed || !this.#driver.isLeader) return;
    this.#timer = this.#options.clock.setTimer(() => {
      this.#timer = null;
      void this.propose();
    }, DELAY_MS);
  }

  /** Returns null if there is nothing to propose. The promise also resolves after a failure. */
  propose(): Promise<void> | null {
    const { clusterId, consensus, gate } = this.#options;
    const driver = this.#driver;
    const hasUsableState = driver.readableIndex >= 0 && driver.appliedTerm === driver.term;
    const leadsPair = driver.isLeader && otherServerOf(consensus) !== null;
    if (this.#isClosed || !leadsPair || !hasUsableState) return null;
    // An earlier term of this node may have ended before its last writes were covered.
    const ranges = this.#parts.replayCheck.ledRanges.filter((one) => this.#hasUnloggedWrites(one));
    if (ranges.length === 0) return null;
    const { origin } = gate.store.writeHistory!;
    const command = this.#parts.commands
      .encode({ clusterId, leaderId: consensus.nodeId, origin, ranges });
    return new Promise((resolve) => {
      const sink: ProposalSink = {
        isInternal: true,
        proposalApplied: () => resolve(),
        proposalFailed: () => {
          this.schedule();
          resolve();
        },
      };
      // `DriverLoop.propose` would reject the last entry, because the node is already stopping.
      const commandId = this.#requestIds.next(driver.logTimeMs);
      driver.proposals.add({ commandId, command, sink, correlationId: 0 });
      driver.wake();
    });
  }

  close(): void {
    this.#isClosed = true;
    this.#parts.commands.onApplied = null;
    if (this.#timer !== null) this.#options.clock.clearTimer(this.#timer);
  }

  #hasUnloggedWrites({ firstIndex, firstHash, lastIndex, lastHash }: LedRange): boolean {
    if (lastIndex <= this.#loggedIndex || lastHash === firstHash) return false;
    if (firstIndex >= this.#loggedIndex) return true;
    return lastHash !== this.#options.gate.store.writeHistory!.hashAt(this.#loggedIndex);
  }

  #onEntryApplied(entry: RangeEntry): void {
    const { clusterId, consensus } = this.#options;
    // A restored or recovered cluster has a new id. Its operator has chosen the state and the code.
    if (entry.clusterId !== clusterId) return;
    if (entry.leaderId === consensus.nodeId) {
      this.#loggedIndex = Math.max(this.#loggedIndex, entry.ranges.at(-1)!.lastIndex);
    }
    // The replay check covers the entries that this node has applied before. Comparing them again
    // would reject a state that the operator has accepted since.
    const isRepeated = this.#parts.replayCheck.dueIndex > 0 || this.#driver.isRestoring;
    if (!isRepeated) this.#uncompared.push(entry);
  }
}
