/**
 * Runs the queries with which the cluster's web page shows SQL data. A user's query can return a
 * huge result, which would block the event loop of a node. It is therefore wrapped in another query
 * (`pageQuery`), so that SQLite itself selects one page of rows and truncates long values.
 *
 * The requests use Hrana, the JSON protocol of libSQL's clients. They are sent as _stale calls_:
 * requests that accept data up to a given age. The page does not want old data. It uses them
 * because a stale call can never write, whatever rights the user has.
 *
 * @module
 */
import { InvalidRequestError, NoQuorumError } from "../../../base/errors.ts";
import type { LiveCell, LiveRows, LiveTables } from "../../../wire/pages/live_data.ts";
import { encodeStaleCall } from "../../../wire/messages/stale_call.ts";
import { decodeFailure, FAILURE_STATUS } from "../../../stores/sql/protocol/sql_call.ts";
import { findStatement } from "../../../stores/sql/text/tokenizer.ts";
import { keyText } from "../keys/key_names.ts";
import { ONLY_QUERIES } from "../page_advice.ts";
import { CELL_BYTES, encodedTextCell, PAGE_ROWS, textCell } from "./cells.ts";

export type Send = (request: Uint8Array) => Promise<Uint8Array>;

/** The parts of Hrana's results that the page uses. */
type Value = { readonly type: string; readonly value?: string | number };
type Description = { cols: { name: string }[]; "is_readonly": boolean };

/** The strictest limit on the age of the data is 1 ms, because 0 means unlimited. */
const AGE_MS_MAX = 1;
const TABLES_MAX = 2_000;
const PAGE_CELLS = 4_000;
const PAGE_BYTES = 512 * 1024;

/** The extra row shows whether there are more tables. */
const LIST_TABLES = "SELECT name, type FROM sqlite_schema " +
  "WHERE type IN ('table', 'view') AND name NOT GLOB 'sqlite_*' " +
  `ORDER BY name COLLATE NOCASE LIMIT ${TABLES_MAX + 1}`;
const CANNOT_BE_SUBQUERY = /^(?:pragma|explain)\b/i;
const WHOLE_NUMBER = /^-?\d+$/;

/**
 * Maps the result of `hex('a')` to the encoding of the database. `pack` returns raw bytes of text,
 * and an imported database can use UTF-16 instead of UTF-8.
 */
const UTF16_BY_LETTER: Readonly<Record<string, string>> = {
  "6100": "utf-16le",
  "0061": "utf-16be",
};

const encoder = new TextEncoder();

/** Runs one Hrana request in a new session (`baton: null`), and closes that session. */
async function sendRequest<Result>(send: Send, request: object): Promise<Result> {
  const pipeline = { baton: null, requests: [request, { type: "close" }] };
  const reply = await send(encodeStaleCall(encoder.encode(JSON.stringify(pipeline)), AGE_MS_MAX));
  const failure = decodeFailure(reply);
  if (failure !== null) {
    const { code, message } = failure;
    // HTTP status 400 means that the query is at fault. For any other failure, the page reports
    // that the data is unavailable.
    throw FAILURE_STATUS[code] === 400
      ? new InvalidRequestError(message)
      : new NoQuorumError(message);
  }
  const [{ error, response }] = JSON.parse(new TextDecoder().decode(reply)).results;
  if (error?.code === "SQLITE_READONLY") throw new InvalidRequestError(ONLY_QUERIES);
  if (error) throw new InvalidRequestError(error.message);
  return response.result;
}

/** Runs a SQL query, and returns its rows. */
export async function select(send: Send, sql: string): Promise<Value[][]> {
  return (await sendRequest<{ rows: Value[][] }>(send, { type: "execute", stmt: { sql } })).rows;
}

export async function listTables(send: Send): Promise<LiveTables> {
  const rows = await select(send, LIST_TABLES);
  const tables = rows.slice(0, TABLES_MAX).map(([name, type]) => {
    const id = String(name!.value);
    // SQLite allows an empty table name, which still needs a visible label.
    return { id, label: keyText(encoder.encode(id)) || '""', isView: type!.value === "view" };
  });
  return { tables, more: rows.length > TABLES_MAX };
}

