/**
 * What an operator can do on the leader: list, retry and cancel work, and reset the date.
 *
 * @module
 */
import { InvalidRequestError, NotFoundError, RefusedError } from "../../../base/errors.ts";
import { AGENDA_FORMAT } from "../../../base/types.ts";
import type { LeaderHost } from "../../../core/state_machine/leader_service.ts";
import type {
  AgendaWork,
  DateReset,
  SteerRequest,
  SteerResult,
  WorkItem,
} from "../../../core/state_machine/machine_agenda.ts";
import type { OperatorCall } from "../../../core/wire/messages/operator_call.ts";
import { decodeResponse } from "../messages.ts";
import { SeededRandom } from "../seeded_random.ts";
import type { EffectRunner } from "./effect_runner.ts";

const REQUEST_ID_LENGTH_MAX = 128;

export class WorkControl {
  readonly #leader: LeaderHost;
  readonly #optionalWork: AgendaWork | undefined;
  readonly #effects: EffectRunner;

  constructor(leader: LeaderHost, work: AgendaWork | undefined, effects: EffectRunner) {
    this.#leader = leader;
    this.#optionalWork = work;
    this.#effects = effects;
  }

  /** Works in every format. The list is live, so it can change during an `await`. */
  *list(): Generator<WorkItem, void> {
    for (const item of this.work.list()) yield this.#effects.withProgress(item);
  }

  /** `call` has the other fields of a `SteerRequest`. */
  async steer(action: SteerRequest["action"], call: OperatorCall): Promise<SteerResult> {
    const { requestId, id, name } = call;
    const hasOneTarget = (id === undefined) !== (name === undefined);
    const hasRequestId = typeof requestId === "string" && requestId.length <= REQUEST_ID_LENGTH_MAX;
    if (!hasOneTarget || typeof (id ?? name) !== "string" || !hasRequestId) {
      throw new InvalidRequestError(
        `Cannot ${action} work: expected a request id, and either an id or a name`,
      );
    }
    // A request id that is reused for other work must not get the earlier result.
    const key = JSON.stringify([requestId, action, id, name, call.isFailedOnly]);
    const command = this.work.steerCommand(
      { ...call, action, requestId: new SeededRandom(key).uuid() } as SteerRequest,
    );
    const result = await this.#propose(command) as SteerResult;
    if (result.changed + result.skipped > 0) return result;
    const target = `${id === undefined ? "name" : "id"} ${JSON.stringify(id ?? name)}`;
    throw new NotFoundError(`Cannot find work to ${action} with the ${target}`, {
      fix: ["check the id or the name; the work may have finished"],
    });
  }

  async resetDate(): Promise<DateReset> {
    return await this.#propose(this.work.resetDateCommand) as DateReset;
  }

  get work(): AgendaWork {
    if (this.#optionalWork !== undefined) return this.#optionalWork;
    throw new RefusedError("The state machine was built with release 0.4.0 of the library", [], {
      fix: ["build the state machine with the same release as the node"],
    });
  }

  async #propose(command: Uint8Array): Promise<unknown> {
    if (this.work.isEnabled) return decodeResponse(await this.#leader.propose(command));
    throw new RefusedError(`This request needs data format ${AGENDA_FORMAT}`, [], {
      fix: ["upgrade every node, and let no node hold the format"],
    });
  }
}
