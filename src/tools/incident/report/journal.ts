/**
 * Adds the records that need no further analysis to the incident timeline: membership changes, log
 * truncations, rejected requests, alarms and the other events in a node's journal.
 *
 * @module
 */
import type { BoxEvent, StateRecord } from "../../../server/black_box/box_record.ts";
import { counted } from "../../../base/text/counted.ts";
import { TIMELINE_EVENTS_MAX } from "../../../base/limits.ts";
import type { Index, Member, NodeId } from "../../../base/types.ts";
import type { IncidentRecord } from "../incident_file.ts";
import type { AnalysisContext, Analyzer, NodeView } from "./context.ts";
import { type Members, type MomentKind, WEIGHTS } from "./report.ts";
import { nodesText } from "./wording.ts";

const { detail, notable, trouble, fault } = WEIGHTS;

/** The severity of an event, and the text that follows "Node N" in the timeline. */
type TimelineNotice = readonly [weight: number, text: string];

const EVENTS: ReadonlyMap<string, TimelineNotice> = new Map([
  ["directory_gone", [fault, "reported that its data directory is missing"]],
  ["directory_back", [notable, "reported that its data directory is available again"]],
  ["snapshot_failed", [trouble, "could not take a snapshot"]],
  ["quota", [trouble, "warned that the store is near its quota or has reached it"]],
  ["limit", [notable, "reached a resource limit"]],
  ["other_code", [trouble, "found that the nodes run different state machines"]],
  ["witness_called", [notable, "activated the witness in place of a server"]],
  ["witness_at_rest", [detail, "made the witness idle again"]],
  ["witness_filling", [trouble, "warned that the witness is running out of space"]],
  ["witness_full", [fault, "ran out of witness storage for new entries"]],
  ["one_copy", [trouble, "warned that only one server has the latest data"]],
  ["voter_replaced", [notable, "began to replace an unreachable voter"]],
  ["spare_promoted", [notable, "began to promote a spare (a standby node) to voter"]],
  ["backup_failed", [trouble, "could not write a backup"]],
  ["backup_conflict", [trouble, "warned that the backups of two clusters conflict"]],
  ["backup_late", [trouble, "warned that a backup is late"]],
]);

const OUTCOMES: ReadonlyMap<string, TimelineNotice> = new Map([
  ["proposal no_room", [trouble, "rejected writes because too few nodes had free space"]],
  ["proposal overloaded", [trouble, "rejected writes because too many were waiting to commit"]],
  ["transfer timed_out", [trouble, "aborted a leadership transfer that timed out"]],
  ["transfer target_down", [notable, "rejected a leadership transfer to an unreachable node"]],
]);

/** Nodes that join this soon after the bootstrap count as part of the initial setup. */
const FORMING_MS = 60_000;

export class Journal implements Analyzer {
  readonly #context: AnalysisContext;
  #configurationIndex: Index = -1;
  /** The last configuration that was not joint. */
  #lastStableMembers: Members | null = null;

  constructor(context: AnalysisContext) {
    this.#context = context;
  }

