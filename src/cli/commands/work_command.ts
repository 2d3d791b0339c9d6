/**
 * The `raft work` commands, for the timers and effects of a typed state machine.
 *
 * @module
 */
import { counted } from "../../base/text/counted.ts";
import { WORK_PAGE_ITEMS_MAX } from "../../base/limits.ts";
import { randomHexId } from "../../base/runtime/runtime.ts";
import { choice, integer, optional, settings, text, toggle } from "../flags/settings.ts";
import { UsageError } from "../../base/usage_error.ts";
import type { EffectPause, SteerResult } from "../../core/state_machine/machine_agenda.ts";
import { LIST_WORK } from "../../wire/messages/operator_call.ts";
import type { PauseReply } from "../../stores/typed/leader/work_control.ts";
import type { WorkPage } from "../../stores/typed/leader/work_list.ts";
import { describePause, NO_PAUSE } from "../../stores/typed/state/effect_pause.ts";
import { printable, toBytes } from "../bytes_text.ts";
import { callLeader } from "../cluster/operator_call.ts";
import { type Command, type CommandContext, declareCommand, type Examples } from "../command.ts";
import { CommandFailure, ExitCode } from "../errors/exit_codes.ts";
import { alignColumns } from "../format/draw_table.ts";

const COLUMNS = ["ID", "KIND", "NAME", "STATE", "ATTEMPTS", "DUE", "INPUT", "ERROR"];
const CELL_LENGTH_MAX = 60;

const idArgument = settings({
  id: optional(text({ placeholder: "ID", summary: "The id of one timer or effect" })),
});

const nameOption = optional(text({
  placeholder: "NAME",
  summary: "Select all timers of this command, or all requests of this effect",
}));

const requestIdOption = optional(text({
  placeholder: "ID",
  summary: "Repeat a request whose outcome is unknown, without applying it twice",
}));

interface CommandHelp {
  readonly summary: string;
  readonly description: string;
  readonly examples: Examples;
}

function pauseFields({ isAll, names }: EffectPause): Record<string, boolean | readonly string[]> {
  return { all: isAll, names: isAll ? [] : names, except: isAll ? names : [] };
}

/** Stored text comes from the application's users, so it must not control the terminal. */
function shown(value: string | number | null, lengthMax = Infinity): string {
  const whole = String(value ?? "-");
  const short = whole.length > lengthMax ? `${whole.slice(0, lengthMax)}…` : whole;
  return printable(toBytes(short.toWellFormed()));
}

function dateText(timeMs: number | null): string | null {
  return timeMs === null ? null : new Date(timeMs).toJSON();
}

function rowOf(item: WorkPage["items"][number]): string[] {
  const { id, kind, name, state, attempts, dueAtMs, input, error } = item;
  return [id, kind, name, state, attempts, dateText(dueAtMs), input, error]
    .map((cell) => shown(cell, CELL_LENGTH_MAX));
}

function detailsOf(item: WorkPage["items"][number]): string[][] {
  const { requestedAtMs, dueAtMs, failedAtMs, isTruncated, input, error, ...fields } = item;
  const [requested, due, failed] = [requestedAtMs, dueAtMs, failedAtMs].map(dateText);
  const rest = { requested, due, failed, error, input: isTruncated ? `${input}…` : input };
  return Object.entries({ ...fields, ...rest }).map((
    [name, value],
  ) => [name, shown(value ?? null)]);
}

export const workLs = declareCommand({
  name: "work ls",
  summary: "List the timers and effects of a typed state machine",
  description: "Lists failed work, then effects, then timers, each with the oldest first. With " +
    "an ID, prints all fields of that item. Only operators may use this command. A new leader " +
    "counts the attempts of a pending effect from 0.\n\n" +
    "In JSON output, input is JSON text. It ends after 1,000 characters, or after 1,000,000 with " +
    "an ID, and isTruncated is then true.",
  examples: {
    "raft work ls --state failed": "list the failed work with its errors",
    "raft work ls --name charge --json": "list the requests of one effect",
  },
  arguments: idArgument,
  options: settings({
    name: nameOption,
    state: optional(choice(["pending", "running", "blocked", "set_aside", "failed"], {
      summary: "List only work in this state",
    })),
    limit: integer({
      placeholder: "N",
      summary: "List at most this many items",
      min: 1,
      max: WORK_PAGE_ITEMS_MAX,
      defaultText: "100",
    }),
    skip: integer({ placeholder: "N", summary: "Skip this many items", defaultText: "0" }),
  }),
  async run(context, { arguments: { id }, options }) {
    const call = { action: LIST_WORK, id, ...options };
    const page = await callLeader<WorkPage>(context, call);
    const { items, total, droppedCount: dropped = null, pause = NO_PAUSE } = page;
    if (id !== undefined && total === 0) {
      throw new CommandFailure(`Cannot find work with the id "${shown(id)}"`, {
        exit: ExitCode.notFound,
        fix: ["list the work that has not finished: raft work ls"],
      });
    }
    const next = options.skip + items.length;
    const rows = items.map(rowOf);
    const lines = id === undefined ? [COLUMNS, ...rows] : items.flatMap(detailsOf);
    const pauseText = describePause(pause);
    const droppedText = `an older release has dropped ${counted(dropped ?? 0, "failed item")}, ` +
      "because its list was full; dropped work cannot be retried";
    return {
      document: {
        items: items.map((item) => ({ ...item })),
        total,
        more: next < total,
        dropped,
        paused: pauseFields(pause),
      },
      text: items.length === 0 ? "" : alignColumns(lines),
      table: { columns: COLUMNS, rows },
      warnings: [
        ...next < total ? [`${total - next} more: continue with --skip ${next}`] : [],
        ...dropped ? [droppedText] : [],
      ],
      notes: [
        ...total === 0 ? ["found no timers or effects"] : [],
        ...pauseText === null ? [] : [`${pauseText} until you run raft work resume`],
      ],
    };
  },
});

