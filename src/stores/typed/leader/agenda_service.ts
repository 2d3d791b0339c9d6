/**
 * The leader's service of a typed state machine, which runs its timers and effects.
 *
 * @module
 */
import type { LeaderHost, LeaderService } from "../../../core/state_machine/leader_service.ts";
import type { MachineAgenda } from "../../../core/state_machine/machine_agenda.ts";
import type { AgendaHost } from "./agenda_host.ts";
import { EffectRunner } from "./effect_runner.ts";
import { type OperatorActions, serveOperatorCall } from "./operator_calls.ts";
import { TimerRunner } from "./timer_runner.ts";

const DATE_CHECK_MS = 1_000;

export function startAgendaService(leader: LeaderHost, agenda: MachineAgenda): LeaderService {
  const host: AgendaHost = {
    ...leader,
    agenda,
    dateCheckMs: DATE_CHECK_MS,
    jitter: () => leader.random.uint32() / 2 ** 32,
    propose: (command) =>
      leader.propose(command).then((result) => {
        const message = agenda.errorInResult(result);
        if (message !== null) leader.warn(message, "handler_failed");
        return true;
      }, () => false),
    effectFailed: (message, reason) => leader.warn(message, "effect_failed", { reason }),
  };
  const [timers, effects] = [new TimerRunner(host), new EffectRunner(host)];
  const actions: OperatorActions = {};
  return {
    get notes() {
      return [...agenda.notes, ...effects.notes];
    },
    call: (request, caller) => serveOperatorCall(actions, request, caller),
    update: () => timers.update(),
    close: async () => {
      timers.close();
      effects.close();
    },
  };
}
