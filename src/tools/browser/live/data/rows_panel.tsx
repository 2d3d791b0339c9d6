/**
 * A panel that loads a table from the page's server, one page at a time.
 *
 * @module
 */
import type { ComponentChildren, JSX } from "preact";
import { useMemo, useState } from "preact/hooks";
import type { LiveCell, LiveRows } from "../../../../core/wire/messages/live_data.ts";
import { Panel } from "../../parts/panel.tsx";
import { Failure, type KeysProps, LoadStatus, useDocument } from "../keys/loaded.tsx";
import { Name } from "../keys/navigation.tsx";
import { formatSize } from "../quantities.ts";
import "./data.css";

export interface DataProps extends KeysProps {
  /** Adds the cluster's address to a command line. */
  readonly toCommand: (command: string) => string;
}

interface RowsPanelProps {
  readonly title: string;
  readonly token: string;
  readonly path: string;
  readonly sql?: string;
  readonly emptyText: string;
  readonly children?: ComponentChildren;
}

/** A longer value is folded. */
const PREVIEW = /^.{0,60}/u;

export function RowsPanel(props: RowsPanelProps): JSX.Element {
  const { title, token, path, sql = "", emptyText, children } = props;
  // The first row of each page up to the current one. The server chooses the size of a page.
  const [starts, setStarts] = useState([0]);
  const skip = starts.at(-1)!;
  const loaded = useDocument<LiveRows>(
    `${path}?${new URLSearchParams({ sql, skip: `${skip}` })}`,
    token,
  );
  const { document, failure } = loaded;
  // The page renders several times per second, and a table can have thousands of cells.
  const grid = useMemo(() => document && <Grid title={title} {...document} />, [document]);
  const end = skip + (document?.rows.length ?? 0);
  return (
    <Panel
      title={title}
      actions={<LoadStatus {...loaded} />}
    >
      {failure && <Failure {...failure} />}
      {document?.notes?.map((note) => <p key={note}>{note}</p>)}
      {document && (end > skip ? grid : <p class="none">{emptyText}</p>)}
      {(skip > 0 || document?.more) && (
        <p class="row">
          <button
            type="button"
            disabled={skip === 0}
            onClick={() => setStarts(starts.slice(0, -1))}
          >
            Previous page
          </button>
          <button
            type="button"
            disabled={document?.more === false}
            onClick={() => document && setStarts([...starts, end])}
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
