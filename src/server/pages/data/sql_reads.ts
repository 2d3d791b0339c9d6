/**
 * Runs the queries of the SQL view. SQLite limits the rows and truncates the values, so that a large
 * result never reaches the event loop of a node.
 *
 * @module
 */
import { InvalidRequestError, NoQuorumError } from "../../../base/errors.ts";
import type { LiveCell, LiveRows, LiveTables } from "../../../core/wire/messages/live_data.ts";
import { encodeStaleCall } from "../../../core/wire/messages/stale_call.ts";
import { decodeFailure, FAILURE_STATUS } from "../../../stores/sql/protocol/sql_call.ts";
import { findStatement } from "../../../stores/sql/protocol/tokenizer.ts";
import { keyText, shownValue } from "../keys/key_names.ts";
import { OLD_SQL_LEADER, ONLY_QUERIES } from "../page_advice.ts";
import { CELL_BYTES, PAGE_ROWS, textCell } from "./cells.ts";

type Send = (request: Uint8Array) => Promise<Uint8Array>;

/** The parts of Hrana's results that the page uses. */
type Value = { readonly type: string; readonly value?: string | number };
type Description = { cols: { name: string }[]; "is_readonly": boolean };

/** The smallest limit. A leader whose last confirmation is older asks a quorum again. */
const AGE_MS_MAX = 1;
const TABLES_MAX = 2_000;
const PAGE_CELLS = 4_000;
const PAGE_BYTES = 512 * 1024;

/** An imported database can use UTF-16. The bytes of the letter "a" reveal that. */
const UTF16_BY_LETTER: Readonly<Record<string, string>> = {
  "6100": "utf-16le",
  "0061": "utf-16be",
};

const encoder = new TextEncoder();

/** The caller of a stale call may only read, whatever its role is, and also without TLS. */
async function sendRequest<Result>(send: Send, request: object): Promise<Result> {
  const pipeline = { baton: null, requests: [request, { type: "close" }] };
  const reply = await send(encodeStaleCall(encoder.encode(JSON.stringify(pipeline)), AGE_MS_MAX));
  const failure = decodeFailure(reply);
  if (failure !== null) {
    const { code, message } = failure;
    if (code === "BAD_REQUEST") throw new InvalidRequestError(OLD_SQL_LEADER);
    throw FAILURE_STATUS[code] === 400
      ? new InvalidRequestError(message)
      : new NoQuorumError(message);
  }
  const [{ error, response }] = JSON.parse(new TextDecoder().decode(reply)).results;
  if (error?.code === "SQLITE_READONLY") throw new InvalidRequestError(ONLY_QUERIES);
  if (error) throw new InvalidRequestError(error.message);
  return response.result;
}

export async function select(send: Send, sql: string): Promise<Value[][]> {
  return (await sendRequest<{ rows: Value[][] }>(send, { type: "execute", stmt: { sql } })).rows;
}

export async function listTables(send: Send): Promise<LiveTables> {
  const rows = await select(
    send,
    "SELECT name, type FROM sqlite_schema WHERE type IN ('table', 'view') AND name NOT GLOB " +
      `'sqlite_*' ORDER BY name COLLATE NOCASE LIMIT ${TABLES_MAX + 1}`,
  );
  const tables = rows.slice(0, TABLES_MAX).map(([name, type]) => {
    const id = String(name!.value);
    return { id, label: keyText(encoder.encode(id)) || '""', isView: type!.value === "view" };
  });
  return { tables, more: rows.length > TABLES_MAX };
}

export async function readRows(send: Send, text: string, skip: number): Promise<LiveRows> {
  // This also proves that the text is one complete statement, which can become a subquery.
  const description = await sendRequest<Description>(send, { type: "describe", sql: text });
  const columns = description.cols.map(({ name }) => textCell(name).text);
  if (!description.is_readonly || columns.length === 0) throw new InvalidRequestError(ONLY_QUERIES);
  const { start, end } = findStatement(text, 0)!;
  const sql = text.slice(start, end);
  const limit = Math.min(PAGE_ROWS, Math.ceil(PAGE_CELLS / columns.length));
  if (/^(?:pragma|explain)\b/i.test(sql)) {
    const all = await select(send, sql);
    const rows = all.slice(skip, skip + limit).map((row) => row.map(plainCell));
    return { columns, rows, more: all.length > skip + limit };
  }
  const bytesMax = Math.min(CELL_BYTES, Math.floor(PAGE_BYTES / limit / columns.length));
  const names = columns.map((_, at) => `c${at}`);
  const found = await select(
    send,
    `WITH _raft_page(${names}) AS (${sql}) SELECT ${names.map((name) => pack(name, bytesMax))} ` +
      `FROM (SELECT * FROM _raft_page LIMIT ${limit + 1} OFFSET ${skip})`,
  );
  const rows = found.slice(0, limit).map((row) => row.map((value) => unpack(value, bytesMax)));
  return { columns, rows, more: found.length > limit };
}

/** Selects a text or a BLOB as `TYPE LETTER SIZE HEX`, which preserves NULs and invalid UTF-8. */
function pack(name: string, bytesMax: number): string {
  const bytes = `CAST(${name} AS BLOB)`;
  return `iif(typeof(${name}) IN ('text', 'blob'), printf('%s %s %d %s', typeof(${name}), ` +
    `hex('a'), length(${bytes}), hex(substr(${bytes}, 1, ${bytesMax + 1}))), ${name})`;
}

function unpack(packed: Value, bytesMax: number): LiveCell {
  if (packed.type !== "text") return plainCell(packed);
  const [type, letter = "", size, hex = ""] = String(packed.value).split(" ");
  const truncation = Number(size) > bytesMax && { bytes: Number(size) };
  if (type === "blob") return { type, text: `x'${hex.slice(0, 2 * bytesMax)}'`, ...truncation };
  const head = new Uint8Array(hex.length / 2).map((_, at) =>
    parseInt(hex.slice(2 * at, 2 * at + 2), 16)
  );
  const utf16 = UTF16_BY_LETTER[letter];
  if (utf16 !== undefined) {
    const text = new TextDecoder(utf16).decode(head, { stream: true });
    return { ...textCell(text, 2 * bytesMax), ...truncation };
  }
  return { type: "text", text: shownValue(head, bytesMax).text, ...truncation };
}

/** Hrana sends an integer as text, so it keeps all 64 bits. */
function plainCell({ type, value = "" }: Value): LiveCell {
  if (type === "null") return { type, text: "NULL" };
  if (type === "float") return { type: "number", text: String(value).replace(/^-?\d+$/, "$&.0") };
  return type === "integer" ? { type: "number", text: String(value) } : textCell(value);
}
