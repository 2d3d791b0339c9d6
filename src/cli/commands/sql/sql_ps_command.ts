/**
 * An operator's calls to the SQL services: `raft sql ps`, `kill` and `clear-alarm`.
 *
 * @module
 */
import { integer, settings, text } from "../../flags/settings.ts";
import { formatDuration } from "../../../base/text/units.ts";
import { printable, toBytes } from "../../bytes_text.ts";
import { requireMember } from "../../cluster/member_change.ts";
import { callLeader } from "../../cluster/operator_call.ts";
import { declareCommand } from "../../command.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { alignColumns } from "../../format/draw_table.ts";
import { killRequest, listRequests } from "./cluster_requests.ts";

export const sqlPs = declareCommand({
  name: "sql ps",
  summary: "List SQL requests and open transactions",
  description: "Only operators may use it. It includes the reads that followers run. A " +
    "transaction shows its latest statement.",
  examples: { "raft sql ps": "find a blocker" },
  async run(context) {
    const { items, total, notes } = await listRequests(context);
    const columns = ["ID", "CLIENT", "ADDRESS", "STATE", "LOCK", "AGE", "NODE", "STATEMENT"];
    const rows = items.map(({ id, client, address, state, lock, ageMs, node, statement }) =>
      [
        id,
        client,
        address,
        state,
        lock,
        formatDuration(ageMs),
        `${node}`,
        statement.replace(/\s+/g, " "),
      ]
        .map((cell) => printable(toBytes(cell || "-")))
    );
    if (total > rows.length) notes.push(`${total - rows.length} more are not shown`);
    const text = alignColumns([columns, ...rows]);
    return { document: { items, total }, text, table: { columns, rows }, warnings: notes };
  },
});

export const sqlKill = declareCommand({
  name: "sql kill",
  isWrite: true,
  summary: "Stop a SQL request or transaction",
  description: "Only operators may use it. Exit code 7 means that the request may still commit.",
  examples: { "raft sql kill 5f3a9c21": "end a transaction" },
  arguments: settings({ id: text({ placeholder: "ID", summary: "From raft sql ps" }) }),
  async run(context, { arguments: { id } }) {
    const isStopped = await killRequest(context, id);
    if (isStopped) return { document: { id }, text: `killed ${id}` };
    const message = `Request ${id} has not stopped, and may commit: it is queued or replicating`;
    throw new CommandFailure(message, { exit: ExitCode.unknownOutcome, applied: "unknown" });
  },
});

export const sqlClearAlarm = declareCommand({
  name: "sql clear-alarm",
  summary: "Clear the alarm sql_damaged of a node, after you have checked the database",
  description: "The node clears its alarm when it applies this request from the leader's log.",
  examples: { "raft sql clear-alarm 2": "clear the alarm of node 2" },
  arguments: settings({ id: integer({ placeholder: "ID", summary: "The node's id", min: 1 }) }),
  async run(context, { arguments: { id } }) {
    const cluster = await context.cluster();
    requireMember(await cluster.members({ timeoutMs: context.remainingMs() }), id);
    await callLeader(context, { action: "clear_alarm_sql", id });
    return { document: { id }, text: `cleared the alarm of node ${id}` };
  },
});
