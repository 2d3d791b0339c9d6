/**
 * Builds the tables that only operators see: the running SQL, and the timers and effects.
 *
 * @module
 */
import { counted } from "../../../base/counted.ts";
import { formatDuration } from "../../../core/config/units.ts";
import type { LeaderHint } from "../../../core/driver/requests/requests.ts";
import type { LiveRows } from "../../../core/wire/messages/live_data.ts";
import type { LiveView } from "../../../core/wire/messages/live_view.ts";
import { LIST_WORK, type OperatorCall } from "../../../core/wire/messages/operator_call.ts";
import type { Listing } from "../../../stores/sql/leader/activity.ts";
import type { WorkPage } from "../../../stores/typed/leader/work_list.ts";
import { describePause } from "../../../stores/typed/state/effect_pause.ts";
import { PAGE_ROWS, textCell } from "./cells.ts";

/** Without a follower, the call goes to the leader. */
export type Operate = <Reply>(call: OperatorCall, follower?: LeaderHint) => Promise<Reply>;

export async function listStatements(
  operate: Operate,
  view: LiveView,
  skip: number,
): Promise<LiveRows> {
  const led = await operate<Listing>({ action: "list_sql" });
  const followers = view.members.filter(({ status }) =>
    status?.runsSql && status.role !== "leader"
  );
  const reads = await Promise.all(followers.map(({ id, address }) =>
    // A node of an older release rejects the call, and runs no reads.
    operate<Listing>({ action: "list_sql", isLocal: true }, { id, address })
      .then(({ items }) => items.map((item) => ({ ...item, node: String(id) })), () => [])
  ));
  const all = [...led.items.map((item) => ({ ...item, node: "leader" })), ...reads.flat()];
  const holder = led.items.find(({ lock }) => lock === "write");
  return {
    columns: ["Id", "Statement", "State", "Lock", "Age", "Client", "Address", "Node"],
    rows: all.slice(skip, skip + PAGE_ROWS).map((item) => {
      const { id, statement, state, lock, ageMs, client, address, node } = item;
      return [id, statement, state, lock, formatDuration(ageMs), client, address, node]
        .map((value) => textCell(value));
    }),
    more: all.length > skip + PAGE_ROWS,
    notes: [holder ? `Request ${holder.id} holds the write lock.` : "The write lock is free."],
  };
}

export async function listWorkRows(operate: Operate, skip: number): Promise<LiveRows> {
  const call = { action: LIST_WORK, skip, limit: PAGE_ROWS };
  const { items, total, pause, droppedCount } = await operate<WorkPage>(call);
  const pauseText = pause && describePause(pause);
  return {
    columns: ["Name", "Kind", "State", "Error", "Attempts", "Due", "Id", "Key", "Input"],
    rows: items.map(
      ({ name, kind, state, error, input, attempts, dueAtMs, key, id, isTruncated }) => {
        const due = dueAtMs === null ? null : new Date(dueAtMs).toJSON();
        return [name, kind, state, error, attempts, due, id, key, isTruncated ? `${input}…` : input]
          .map((value) => textCell(value));
      },
    ),
    more: skip + items.length < total,
    notes: [
      ...total > 0 ? [`${counted(total, "item")}, with failed work first.`] : [],
      ...pauseText ? [`In the whole cluster, ${pauseText}.`] : [],
      ...droppedCount ? [`The full list has dropped ${counted(droppedCount, "failed item")}.`] : [],
    ],
  };
}
