/**
 * Builds one page of the operator's list of timers and effects.
 *
 * @module
 */
import { WORK_PAGE_ITEMS_MAX } from "../../../base/limits.ts";
import { nextTurn } from "../../../base/runtime/next_turn.ts";
import type { LeaderHost } from "../../../core/state_machine/leader_service.ts";
import type { EffectPause, WorkItem } from "../../../core/state_machine/machine_agenda.ts";
import type { OperatorCall } from "../../../wire/messages/operator_call.ts";
import type { WorkControl } from "./work_control.ts";

/** The length of a key or an input in a list. One item that is selected by id may fill the page. */
const TEXT_LENGTH_MAX = 1_000;
const PAGE_LENGTH_MAX = 1_000_000;
/** The number of items that a list examines before it lets the event loop run. */
const SLICE_ITEMS = 2_000;

export interface WorkPage {
  readonly items: readonly (WorkItem & { readonly isTruncated: boolean })[];
  /** The number of items that the filters select. */
  readonly total: number;
  /** False if the data format is too old for failed work, retries and cancellations. */
  readonly isEnabled: boolean;
  /** Absent before format 12. */
  readonly droppedCount?: number | undefined;
  readonly pause?: EffectPause | undefined;
}

export async function listWork(
  leader: LeaderHost,
  control: WorkControl,
  call: OperatorCall,
): Promise<WorkPage> {
  const { id, state } = call;
  // A name of another type equals no item's name.
  const name = call.name as string | undefined;
  const skip = Number(call.skip ?? 0);
  const limit = Math.min(Number(call.limit ?? 0), WORK_PAGE_ITEMS_MAX);
  const lengthMax = id === undefined ? TEXT_LENGTH_MAX : PAGE_LENGTH_MAX;
  await leader.readBarrier();
  const { isEnabled, droppedCount, pause } = control.work;
  const summary = { isEnabled, droppedCount, pause };
  const count = control.work.count(name);
  const items: WorkPage["items"][number][] = [];
  const isFiltered = (id ?? state) !== undefined;
  // Without an id or a state, the items of earlier pages need not be examined.
  const start = !isFiltered && skip > 0 ? Math.min(Math.floor(skip), count) : 0;
  let [examined, total, pageLength] = [start, start, 0];
  for (const item of control.list(name, start)) {
    // The list is live, so a timer that schedules itself again could extend it forever.
    if (++examined > count) break;
    if (examined % SLICE_ITEMS === 0) await nextTurn(leader.clock);
    const isSelected = (id ?? item.id) === item.id && (state ?? item.state) === item.state;
    if (!isSelected || ++total <= skip) continue;
    if (items.length < limit && pageLength < PAGE_LENGTH_MAX) {
      const [key, input] = [
        item.key && item.key.slice(0, lengthMax),
        item.input.slice(0, lengthMax),
      ];
      items.push({ ...item, key, input, isTruncated: key !== item.key || input !== item.input });
      pageLength += JSON.stringify(items.at(-1)).length;
    } else if (!isFiltered) return { items, total: count, ...summary };
  }
  return { items, total, ...summary };
}