async function refuseBulkCancel(context: CommandContext, name: string): Promise<void> {
  const { total } = await callLeader<WorkPage>(context, { action: LIST_WORK, name });
  const exit = total === 0 ? ExitCode.notFound : ExitCode.refused;
  throw new CommandFailure(`Cannot cancel all work with the name "${shown(name)}" without --yes`, {
    exit,
    why: [
      `this would cancel ${counted(total, "item")}, including pending work, and cannot be undone`,
    ],
    fix: ["add --yes, or add --failed to cancel only the failed work"],
  });
}

function steerCommand(action: "retry" | "cancel", help: CommandHelp): Command {
  return declareCommand({
    name: `work ${action}`,
    isWrite: true,
    isConfirmationOnly: true,
    ...help,
    arguments: idArgument,
    options: settings({
      name: nameOption,
      failed: toggle({ summary: "Select only failed work" }),
      requestId: requestIdOption,
    }),
    async run(context, { arguments: { id }, options: { name, failed, requestId } }) {
      if ((id === undefined) === (name === undefined)) {
        throw new UsageError(`raft work ${action} needs either an ID or --name`, {
          fix: ["list the ids and the names: raft work ls"],
        });
      }
      if (action === "cancel" && name !== undefined && !failed && !context.globals.yes) {
        await refuseBulkCancel(context, name);
      }
      requestId ??= randomHexId((await context.runtime()).random);
      const call = { action: `${action}_work`, id, name, isFailedOnly: failed, requestId };
      const { changed, skipped } = await callLeader<SteerResult>(context, call);
      const reason = `${
        counted(skipped, "timer")
      } not retried, because a timer with the same key is pending`;
      if (changed === 0) {
        throw new CommandFailure(reason, {
          exit: ExitCode.condition,
          fix: ["let the pending timer fire, or cancel it first"],
        });
      }
      return {
        document: { changed, skipped },
        text: `${action === "retry" ? "retrying" : "cancelled"} ${counted(changed, "item")}`,
        warnings: skipped === 0 ? [] : [reason],
      };
    },
  });
}

export const workRetry = steerCommand("retry", {
  summary: "Retry failed timers and effects",
  description: "A failed timer becomes due now, unless a timer with the same key is pending. For " +
    "an effect whose outcome handler failed, only that handler runs again. An effect that is set " +
    "aside, or waits for its next attempt, starts now. Each item keeps its id.\n\nThe command " +
    "does not wait for the result, so check it with raft work ls. Only operators may use it, and " +
    "the nodes log it with the event audit.",
  examples: { "raft work retry --name renew": "retry all failed timers of the command renew" },
});

export const workCancel = steerCommand("cancel", {
  summary: "Cancel timers and effects, or discard failed ones",
  description: "Removes the work without calling any handler. A running effect is aborted " +
    "through its signal, but its receiver may already have acted. --name needs --failed or " +
    "--yes.\n\nOnly operators may use this command, and the nodes log it with the event audit.",
  examples: {
    "raft work cancel --name renew --failed": "discard the failed timers of the command renew",
  },
});

const LEADER_PAUSED = "the leader starts no effects until it is restarted without " +
  "--pause-effects and --accept-replay";

function pauseCommand(action: "pause" | "resume", help: CommandHelp): Command {
  return declareCommand({
    name: `work ${action}`,
    isWrite: true,
    isConfirmationOnly: true,
    ...help,
    options: settings({
      name: optional(text({ placeholder: "NAME", summary: "Select only this effect" })),
      requestId: requestIdOption,
    }),
    async run(context, { options: { name, requestId } }) {
      requestId ??= randomHexId((await context.runtime()).random);
      const call = { action: `${action}_work`, name, requestId };
      const { pause, isLeaderPaused } = await callLeader<PauseReply>(context, call);
      return {
        document: { paused: pauseFields(pause), isLeaderPaused },
        text: describePause(pause) ?? "the cluster has no pause",
        notes: isLeaderPaused ? [LEADER_PAUSED] : [],
      };
    },
  });
}

export const workPause = pauseCommand("pause", {
  summary: "Stop starting effects in the whole cluster",
  description: "Running attempts finish, and commands and timers continue. Paused effects stay " +
    "pending and use no attempts. The pause survives failovers and restarts, and raft health " +
    "reports it.\n\nOnly operators may use this command, and the nodes log it with the event audit.",
  examples: {
    "raft work pause": "pause all effects",
    "raft work pause --name charge": "pause one effect",
  },
});

export const workResume = pauseCommand("resume", {
  summary: "Start paused effects again",
  description:
    "Without --name, ends every pause from raft work pause or a restore. With --name, other " +
    "effects stay paused. It never lifts --pause-effects or --accept-replay.\n\nOnly operators " +
    "may use this command, and the nodes log it with the event audit.",
  examples: { "raft work resume": "resume all effects" },
});
