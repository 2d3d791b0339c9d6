/**
 * A panel of the cluster's web page that fetches rows and shows them as a table, with buttons for
 * the previous and the next rows.
 *
 * @module
 */
import type { ComponentChildren, JSX } from "preact";
import { useEffect, useMemo } from "preact/hooks";
import type { LiveCell, LiveRows } from "../../../../wire/pages/live_data.ts";
import { Panel } from "../../parts/panel.tsx";
import { Failure, type KeysProps, LoadStatus, useDocument } from "../keys/loaded.tsx";
import { Name } from "../keys/navigation.tsx";
import { formatSize } from "../quantities.ts";
import { useRemembered } from "../remembered.ts";
import { linkTo, type Route } from "../route.ts";
import "./data.css";

export interface DataProps extends KeysProps {
  /** Adds the cluster's address to a command line. */
  readonly toCommand: (command: string) => string;
}

interface RowsPanelProps {
  readonly title: string;
  readonly token: string;
  /** The HTTP route that returns the rows, as `LiveRows`. */
  readonly path: string;
  readonly sql?: string;
  /** Present for a query that the user ran. It identifies the run, which Refresh does not repeat. */
  readonly run?: number;
  /** Present for the main table of a view, whose page is part of the URL. */
  readonly route?: Route;
  readonly emptyText: string;
  readonly children?: ComponentChildren;
}

/** A cell shows up to 60 characters of its first line. A click reveals the rest. */
const PREVIEW = /^.{0,60}/u;

export function RowsPanel(props: RowsPanelProps): JSX.Element {
  const { title, token, path, sql = "", run, route, emptyText, children } = props;
  const [remembered, remember] = useRemembered(JSON.stringify([path, sql, run]), 0);
  const loaded = useDocument<LiveRows>(`${path}?${new URLSearchParams({ sql })}`, token, {
    isRefreshed: run === undefined,
    page: `&skip=${route ? Number(route.skip) : remembered}`,
  });
  const goTo = (skip: number, method: "assign" | "replace" = "assign"): void =>
    route ? location[method](linkTo({ ...route, skip: `${skip || ""}` })) : remember(skip);
  // `document` is the server's response. It is null until it arrives, and after a failure.
  const { document, failure } = loaded;
  const { skip = 0, limit = 0, rows = [], more = false } = document ?? {};
  // The web page renders several times per second, and a table can have thousands of cells. The
  // grid is therefore built only once for each response (`document`).
  const grid = useMemo(() => document && <Grid key={skip} title={title} {...document} />, [
    document,
  ]);
  // If rows were deleted, this page may be past the end although earlier pages still have rows.
  const isPastEnd = skip > 0 && rows.length === 0;
  useEffect(() => {
    if (isPastEnd) goTo(0, "replace");
  }, [isPastEnd, document]);
  return (
    <Panel title={title} actions={<LoadStatus {...loaded} />}>
      {failure && <Failure {...failure} />}
      {document?.notes?.map((note) => <p key={note}>{note}</p>)}
      {rows.length > 0 ? grid : document && skip === 0 && <p class="none">{emptyText}</p>}
      {/* Unlike `disabled`, `aria-disabled` lets a button keep the keyboard focus. */}
      {(skip > 0 || more) && (
        <p class="row">
          <button
            type="button"
            aria-disabled={skip === 0}
            onClick={() => goTo(Math.max(0, skip - limit))}
          >
            Previous page
          </button>
          <button type="button" aria-disabled={!more} onClick={() => more && goTo(skip + limit)}>
            Next page
          </button>
          {rows.length > 0 && <small>Rows {skip + 1} to {skip + rows.length}</small>}
        </p>
      )}
      {children}
    </Panel>
  );
}

/** Each heading takes the class of its first cell, so that it is right-aligned above numbers. */
function Grid({ title, columns, rows }: LiveRows & { readonly title: string }): JSX.Element {
  return (
    <div class="data-grid" role="group" aria-label={title} tabIndex={0}>
      <table class="list">
        <thead>
          <tr>
            {columns.map((name, at) => (
              <th key={at} scope="col" class={`cell-${rows[0]?.[at]?.type}`}>
                <bdi>{name || '""'}</bdi>
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row, at) => (
            <tr key={at}>{row.map((cell, at) => <Cell key={at} {...cell} />)}</tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

/** `bytes` is the value's full size. It is present only if the server has truncated `text`. */
function Cell({ type, text, bytes, isEscaped }: LiveCell): JSX.Element {
  const [preview] = PREVIEW.exec(text)!;
  return (
    <td class={`cell-${type}`}>
      {preview === text ? <Name text={text} /> : (
        <details>
          <summary>
            <Name text={`${preview}…`} />
          </summary>
          <Name text={text} />
        </details>
      )}
      {isEscaped && <small>escaped</small>}
      {bytes !== undefined && <small>The start of {formatSize(bytes)}</small>}
    </td>
  );
}