  visit(record: IncidentRecord, node: NodeView): void {
    switch (record.type) {
      case "members":
        return this.#onMembersRecord(record);
      case "truncated": {
        const entries = counted(Math.max(1, node.lastIndex - record.lastIndexKept), "entry");
        const text = `replaced ${entries} after index ${record.lastIndexKept} with the ` +
          "leader's entries. The replaced entries were never committed";
        return this.#reportNotice("replaced", node, [notable, text]);
      }
      case "installed": {
        const text = `replaced its log with a snapshot up to index ${record.index}`;
        const isUsual = node.lastIndex <= 1 || this.#context.members.at(-1)?.witness === node.id;
        return this.#reportNotice("snapshot", node, [isUsual ? detail : notable, text]);
      }
      case "broke":
        return this.#reportNotice("broke", node, [
          fault,
          "violated an invariant, which is a bug in raft",
        ]);
      case "outcome": {
        const key = `${record.of === "transfer" ? "transfer" : "proposal"} ${record.result}`;
        const notice = OUTCOMES.get(key);
        if (notice !== undefined) this.#reportNotice("refused", node, notice, key);
        return;
      }
      case "event":
        return this.#onNodeEvent(node, record);
    }
  }

  #reportNotice(
    kind: MomentKind,
    { id }: NodeView,
    [weight, what]: TimelineNotice,
    key: string = kind,
  ): void {
    const rejectsWrites = key === "proposal no_room" || key === "proposal overloaded";
    const moment = { kind, atMs: this.#context.nowMs, nodes: [id], weight, rejectsWrites };
    this.#context.addOrMergeEvent(`${key} ${id}`, { ...moment, text: `Node ${id} ${what}.` });
  }

  #onNodeEvent(node: NodeView, { event, peer, node: about = node.id, index }: BoxEvent): void {
    const notice = EVENTS.get(event);
    if (notice !== undefined) this.#reportNotice("event", node, notice, event);
    else if (event === "alarm") {
      const text = `raised an alarm${index === undefined ? "" : ` at entry ${index}`}: its state ` +
        "differs from that of the others, or it cannot apply the entry. See the node's log for " +
        "details";
      this.#reportNotice("alarm", this.#context.node(about), [fault, text]);
    } else if (event === "disk_full" && this.#context.members.at(-1)?.witness === node.id) {
      this.#reportNotice("disk_full", node, [
        fault,
        "had a full disk and could not act as the witness",
      ]);
    } else if (event === "disconnected" && peer !== undefined) {
      this.#reportNotice(
        "event",
        node,
        [detail, `lost its connection to node ${peer}`],
        `cut ${peer}`,
      );
    }
  }

  #onMembersRecord({ index, configuration }: StateRecord & { readonly type: "members" }): void {
    const context = this.#context;
    const idsOf = (
      members: readonly Member[],
    ): NodeId[] => [...new Set(members.map(({ id }) => context.node(id).id))];
    const voters = idsOf([...configuration.voters, ...configuration.votersOld]);
    if (index <= this.#configurationIndex || voters.length === 0) return;
    this.#configurationIndex = index;
    const { nowMs: atMs, bootstrapMs } = context;
    const { learners, witness = 0, votersOld } = configuration;
    const voterSets = [configuration.voters, votersOld].map(idsOf).filter((ids) => ids.length > 0);
    const now = { atMs, voters, voterSets, learners: idsOf(learners), witness };
    if (context.members.length === TIMELINE_EVENTS_MAX) context.members.shift();
    context.members.push(now);
    if (votersOld.length > 0) return;
    const before = this.#lastStableMembers ?? now;
    this.#lastStableMembers = now;
    const [all, allBefore] = [now, before].map((one) => [...one.voters, ...one.learners]);
    const removed = allBefore!.filter((id) => !all!.includes(id));
    const changes = ([
      [removed, "left"],
      [now.learners.filter((id) => !allBefore!.includes(id)), "joined as a non-voter"],
      [voters.filter((id) => !before.voters.includes(id)), "gained a vote"],
      [now.learners.filter((id) => before.voters.includes(id)), "stopped voting"],
    ] as const).filter(([ids]) => ids.length > 0);
    if (changes.length === 0) return;
    const isForming = bootstrapMs !== null && atMs - bootstrapMs < FORMING_MS &&
      before.voters.every((id) => voters.includes(id)) && removed.length === 0;
    const what = changes.map(([ids, did]) => `${nodesText(ids)} ${did}`).join(", ");
    context.addEvent({
      kind: "members",
      atMs,
      nodes: changes.flatMap(([ids]) => ids),
      weight: isForming ? detail : notable,
      text: `The members changed: ${what}. The voters were then ${nodesText(voters)}.`,
    });
  }
}
