/**
 * The table of cluster members on the live page.
 *
 * @module
 */
import type { JSX } from "preact";
import type { LiveMember, LiveView, LiveWitness } from "../../../core/wire/messages/live_view.ts";
import { Panel } from "../parts/panel.tsx";
import { countOf } from "./sampler.ts";
import "./members.css";

export function Members(
  { view: { members, witness }, command }: { readonly view: LiveView; readonly command: string },
): JSX.Element {
  return (
    <Panel title="Members" command={command} class="members">
      <table>
        <thead>
          <tr>
            <th scope="col">Node</th>
            <th scope="col">Role</th>
            <th scope="col">Log</th>
            <th scope="col" class="more">Uptime</th>
          </tr>
        </thead>
        <tbody>
          {members.map((member) => (
            <Row
              key={member.id}
              member={member}
              witness={member.id === witness?.id ? witness : null}
            />
          ))}
        </tbody>
      </table>
    </Panel>
  );
}

interface RowProps {
  readonly member: LiveMember;
  /** Null unless this member is the witness. */
  readonly witness: LiveWitness | null;
}

function Row({ member, witness }: RowProps): JSX.Element {
  const { id, address, status, isVoter, lag, problem } = member;
  const isIdle = witness?.isCalled === false;
  return (
    <tr class={status?.role ?? "silent"}>
      <th scope="row">
        Node {id}
        <small>{address}</small>
      </th>
      {status === null
        ? (
          <td colSpan={3}>
            <b>{witness === null ? "unreachable" : "witness, unreachable"}</b>
            <small>{problem}</small>
          </td>
        )
        : (
          <>
            <td>
              <b>{witness !== null ? "witness" : member.isSpare ? "spare" : status.role}</b>
              <small>term {status.term}{isVoter ? "" : ", no vote"}</small>
            </td>
            <td>
              {isIdle ? "–" : status.lastIndex.toLocaleString("en")}
              <small>{isIdle ? witness.doing : lagText(member, lag)}</small>
            </td>
            <td class="more">
              {durationOf(status.uptimeMs)}
              <small>{status.version}</small>
            </td>
          </>
        )}
    </tr>
  );
}

function lagText({ status }: LiveMember, lag: number | null): string {
  if (lag === null || status?.role === "leader") return "";
  return lag === 0 ? "up to date" : `${countOf(lag)} behind`;
}

/** Formats a duration in a single unit, such as "5 min" or "3 days". */
function durationOf(durationMs: number): string {
  const units = [[86_400_000, "days"], [3_600_000, "h"], [60_000, "min"], [1_000, "s"]] as const;
  const [unitMs, name] = units.find(([unitMs]) => durationMs >= 2 * unitMs) ?? units[3];
  return `${Math.floor(durationMs / unitMs)} ${name}`;
}
