/**
 * Draws the logs of all nodes as a table that shows the term of each entry and the commit index.
 *
 * @module
 */
import type { JSX } from "preact";
import { useLayoutEffect, useMemo, useRef } from "preact/hooks";
import { buildLogGrid, type Cell, type CellState, type LogGrid } from "./log_grid.ts";
import type { DrawnNode, Picture } from "./picture.ts";
import { roleLabel } from "./sentences.ts";
import { termClass } from "./term_class.ts";
import { useWidth } from "./use_width.ts";
import "./logs.css";

export interface LogsProps {
  readonly picture: Picture;
  /** The maximum number of recent entries to draw. Default: 40. */
  readonly columnsMax?: number;
  /** The number of real log entries that each entry in `picture` represents. Default: 1. */
  readonly entriesPerBox?: number;
}

export function Logs(
  { picture: { nodes }, columnsMax = 40, entriesPerBox = 1 }: LogsProps,
): JSX.Element {
  const [frame, frameWidth] = useWidth<HTMLDivElement>();
  const [table, tableWidth] = useWidth<HTMLTableElement>();
  const isAtEnd = useRef(true);
  const grid = useMemo(() => buildLogGrid(nodes, columnsMax), [
    nodes.map(logKey).join(" "),
    columnsMax,
  ]);
  const rows = useMemo(() => <Rows {...{ grid, entriesPerBox }} />, [grid, entriesPerBox]);
  const lastIndex = Math.max(0, ...nodes.map((node) => node.lastIndex));
  // If the table is scrolled to the end, keep it there as new entries are appended.
  useLayoutEffect(() => {
    const element = frame.current!;
    if (isAtEnd.current) element.scrollLeft = element.scrollWidth;
  }, [lastIndex, tableWidth, frameWidth]);
  const keepEnd = () => {
    const { scrollLeft, clientWidth, scrollWidth } = frame.current!;
    isAtEnd.current = scrollLeft + clientWidth > scrollWidth - 20;
  };
  const scrolls = tableWidth > frameWidth;
  return (
    <div class="logs">
      <div
        class={scrolls ? "frame scrolls" : "frame"}
        ref={frame}
        onScroll={keepEnd}
        {...(scrolls && { tabIndex: 0, role: "group", "aria-label": "Logs, wider than the page" })}
      >
        <table ref={table}>{rows}</table>
      </div>
      {entriesPerBox > 1 && (
        <p class="hint">Each box: {entriesPerBox.toLocaleString("en")} entries</p>
      )}
      {scrolls && <p class="hint">Older entries: scroll, or use ← and →</p>}
      <LogLegend grid={grid} />
    </div>
  );
}

/** The last entry identifies the whole log (Log Matching, §5.3). */
function logKey(node: DrawnNode): string {
  const { id, role, witnessState, firstIndex, lastIndex, commitIndex, entries } = node;
  return [
    id,
    role,
    witnessState,
    firstIndex,
    lastIndex,
    commitIndex,
    entries.length,
    entries.at(-1)?.term,
  ]
    .join();
}

interface RowsProps {
  readonly grid: LogGrid;
  readonly entriesPerBox: number;
}

function Rows({ grid: { indexes, commitIndex, rows }, entriesPerBox }: RowsProps): JSX.Element {
  const edge = (index: number) => index === commitIndex ? "edge" : "";
  // Long indexes overflow their column, so label only every fifth column.
  const isNamed = (index: number) =>
    (indexes.at(-1) ?? 0) * entriesPerBox < 1000 || index % 5 === 0;
  return (
    <>
      <caption class="unseen">Logs: the term of each entry, by node and index</caption>
      <thead>
        <tr>
          <th scope="col">
            <span class="unseen">Node</span>
          </th>
          {indexes.map((index) => (
            <th key={index} scope="col" class={edge(index)}>
              <span class={isNamed(index) ? "index" : "unseen"}>{index * entriesPerBox}</span>
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map(({ node, cells, behind }) => (
          <tr key={node.id} class={node.role}>
            <th scope="row">
              Node {node.id}
              <small>
                {behind > 0
                  ? `${(behind * entriesPerBox).toLocaleString("en")} behind`
                  : roleLabel(node)}
              </small>
            </th>
            {cells.map((cell) => (
              <td key={cell.index} class={edge(cell.index)}>
                <Entry cell={cell} />
              </td>
            ))}
          </tr>
        ))}
      </tbody>
    </>
  );
}

const labels: Readonly<Record<CellState, string>> = {
  committed: "committed",
  uncommitted: "uncommitted",
  different: "conflicting",
  missing: "missing",
  snapshot: "in a snapshot",
  none: "",
};

function Entry({ cell: { state, entry } }: { readonly cell: Cell }): JSX.Element | null {
  if (state === "none") return null;
  const tint = entry === null ? "" : termClass(entry.term);
  return (
    <span class={`entry ${state} ${tint}`} title={entry?.text ?? ""}>
      {entry?.term}
      {entry?.text ? <small>{entry.text}</small> : null}
      {state === "committed" ? null : <span class="unseen">{labels[state]}</span>}
    </span>
  );
}

/** The legend names only the newest terms, so that it stays short. */
const TERMS_MAX = 3;

/** The fill of an entry shows its term, and the border shows its state. */
function LogLegend({ grid: { rows } }: { readonly grid: LogGrid }): JSX.Element {
  const shown = ["uncommitted", "different", "missing"] as const;
  const all = rows.flatMap(({ cells }) => cells.flatMap(({ entry }) => entry?.term ?? []));
  const terms = [...new Set(all)].sort((a, b) => a - b).slice(-TERMS_MAX);
  return (
    <ul class="legend" aria-label="Entries">
      {terms.map((term) => (
        <li key={term}>
          <span class={`entry ${termClass(term)}`} aria-hidden="true" />
          term {term}
        </li>
      ))}
      {shown.map((state) => (
        <li key={state}>
          <span class={`entry ${state}`} aria-hidden="true" />
          {labels[state]}
        </li>
      ))}
      <li>
        <span class="edge" aria-hidden="true" />
        commit index
      </li>
    </ul>
  );
}