/** Runs the query `text`, and returns the page after `skip` rows. Rejects any other statement. */
export async function readRows(send: Send, text: string, skip: number): Promise<LiveRows> {
  // `describe` prepares the statement without running it. It fails unless the text is one complete
  // statement, so the text cannot break out of the parentheses in `pageQuery`.
  const description = await sendRequest<Description>(send, { type: "describe", sql: text });
  const columns = description.cols.map(({ name }) => textCell(name).text);
  // SQLite also counts statements such as BEGIN as read-only, but those have no columns.
  if (!description.is_readonly || columns.length === 0) throw new InvalidRequestError(ONLY_QUERIES);
  // A trailing semicolon or comment would break the enclosing query.
  const { start, end } = findStatement(text, 0)!;
  const sql = text.slice(start, end);
  const limit = Math.min(PAGE_ROWS, Math.ceil(PAGE_CELLS / columns.length));
  if (CANNOT_BE_SUBQUERY.test(sql)) {
    const all = await select(send, sql);
    const rows = all.slice(skip, skip + limit).map((row) => row.map(plainCell));
    return { columns, rows, skip, limit, more: all.length > skip + limit };
  }
  const bytesMax = Math.min(CELL_BYTES, Math.floor(PAGE_BYTES / limit / columns.length));
  const page = { columnCount: columns.length, skip, limit, bytesMax };
  const found = await select(send, pageQuery(sql, page));
  const rows = found.slice(0, limit).map((row) => row.map((value) => unpack(value, bytesMax)));
  return { columns, rows, skip, limit, more: found.length > limit };
}

interface Page {
  readonly columnCount: number;
  readonly skip: number;
  readonly limit: number;
  /** The limit for one value. */
  readonly bytesMax: number;
}

/** Selects one page of the user's query, and an extra row that shows whether more rows follow. */
function pageQuery(sql: string, { columnCount, skip, limit, bytesMax }: Page): string {
  // The query's own column names can be repeated, so the columns are numbered.
  const names = Array.from({ length: columnCount }, (_, at) => `c${at}`);
  const values = names.map((name) => pack(name, bytesMax));
  const rows = `SELECT * FROM _raft_page LIMIT ${limit + 1} OFFSET ${skip}`;
  const withClause = `WITH _raft_page(${names.join(",")}) AS (${sql})`;
  return `${withClause} SELECT ${values.join(",")} FROM (${rows})`;
}

/**
 * Returns a SQL expression that truncates a column, but keeps what `unpack` needs to display it. A
 * text or a BLOB becomes four words: its type, the encoding (see `UTF16_BY_LETTER`), its full size,
 * and its first bytes. For example, 'hi' becomes `text 61 2 6869`. Hexadecimal digits preserve NULs
 * and invalid UTF-8. Numbers and NULL stay unchanged.
 */
function pack(name: string, bytesMax: number): string {
  const type = `typeof(${name})`;
  const bytes = `CAST(${name} AS BLOB)`;
  // The extra byte lets the decoder see that the value continues.
  const head = `hex(substr(${bytes}, 1, ${bytesMax + 1}))`;
  const packed = `printf('%s %s %d %s', ${type}, hex('a'), length(${bytes}), ${head})`;
  return `iif(${type} IN ('text', 'blob'), ${packed}, ${name})`;
}

function unpack(packed: Value, bytesMax: number): LiveCell {
  // `pack` turns both texts and BLOBs into text, so any other value is a number or NULL.
  if (packed.type !== "text") return plainCell(packed);
  const [type, letter = "", size, hex = ""] = String(packed.value).split(" ");
  const truncation = Number(size) > bytesMax && { bytes: Number(size) };
  if (type === "blob") return { type, text: `x'${hex.slice(0, 2 * bytesMax)}'`, ...truncation };
  const head = Uint8Array.fromHex(hex);
  const utf16 = UTF16_BY_LETTER[letter];
  if (utf16 !== undefined) {
    // With `stream`, the decoder omits a character that the truncation has split.
    const text = new TextDecoder(utf16).decode(head, { stream: true });
    // `textCell` counts bytes of UTF-8, in which the same text can be longer.
    return { ...textCell(text, 2 * bytesMax), ...truncation };
  }
  return { ...encodedTextCell(head, bytesMax), ...truncation };
}

/**
 * Converts a value that is not packed. An integer stays the text that Hrana sent, so it keeps all
 * 64 bits. A whole float gets ".0", so that it does not look like an integer.
 */
function plainCell({ type, value = "" }: Value): LiveCell {
  if (type === "null") return { type, text: "NULL" };
  if (type === "float") {
    const text = String(value);
    return { type: "number", text: WHOLE_NUMBER.test(text) ? `${text}.0` : text };
  }
  return type === "integer" ? { type: "number", text: String(value) } : textCell(value);
}
