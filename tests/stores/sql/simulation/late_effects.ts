/** Faults that report a proposal or a call as lost, although it takes effect later. */
import { LeadershipLostError, UnknownOutcomeError } from "../../../../src/base/errors.ts";
import { sleep } from "../../../../src/base/runtime/next_turn.ts";
import type { LeaderHost } from "../../../../src/core/state_machine/leader_service.ts";
import type { SqlService } from "../../../../src/stores/sql/leader/sql_service.ts";
import { decodePartHeader } from "../../../../src/stores/sql/pages/page_change.ts";
import { mayCommit } from "../../../../src/stores/sql/protocol/pipeline.ts";
import { CLEAR_ALARM } from "../../../../src/stores/sql/protocol/sql_limits.ts";
import { NO_EPOCH, readStamp } from "../../../../src/stores/sql/protocol/stamp.ts";

/** One instance serves one start of a node. */
export class LateEffects {
  readonly strikes: (oneIn: number) => boolean;
  #lateProposals: Promise<unknown> = Promise.resolve();

  constructor(strikes: (oneIn: number) => boolean) {
    this.strikes = strikes;
  }

  /**
   * A real log keeps the order of proposals. Only the void change of a question relies on that, so
   * all other changes may overtake a delayed one.
   */
  delayProposals(host: LeaderHost): LeaderHost["propose"] {
    return (command) => {
      const isVoid = decodePartHeader(command)!.version > CLEAR_ALARM.version;
      if (isVoid) return this.#lateProposals.then(() => host.propose(command));
      if (!this.strikes(60)) return host.propose(command);
      const late = sleep(host.clock, host.random.uint32() % 1_800)
        .then(() => host.propose(command));
      this.#lateProposals = Promise.allSettled([this.#lateProposals, late]);
      return Promise.reject(new LeadershipLostError("The proposal is delayed"));
    };
  }

  /** The leader stays the same. The call reaches it before or after the sender's question. */
  delayCalls(host: LeaderHost, call: SqlService["call"]): SqlService["call"] {
    return (body, caller) => {
      const hasTicket = (readStamp(body)?.epoch ?? NO_EPOCH) !== NO_EPOCH;
      if (!hasTicket || !mayCommit(body) || !this.strikes(12)) return call(body, caller);
      const delayMs = [0, 0, 10, 200][host.random.uint32() % 4]!;
      sleep(host.clock, delayMs).then(() => call(body, caller)).catch(host.stopIfAssertion);
      return Promise.reject(new UnknownOutcomeError("The call is delayed"));
    };
  }
}
