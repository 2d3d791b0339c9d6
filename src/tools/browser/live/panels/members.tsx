/**
 * The table of cluster members on the live page.
 *
 * @module
 */
import type { JSX } from "preact";
import type { LiveMember, LiveView, LiveWitness } from "../../../../wire/pages/live_view.ts";
import { Command } from "../../parts/command.tsx";
import { Panel } from "../../parts/panel.tsx";
import { formatDuration, formatSize } from "../quantities.ts";
import { formatCount } from "../sampler.ts";
import { failureLabel } from "../situation.ts";
import "./members.css";

export function Members(
  { view, command }: { readonly view: LiveView; readonly command: string },
): JSX.Element {
  const { witness } = view;
  // Failed members come first, so that they are visible without scrolling.
  const rows = view.members.map((member) => ({ member, failure: failureLabel(member, view) }))
    .sort((a, b) => Number(a.failure === null) - Number(b.failure === null));
  return (
    <Panel title="Members" actions={<Command text={command} />} class="members">
      <table>
        <thead>
          <tr>
            <th scope="col">Node</th>
            <th scope="col">Role</th>
            <th scope="col">Log</th>
            <th scope="col" class="more">Disk</th>
            <th scope="col" class="more">Uptime</th>
          </tr>
        </thead>
        <tbody>
          {rows.map(({ member, failure }) => (
            <Row
              key={member.id}
              member={member}
              failure={failure}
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
  readonly failure: string | null;
  /** Null unless this member is the witness. */
  readonly witness: LiveWitness | null;
}

function Row({ member, failure, witness }: RowProps): JSX.Element {
  const { id, address, status, isVoter, lag, problem } = member;
  const usage = member.activity?.usage;
  const role = witness !== null ? "witness" : member.isSpare ? "spare" : status?.role;
  const isIdle = witness?.isCalled === false;
  return (
    <tr class={failure === null ? status!.role : "failed"}>
      <th scope="row">
        Node {id}
        <small>{address}</small>
      </th>
      {status === null
        ? (
          <td colSpan={4}>
            <b>{witness === null ? failure : `witness, ${failure}`}</b>
            <small>{problem}</small>
          </td>
        )
        : (
          <>
            <td>
              <b>{failure ?? role}</b>
              <small>term {status.term}{isVoter ? "" : ", no vote"}</small>
            </td>
            <td>
              {isIdle ? "–" : status.lastIndex.toLocaleString("en")}
              <small>{isIdle ? witness.doing : lagText(member, lag)}</small>
            </td>
            <td class="more">
              {typeof usage?.freeBytes === "number" ? `${formatSize(usage.freeBytes)} free` : "–"}
              <small>{usage && `${formatSize(usage.dataBytes)} used`}</small>
            </td>
            <td class="more">
              {formatDuration(status.uptimeMs)}
              <small>{status.version}</small>
            </td>
          </>
        )}
    </tr>
  );
}

function lagText({ status }: LiveMember, lag: number | null): string {
  if (lag === null || status?.role === "leader") return "";
  return lag === 0 ? "up to date" : `${formatCount(lag)} behind`;
}
