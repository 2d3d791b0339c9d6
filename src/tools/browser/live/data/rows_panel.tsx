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
  readonly emptyText: string;
  readonly children?: ComponentChildren;
}

/** A cell shows up to 60 characters of its first line. A click reveals the rest. */
const PREVIEW = /^.{0,60}/u;

export function RowsPanel(props: RowsPanelProps): JSX.Element {
  const { title, token, path, sql = "", run, emptyText, children } = props;
  // The offset of the first row of each page up to the current one. The server chooses the size of
  // each page, so "Previous page" cannot compute its offset, and takes it from this stack.
  const [pageStarts, setPageStarts] = useRemembered(JSON.stringify([path, sql, run]), [0]);
  const skip = pageStarts.at(-1)!;
  const loaded = useDocument<LiveRows>(
    `${path}?${new URLSearchParams({ sql, skip: `${skip}` })}`,
    token,
    { isRefreshed: run === undefined },
  );
  // `document` is the server's response. It is null until it arrives, and after a failure.
  const { document, failure } = loaded;
  // The web page renders several times per second, and a table can have thousands of cells. The
  // grid is therefore built only once for each response (`document`).
  const grid = useMemo(() => document && <Grid title={title} {...document} />, [document]);
  const end = skip + (document?.rows.length ?? 0);
  const goBack = (): void => setPageStarts(pageStarts.slice(0, -1));
  // If rows were deleted, this page may be past the end although earlier pages still have rows.
  const isPastEnd = skip > 0 && loaded.atMs !== null && document?.rows.length === 0;
  useEffect(() => {
    if (isPastEnd) goBack();
  }, [isPastEnd, skip]);
  return (
    <Panel
      title={title}
      actions={<LoadStatus {...loaded} />}
    >
      {failure && <Failure {...failure} />}
      {document?.notes?.map((note) => <p key={note}>{note}</p>)}
      {end > skip && grid}
      {document && end === 0 && <p class="none">{emptyText}</p>}
      {/* Unlike `disabled`, `aria-disabled` lets a button keep the keyboard focus. */}
      {(skip > 0 || document?.more) && (
        <p class="row">
          <button
            type="button"
            aria-disabled={skip === 0}
            onClick={() => skip > 0 && goBack()}
          >
            Previous page
          </button>
          <button
            type="button"
            aria-disabled={document?.more === false}
            onClick={() => document?.more && setPageStarts([...pageStarts, end])}
          >
            Next page
          </button>
          {end > skip && <small>Rows {skip + 1} to {end}</small>}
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
function Cell({ type, text, bytes }: LiveCell): JSX.Element {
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
      {bytes !== undefined && <small>The start of {formatSize(bytes)}</small>}
    </td>
  );
}
