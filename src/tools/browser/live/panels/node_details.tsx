/**
 * Shows the details of the selected node, and the CLI commands that an operator can run on it.
 *
 * @module
 */
import type { JSX } from "preact";
import type { LiveMember, LiveView } from "../../../../wire/pages/live_view.ts";
import { Command } from "../../parts/command.tsx";
import { joinWithAnd } from "../../../incident/report/wording.ts";
import { withEndpoints } from "../situation.ts";
import "./node_details.css";

export function NodeDetails(
  { view, id }: { readonly view: LiveView; readonly id: number },
): JSX.Element | null {
  const member = view.members.find((member) => member.id === id);
  if (member === undefined) return null;
  const { address, status, activity } = member;
  const facts: [string, string][] = status === null ? [] : [
    ["Voted for", activity?.votedFor ? `node ${activity.votedFor}` : "none"],
    ["Connected to", status.reaches.length === 0 ? "none" : joinWithAnd(status.reaches)],
    id === view.witness?.id ? ["Witness state", view.witness.doing] : [
      "Snapshot index",
      status.snapshotIndex === 0 ? "none" : status.snapshotIndex.toLocaleString("en"),
    ],
  ];
  return (
    <section class="details" aria-label={`Node ${id}`}>
      <h3>
        Node {id} <small>{address}</small>
      </h3>
      <dl>
        {facts.map(([name, value]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ))}
      </dl>
      {commandsFor(member, view).map(([text, command]) => (
        <div key={command}>
          <p>{text}</p>
          <Command text={withEndpoints(command, view)} />
        </div>
      ))}
    </section>
  );
}

/** Returns pairs of a description and a command line. */
function commandsFor(
  { id, isVoter, status }: LiveMember,
  { members, witness }: LiveView,
): [string, string][] {
  // A witness cannot be made leader, promoted or drained.
  if (status === null || id === witness?.id) return [];
  if (!isVoter) return [["Promote this node to a voter", `raft member promote ${id}`]];
  if (members.filter((member) => member.isVoter).length === 1) return [];
  const drain: [string, string] = ["Drain this node before you stop it", `raft drain ${id}`];
  return status.role === "leader"
    ? [drain]
    : [["Transfer leadership to this node", `raft transfer ${id}`], drain];
}
