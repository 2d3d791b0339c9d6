/** `raft date reset`, which corrects the date of a typed state machine. */
import { counted } from "../../base/text/counted.ts";
import type { DateReset } from "../../core/state_machine/machine_agenda.ts";
import { callLeader } from "../cluster/operator_call.ts";
import { declareCommand } from "../command.ts";

export const dateReset = declareCommand({
  name: "date reset",
  summary: "Set the date of a typed state machine to the voters' clocks",
  description: "If the voters' clocks were ahead, correct them, and then run this command. " +
    "Timers that were scheduled with afterMs under the wrong date move with it. Other timers, " +
    "and dates that handlers have stored, do not change. The command is safe to repeat.",
  examples: { "raft date reset": "after health has reported date_ahead" },
  async run(context) {
    const reset = await callLeader<DateReset>(context, { action: "reset_date" });
    const { movedTimers, keptTimers } = reset;
    const [from, to] = [reset.fromMs, reset.toMs].map((ms) => new Date(ms).toISOString());
    const kept = `\n${counted(keptTimers, "timer")} from the time of the wrong date did not ` +
      "move: check the due dates with raft work ls";
    return {
      document: { from, to, movedTimers, keptTimers },
      text: `set the date from ${from} to ${to}, and moved ${counted(movedTimers, "timer")}` +
        (keptTimers > 0 ? kept : ""),
    };
  },
});
