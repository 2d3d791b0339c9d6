/**
 * Builds two tables of the cluster's web page that only operators see. One lists the running SQL
 * statements. The other lists the _work_ of a typed state machine: its timers, and its _effects_
 * (side effects that the leader runs and retries).
 *
 * @module
 */
import { counted } from "../../../base/text/counted.ts";
import { formatDuration } from "../../../base/text/units.ts";
import type { LeaderHint } from "../../../core/driver/requests/requests.ts";
import type { LiveCell, LiveRows } from "../../../wire/pages/live_data.ts";
import type { LiveView } from "../../../wire/pages/live_view.ts";
import { LIST_WORK, type OperatorCall } from "../../../wire/messages/operator_call.ts";
import type { Listing } from "../../../stores/sql/leader/activity.ts";
import type { WorkPage } from "../../../stores/typed/leader/work_list.ts";
import { describePause } from "../../../stores/typed/state/effect_pause.ts";
import { PAGE_ROWS, textCell } from "./cells.ts";
import { PAGE_ADDRESS } from "./viewer_calls.ts";

/** The page reads its other panels together with this list. It lists such a read only if it is slow. */
const OWN_READ_MS = 1_000;

/** Sends an operator's request to `follower`, or by default to the leader. */
export type Operate = <Reply>(call: OperatorCall, follower?: LeaderHint) => Promise<Reply>;

type RunningStatement = Listing["items"][number] & { readonly node: string };

function withNode({ items }: Listing, node: string): RunningStatement[] {
  return items.map((item) => ({ ...item, node }));
}

function listReads(operate: Operate, { id, address }: LeaderHint): Promise<RunningStatement[]> {
  return operate<Listing>({ action: "list_sql", isLocal: true }, { id, address }).then(
    (listing) => withNode(listing, String(id)),
    // A failure must not hide the statements of the other nodes.
    () => [],
  );
}

/** Returns one page of the table. `skip` is the number of rows on the earlier pages. */
export async function listStatements(
  operate: Operate,
  view: LiveView,
  skip: number,
): Promise<LiveRows> {
  const onLeader = await operate<Listing>({ action: "list_sql" });
  // Followers run reads, which the leader does not list. This skips members without a known status,
  // and those without a database.
  const followers = view.members.filter(({ status }) =>
    status?.runsSql && status.role !== "leader"
  );
  const onFollowers = await Promise.all(followers.map((member) => listReads(operate, member)));
  const all = [...withNode(onLeader, "leader"), ...onFollowers.flat()]
    .filter(({ address, ageMs }) => address !== PAGE_ADDRESS || ageMs >= OWN_READ_MS);
  const holder = onLeader.items.find(({ lock }) => lock === "write");
  return {
    columns: ["Id", "Statement", "State", "Lock", "Age when read", "Client", "Address", "Node"],
    rows: all.slice(skip, skip + PAGE_ROWS).map((item) => {
      const { id, statement, state, lock, ageMs, client, address, node } = item;
      return [id, statement, state, lock, formatDuration(ageMs), client, address, node]
        .map((value) => textCell(value));
    }),
    skip,
    limit: PAGE_ROWS,
    more: all.length > skip + PAGE_ROWS,
    notes: [holder ? `Request ${holder.id} holds the write lock.` : "The write lock is free."],
  };
}

export async function listWorkRows(operate: Operate, skip: number): Promise<LiveRows> {
  const call = { action: LIST_WORK, skip, limit: PAGE_ROWS };
  const page = await operate<WorkPage>(call);
  return {
    columns: ["Name", "Kind", "State", "Error", "Attempts", "Due", "Id", "Key", "Input"],
    rows: page.items.map(workRow),
    skip,
    limit: PAGE_ROWS,
    more: skip + page.items.length < page.total,
    notes: workNotes(page),
  };
}

function workRow(item: WorkPage["items"][number]): LiveCell[] {
  const { name, kind, state, error, attempts, dueAtMs, id, key } = item;
  const due = dueAtMs === null ? null : new Date(dueAtMs).toJSON();
  const input = item.isTruncated ? `${item.input}…` : item.input;
  return [name, kind, state, error, attempts, due, id, key, input].map((value) => textCell(value));
}

function workNotes({ total, pause, droppedCount }: WorkPage): string[] {
  const notes: string[] = [];
  if (total > 0) notes.push(`${counted(total, "item")}, with failed work first.`);
  const pauseText = pause && describePause(pause);
  if (pauseText) notes.push(`In the whole cluster, ${pauseText}.`);
  // The state machine keeps a limited number of failed items, and drops the oldest ones.
  if (droppedCount) {
    notes.push(`Dropped ${counted(droppedCount, "failed item")}, because the list was full.`);
  }
  return notes;
}
