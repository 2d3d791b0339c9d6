/**
 * Mutations of the ids of timers and effects, and of an operator's requests for them.
 *
 * @module
 */
import type { Mutation } from "./mutation.ts";

export const agendaMutations: readonly Mutation[] = [
  {
    name: "effect_id_random",
    fault: "An effect takes its id from the seed of the entry.",
    file: "src/stores/typed/agenda_requests.ts",
    find: "const isRandom = this.runningHandler!.origin === null;",
    replace: "const isRandom = true;",
    simulator: "billing",
  },
  {
    name: "timer_id_from_date",
    fault: "The id of a timer with a delay depends on the date at which its predecessor fired.",
    file: "src/stores/typed/agenda_requests.ts",
    find: "`+${deadlineMs - timeMs}`",
    replace: "`+${deadlineMs}`",
    simulator: "billing",
  },
  {
    name: "steer_request_repeated",
    fault: "A request to retry work is applied again if the operator repeats it.",
    file: "src/stores/typed/agenda_work.ts",
    find: "    if (earlier !== undefined) return earlier;\n",
    replace: "",
    simulator: "billing",
  },
  {
    name: "retried_work_stays_failed",
    fault: "A retried timer stays in the list of failed work, so the next retry fires it again.",
    file: "src/stores/typed/agenda_work.ts",
    find: "      if (this.#agenda.failed.has(idOf(item))) failed.set(idOf(item), null);\n",
    replace: "",
    simulator: "billing",
  },
  {
    name: "pause_lost_in_snapshot",
    fault: "A snapshot omits the pause of effects.",
    file: "src/stores/typed/state/agenda.ts",
    find: "const { isAll, names } = this.#pause;",
    replace: "const { isAll, names } = NO_PAUSE;",
    simulator: "billing",
  },
  {
    name: "pause_ignored_after_mark",
    fault: "An effect starts although it was paused while its mark was in flight.",
    file: "src/stores/typed/leader/effect_runner.ts",
    find: "if (this.#isPaused(job.queue.name)) {",
    replace: "if (false) {",
    simulator: "billing",
  },
];
