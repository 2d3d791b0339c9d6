/**
 * The leader's service of a typed state machine, which runs its timers and effects.
 *
 * @module
 */
import { counted } from "../../../base/counted.ts";
import type { LeaderHost, LeaderService } from "../../../core/state_machine/leader_service.ts";
import type { MachineAgenda } from "../../../core/state_machine/machine_agenda.ts";
import type { Note } from "../../../core/wire/messages/note_codes.ts";
import { type OperatorActions, serveOperator } from "../../../core/wire/messages/operator_call.ts";
import type { AgendaHost } from "./agenda_host.ts";
import { EffectRunner } from "./effect_runner.ts";
import { TimerRunner } from "./timer_runner.ts";
import { WorkControl } from "./work_control.ts";
import { listWork } from "./work_list.ts";

const DATE_CHECK_MS = 1_000;
/** How long health reports a failed handler. */
const FAILURE_REPORT_MS = 300_000;

/** The note omits the errors, because they may contain secrets, and health needs no credential. */
function failureNotes({ agenda, logTimeMs }: AgendaHost): Note[] {
  const dateMs = agenda.work?.counts.failed ? agenda.dateAt(logTimeMs())! : null;
  const recent = dateMs ? agenda.work!.failedBetween(dateMs - FAILURE_REPORT_MS, dateMs) : [];
  if (recent.length === 0) return [];
  const names = [...new Set(recent.map(({ name }) => `"${name}"`))].join(", ");
  const message = `${counted(recent.length, "handler")} of timers or outcomes failed in the last ` +
    `5 minutes (${names}). Failed work is not retried automatically`;
  return [{ code: "work_failed", message }];
}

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
  const work = new WorkControl(leader, agenda.work, effects);
  const actions: OperatorActions = {
    "list_work": (call) => listWork(leader, work, call),
    "retry_work": (call) => work.steer("retry", call),
    "cancel_work": (call) => work.steer("cancel", call),
    "reset_date": () => work.resetDate(),
  };
  return {
    get notes() {
      return [...agenda.notes, ...failureNotes(host), ...timers.notes, ...effects.notes];
    },
    call: (request, caller) => serveOperator(actions, request, caller),
    beforeTransfer: () => effects.clearMarks(),
    update: () => timers.update(),
    close: async () => {
      timers.close();
      effects.close();
    },
  };
}
