/**
 * `raft top`: shows the live throughput, lag and latency of each member.
 *
 * @module
 */
import type { MemberStatus } from "../../client/administration/probe_members.ts";
import { witnessFields } from "../../client/administration/witness_view.ts";
import { settings } from "../flags/settings.ts";
import { formatDuration } from "../../base/text/units.ts";
import type { NodeId } from "../../base/types.ts";
import {
  buildClusterView,
  type ClusterView,
  type MemberView,
  roleLabel,
} from "../cluster/cluster_view.ts";
import { repeatTimeouts } from "../cluster/probe_timeouts.ts";
import { type CommandResult, declareCommand } from "../command.ts";
import { repeatSettings, showRepeatedly } from "../output/repeated_view.ts";
import { alignColumns } from "../format/draw_table.ts";
import type { Style } from "../format/style.ts";

const COLUMNS = ["id", "address", "role", "applied/s", "lag", "round trip", "leader contact", "up"];

interface Sample {
  readonly atMs: number;
  readonly appliedIndex: number;
}

interface MemberLoad extends Pick<MemberView, "id" | "address" | "role" | "reachable" | "lag"> {
  readonly spare?: true;
  /** Null on the first sample, if the member did not respond, and for a witness. */
  readonly appliedPerSecond: number | null;
  readonly roundTripMs: number | null;
  readonly leaderContactAgeMs: number | null;
  readonly uptimeMs: number | null;
}

function toTenths(number: number | null): number | null {
  return number === null ? null : Math.round(number * 10) / 10;
}

function duration(durationMs: number | null): string {
  return durationMs === null ? "-" : formatDuration(Math.round(durationMs));
}

function memberLoadRow(member: MemberLoad, view: ClusterView): string[] {
  const { id, address, reachable, lag, ...load } = member;
  const role = roleLabel(view, { ...member, isSpare: member.spare === true });
  return [
    String(id),
    address,
    reachable ? role : `${role} (UNREACHABLE)`,
    String(load.appliedPerSecond ?? "-"),
    String(lag ?? "-"),
    duration(load.roundTripMs),
    duration(load.leaderContactAgeMs),
    duration(load.uptimeMs),
  ];
}

/** Keeps the previous sample of each member to compute rates. */
class Sampler {
  #samples = new Map<NodeId, Sample>();

  sample(statuses: readonly MemberStatus[], atMs: number, style: Style): CommandResult {
    const view = buildClusterView(statuses);
    const samples = new Map<NodeId, Sample>();
    const members = view.members.map((member): MemberLoad => {
      const { id, address, role, reachable, lag, isSpare } = member;
      const probe = statuses.find(({ status }) => status?.nodeId === id);
      const status = probe?.status ?? null;
      if (status !== null && id !== view.witness?.id) {
        samples.set(id, { atMs, appliedIndex: status.appliedIndex });
      }
      return {
        id,
        address,
        role,
        reachable,
        lag,
        appliedPerSecond: applyRate(this.#samples.get(id), samples.get(id)),
        roundTripMs: toTenths(probe?.roundTripMs ?? null),
        leaderContactAgeMs: status?.leaderContactAgeMs ?? null,
        uptimeMs: status?.uptimeMs ?? null,
        ...(isSpare && { spare: true }),
      };
    });
    this.#samples = samples;
    const { leader, term, commitIndex } = view;
    const time = new Date().toISOString();
    const leads = leader === null ? style.red("no leader") : `leader ${leader.id}, term ${term}`;
    const rows = members.map((member) => memberLoadRow(member, view));
    const table = alignColumns([COLUMNS.map((name) => name.toUpperCase()), ...rows]);
    const alarms = view.alarmMessages.map((message) => style.red(`ALARM: ${message}`));
    const risks = view.witness?.risks.map((risk) => style.yellow(`note: ${risk}`)) ?? [];
    return {
      document: {
        time,
        leader,
        term,
        commitIndex,
        members: members.map((member) => ({ ...member })),
        ...(view.witness && { witness: witnessFields(view.witness) }),
      },
      text: [`${time}  ${leads}, commit index ${commitIndex}`, "", table, ...alarms, ...risks],
      table: { columns: COLUMNS, rows },
    };
  }
}

function applyRate(before: Sample | undefined, now: Sample | undefined): number | null {
  if (before === undefined || now === undefined || now.atMs <= before.atMs) return null;
  // The applied index can decrease, because a restarted node replays its log.
  const entries = Math.max(0, now.appliedIndex - before.appliedIndex);
  return Math.round(entries * 1000 / (now.atMs - before.atMs));
}

export const top = declareCommand({
  name: "top",
  summary: "Show live throughput, lag and latency of each member",
  description: "Shows one line per member, refreshed every second. APPLIED/S counts log entries " +
    "per second, both client commands and internal entries. A member that applies fewer entries " +
    "than the others is falling behind. ROUND TRIP is measured from this machine. LEADER " +
    "CONTACT is the time since the member's last contact with the leader.",
  examples: {
    "raft top": "until Ctrl-C",
    "raft top --interval 5s -o json >> load.jsonl":
      "append one JSON object to a file every five seconds",
    "raft top --count 2 -o json | tail -1": "measure the load for one second",
  },
  options: settings(repeatSettings),
  async run(context, { options: { intervalMs, count } }) {
    const cluster = await context.cluster();
    const { clock } = await context.runtime();
    const sampler = new Sampler();
    return showRepeatedly(context, {
      intervalMs,
      count,
      poll: async () => {
        const statuses = await cluster.statusOfAll(repeatTimeouts(context));
        return sampler.sample(statuses, clock.nowMs(), context.style);
      },
    });
  },
});
