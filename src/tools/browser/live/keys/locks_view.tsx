/**
 * Lists the held locks and the jobs of `raft once`.
 *
 * @module
 */
import type { ComponentChildren, JSX } from "preact";
import type { LiveLock, LiveLocks } from "../../../../wire/pages/live_keys.ts";
import { Notice } from "../../parts/notice.tsx";
import { Panel } from "../../parts/panel.tsx";
import { formatTimeOfDay } from "../panels/event_panels.tsx";
import { formatTimeIn } from "../quantities.ts";
import { linkTo } from "../route.ts";
import { DocumentLoader, type KeysProps } from "./loaded.tsx";
import { Name } from "./navigation.tsx";

export function LocksView(props: KeysProps): JSX.Element {
  const { prefix } = props.route;
  const scope = prefix === "" ? "" : " with this prefix";
  const render = ({ locks, jobs, scannedKeys, isComplete }: LiveLocks) => (
    <>
      {!isComplete && (
        <Notice kind="note">
          These lists are incomplete, because the search stopped after{" "}
          {scannedKeys.toLocaleString("en")} keys. Enter a prefix to search fewer keys.
        </Notice>
      )}
      <div class="halves">
        <Panel title="Locks and elections" class="holders">
          <Table
            columns={["Name", "Holder and waiters", "Waiting"]}
            emptyText={`No lock is held${scope}.`}
          >
            {locks.map((lock) => (
              <tr key={lock.name.id}>
                <th scope="row">
                  <Name
                    text={lock.name.label}
                    href={linkTo({ view: "keys", prefix: lock.name.id })}
                  />
                  {lock.limit > 1 && <small>semaphore, limit {lock.limit}</small>}
                </th>
                <td>
                  <Queue {...lock} />
                </td>
                <td>{lock.waiters}</td>
              </tr>
            ))}
          </Table>
        </Panel>
        <Panel title="Jobs of raft once" class="holders">
          <Table
            columns={["Name", "Last run", "State"]}
            emptyText={`No job has a recorded run${scope}.`}
          >
            {jobs.map(({ name, state, by, startedMs, attempts, failures }) => (
              <tr key={name.id}>
                <th scope="row">
                  <Name text={name.label} href={linkTo({ view: "keys", key: name.id })} />
                </th>
                <td>
                  <Name text={by} />
                  <small>
                    {startedMs !== null && `started ${formatTimeOfDay(startedMs)}, `}
                    attempt {attempts}
                    {failures > 0 && `, ${failures} failed`}
                  </small>
                </td>
                <td class={`job-${state}`}>{state}</td>
              </tr>
            ))}
          </Table>
        </Panel>
      </div>
    </>
  );
  return <DocumentLoader {...props} path="live/locks" fields={{ prefix }} render={render} />;
}

function Queue({ queue, holders, waiters, expiresInMs }: LiveLock): JSX.Element {
  const omitted = holders + waiters - queue.length;
  return (
    <ol class="queue">
      {queue.map(({ name, token, sinceMs, isHolder }, at) => (
        <li key={token}>
          {isHolder ? <b>Held by</b> : "Waiting:"} <Name text={name} />
          <small>
            {sinceMs !== null && `requested ${formatTimeOfDay(sinceMs)}, `}
            token {token}
            {at === 0 && `, lease valid until ${formatTimeIn(expiresInMs)}`}
          </small>
        </li>
      ))}
      {omitted > 0 && <li>and {omitted} more</li>}
    </ol>
  );
}

interface TableProps {
  readonly columns: readonly string[];
  readonly emptyText: string;
  readonly children: readonly ComponentChildren[];
}

export function Table({ columns, emptyText, children }: TableProps): JSX.Element {
  if (children.length === 0) return <p class="none">{emptyText}</p>;
  return (
    <table class="list">
      <thead>
        <tr>{columns.map((column) => <th key={column} scope="col">{column}</th>)}</tr>
      </thead>
      <tbody>{children}</tbody>
    </table>
  );
}
