/**
 * The SQL view of the cluster's web page. It shows the tables, a form for a read-only query, the
 * running statements, and the periods to which backups can restore the database.
 *
 * @module
 */
import { singleQuote } from "../../../../base/text/shell_quote.ts";
import type { JSX } from "preact";
import { useMemo, useState } from "preact/hooks";
import type { LiveTables } from "../../../../wire/pages/live_data.ts";
import { Command } from "../../parts/command.tsx";
import { Notice } from "../../parts/notice.tsx";
import { Panel } from "../../parts/panel.tsx";
import { Failure, LoadStatus, RefreshButton, Unauthorized, useDocument } from "../keys/loaded.tsx";
import { Name } from "../keys/navigation.tsx";
import { useRemembered } from "../remembered.ts";
import { linkTo } from "../route.ts";
import { type DataProps, RowsPanel } from "./rows_panel.tsx";

/** `id` is the exact name of the table. `label` is that name with escapes, for display. */
type Table = LiveTables["tables"][number];

const ROWS = "live/sql/rows";

export function SqlView(props: DataProps): JSX.Element {
  const { route, token, toCommand } = props;
  const loaded = useDocument<LiveTables>("live/sql/tables", token);
  const { document, failure } = loaded;
  // If the URL names no table, the first one is shown.
  const table = document?.tables.find(({ id }) => id === route.table || route.table === "");
  const list = useMemo(() => document && <TableList {...document} current={table} />, [
    document,
    table,
  ]);
  // Without a credential, a permission or a SQL database ("no_store"), no panel can work, so the
  // failure replaces the whole view. Any other failure replaces only the list of tables.
  if (failure?.code === "unauthorized") {
    return <Unauthorized title="SQL" failure={failure} {...props} />;
  }
  if (failure?.code === "denied" || failure?.code === "no_store") return <Failure {...failure} />;
  return (
    <div class="browser data">
      <Query {...props} />
      <div class="row tools">
        <RefreshButton />
      </div>
      <div class="browser database">
        <Panel title="Tables" actions={<LoadStatus {...loaded} />}>
          {failure ? <Failure {...failure} /> : list}
        </Panel>
        {table && <TableDetails key={table.id} table={table} {...props} />}
        {document && !table && route.table !== "" && (
          <Notice kind="note">
            The table in this link{" "}
            {document.more ? "is not in the list" : "does not exist"}. Choose one from the list.
          </Notice>
        )}
      </div>
      <RowsPanel
        title="Running statements"
        token={token}
        path="live/sql/statements"
        emptyText="No statement is running."
      >
        <Command text={toCommand("raft sql ps")} />
        <Command text={toCommand("raft sql kill ID")} />
      </RowsPanel>
      <RowsPanel
        title="Periods that a restore can reach"
        token={token}
        path="live/sql/restore"
        emptyText="This cluster has no backup yet."
      >
        <Command text="raft sql export FILE --from BACKUPS --at TIME" />
      </RowsPanel>
    </div>
  );
}

function TableList(
  { tables, more, current }: LiveTables & { readonly current: Table | undefined },
): JSX.Element {
  if (tables.length === 0) return <p class="none">The database has no tables.</p>;
  return (
    <ul class="level">
      {tables.map(({ id, label, isView }) => (
        <li key={id} aria-current={id === current?.id}>
          <Name text={label} href={linkTo({ view: "sql", table: id })} />
          {isView && <small>view</small>}
        </li>
      ))}
      {more && <li>Query sqlite_schema for the other tables.</li>}
    </ul>
  );
}

function sqlString(text: string): string {
  return `'${text.replaceAll("'", "''")}'`;
}

function rowsQuery(table: string): string {
  return `SELECT * FROM "${table.replaceAll('"', '""')}"`;
}

/** `hidden` is 1 for an internal column of a virtual table, and 2 or 3 for a generated column. */
function columnsQuery(table: string): string {
  const constraints = [
    "iif(pk, 'PRIMARY KEY ', '')",
    `iif("notnull", 'NOT NULL ', '')`,
    "iif(hidden, 'GENERATED ', '')",
    // Without a default, `dflt_value` is NULL, which makes the concatenation NULL too.
    "ifnull('DEFAULT ' || dflt_value, '')",
  ].join(" || ");
  return `SELECT name AS Name, type AS Type, trim(${constraints}) AS Constraints
    FROM pragma_table_xinfo(${sqlString(table)}) WHERE hidden != 1`;
}

/** A part of an index has the name NULL if it is an expression instead of a column. */
function indexesQuery(table: string): string {
  const columns = `SELECT group_concat(ifnull(name, '(expression)'), ', ')
    FROM pragma_index_info(list.name)`;
  const kind = `trim(iif("unique", 'unique ', '') || iif(partial, 'partial', ''))`;
  return `SELECT name AS Name, (${columns}) AS Columns, ${kind} AS Kind
    FROM pragma_index_list(${sqlString(table)}) AS list ORDER BY 1`;
}

function TableDetails(
  { table, token, route, toCommand }: DataProps & { readonly table: Table },
): JSX.Element {
  const rows = rowsQuery(table.id);
  const columns = columnsQuery(table.id);
  const indexes = indexesQuery(table.id);
  const source = { token, path: ROWS };
  // The user copies the command into a terminal, which would interpret control characters in the
  // table's name. The command is therefore offered only if the name needed no escapes.
  const isSafeToPaste = table.label === table.id;
  return (
    <div class="browser">
      <RowsPanel
        title={`Rows of ${table.label}`}
        sql={rows}
        route={route}
        emptyText="No rows."
        {...source}
      >
        {isSafeToPaste && <Command text={toCommand(sqlCommand(`${rows} LIMIT 100`))} />}
      </RowsPanel>
      <div class="halves">
        <RowsPanel title="Columns" sql={columns} emptyText="No columns." {...source} />
        <RowsPanel title="Indexes" sql={indexes} emptyText="No indexes." {...source} />
      </div>
    </div>
  );
}

/** The query is not part of the URL, so that a link from another site cannot run one. */
function Query({ token, toCommand }: DataProps): JSX.Element {
  const [draft, setDraft] = useRemembered("query", "");
  // `runs` is the key of the result panel, so that running the same query again reloads it.
  const [runs, setRuns] = useRemembered("query runs", 0);
  // This is not remembered, because a return to this view must not run a query.
  const [sql, setSql] = useState("");
  const run = (event: Event) => {
    event.preventDefault();
    setSql(draft.trim());
    setRuns(runs + 1);
  };
  return (
    <>
      <form class="row query" onSubmit={run}>
        <textarea
          aria-label="Read-only query"
          placeholder="A read-only query. Ctrl+Enter runs it."
          autocapitalize="off"
          spellcheck={false}
          value={draft}
          onInput={({ currentTarget }) => setDraft(currentTarget.value)}
          onKeyDown={(event) =>
            event.key === "Enter" && (event.ctrlKey || event.metaKey) && run(event)}
        />
        <button type="submit" class="main">Run</button>
      </form>
      {sql !== "" && (
        <RowsPanel
          key={runs}
          run={runs}
          title="Result"
          token={token}
          path={ROWS}
          sql={sql}
          emptyText="No rows."
        >
          <Command text={toCommand(sqlCommand(sql))} />
        </RowsPanel>
      )}
    </>
  );
}

/**
 * Quotes `sql` for a shell. The CLI would read a leading `-- comment` as a flag, so such text gets
 * a space before it.
 */
function sqlCommand(sql: string): string {
  return `raft sql ${singleQuote(sql.replace(/^-/, " -"))}`;
}
