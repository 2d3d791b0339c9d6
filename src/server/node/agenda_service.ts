/**
 * Runs the timers and effects of a typed state machine while this node is the leader.
 *
 * @module
 */
import { isDrillId } from "../../base/drill_id.ts";
import type { Term } from "../../base/types.ts";
import type { ProposalSink } from "../../core/driver/requests/requests.ts";
import type { AgendaHost } from "../../stores/typed/leader/agenda_host.ts";
import { EffectRunner } from "../../stores/typed/leader/effect_runner.ts";
import { TimerRunner } from "../../stores/typed/leader/timer_runner.ts";
import { RequestIds } from "../../core/state_machine/exactly_once/command_id.ts";
import type { MachineAgenda } from "../../core/state_machine/machine_agenda.ts";
import type { Note } from "../../core/wire/messages/note_codes.ts";
import type { Dependencies } from "./dependencies.ts";
import type { DriverLoop } from "../../core/driver/driver_loop.ts";

const DATE_CHECK_MS = 1_000;

interface AgendaRunners {
  readonly term: Term;
  readonly timers: TimerRunner;
  readonly effects: EffectRunner;
}

type Deps = Dependencies<"runtime" | "clock" | "logger" | "directory" | "driver">;

export class AgendaService {
  readonly #deps: Deps;
  readonly #agenda: MachineAgenda;
  readonly #requestIds: RequestIds;
  #runners: AgendaRunners | null = null;
  readonly #detachedCallbacks: (() => void)[] = [];
  #wake: () => void = () => {};
  #isClosed = false;

  constructor(deps: Deps, agenda: MachineAgenda) {
    this.#deps = deps;
    this.#agenda = agenda;
    this.#requestIds = new RequestIds(deps.runtime.random);
    void this.#runDetached();
  }

  get notes(): Note[] {
    return this.#runners === null ? [] : [...this.#agenda.notes, ...this.#runners.effects.notes];
  }

  /** Call this after entries were applied, and after the role or an alarm has changed. */
  update(): void {
    const term = this.#readyLeaderTerm;
    if (this.#runners?.term !== term) {
      this.#runners?.timers.close();
      this.#runners?.effects.close();
      this.#runners = null;
      if (term === null) return;
      const host = this.#createAgendaHost(this.#deps.driver()!);
      this.#runners = { term, timers: new TimerRunner(host), effects: new EffectRunner(host) };
    }
    this.#runners.timers.update();
  }

  close(): void {
    this.#isClosed = true;
    this.update();
  }

  /**
   * A leader that is still replaying its log would repeat finished effects. A stuck or diverged
   * leader may have a wrong agenda.
   */
  get #readyLeaderTerm(): Term | null {
    const driver = this.#deps.driver();
    if (this.#isClosed || !driver?.isLeader || driver.reads.refusalError !== null) return null;
    return driver.appliedTerm === driver.term ? driver.term : null;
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

  #createAgendaHost(driver: DriverLoop): AgendaHost {
    const { clock, directory: { identity }, logger, runtime } = this.#deps;
    return {
      agenda: this.#agenda,
      clock,
      isDrill: isDrillId(identity.clusterId),
      dateCheckMs: DATE_CHECK_MS,
      deferDetached: (callback) =>
        clock.defer(() => {
          this.#detachedCallbacks.push(callback);
          this.#wake();
        }),
      logTimeMs: () => driver.logTimeMs,
      version: () => driver.gate.activeVersion.version,
      jitter: () => runtime.random.uint32() / 2 ** 32,
      propose: (command) => this.#propose(driver, command),
      effectFailed: (message, reason) => logger.warn(message, { event: "effect_failed", reason }),
    };
  }

  #propose(driver: DriverLoop, command: Uint8Array): Promise<boolean> {
    return new Promise((resolve) => {
      const sink: ProposalSink = {
        client: this,
        isInternal: true,
        proposalApplied: (_, { result }) => {
          const message = this.#agenda.errorInResult(result);
          if (message !== null) this.#deps.logger.warn(message, { event: "handler_failed" });
          resolve(true);
        },
        proposalFailed: () => resolve(false),
      };
      driver.propose({
        commandId: this.#requestIds.next(driver.logTimeMs),
        command,
        sink,
        correlationId: 0,
      });
    });
  }
}
