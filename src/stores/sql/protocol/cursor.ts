/**
 * Translates a Hrana cursor into a pipeline with one batch, and the batch's result into cursor
 * entries. Rows are not streamed, because no result may leave before its transaction is committed.
 *
 * @module
 */
import { isTooComplex } from "./json_shape.ts";

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true });

const ROW_START = '{"type":"row","row":';

/** JSON text can express infinity and negative zero, but `JSON.stringify` loses them. */
const MARKED_NUMBER = /\{"\\u0000":"(-?1e999|-0\.0)"\}/g;

/**
 * Converts a cursor request to a pipeline with one batch. Returns null unless the body is a JSON
 * object. The leader validates the batch.
 */
export function cursorToPipeline(body: Uint8Array): Uint8Array | null {
  if (isTooComplex(body)) return null;
  try {
    const { baton = null, batch } = JSON.parse(decoder.decode(body));
    return encoder.encode(
      stringifyPreservingFloats({ baton, requests: [{ type: "batch", batch }] }),
    );
  } catch {
    return null;
  }
}

export function toCursorResponse(reply: Uint8Array): string {
  // The rows stay text, because parsing a large result would block the node. The patterns here
  // cannot match inside a string, where quotes are escaped.
  const [start, ...parts] = decoder.decode(reply).split('"rows":[');
  const tables: string[] = [];
  let outline = start!;
  for (const part of parts) {
    const end = part.indexOf('],"affected_row_count"');
    outline += `"table":${tables.length}${part.slice(end + 1)}`;
    tables.push(part.slice(0, end).replaceAll('],[{"type"', `]}\n${ROW_START}[{"type"`));
  }
  const { results: [{ response, error }], ...head } = JSON.parse(outline);
  const lines = [stringifyPreservingFloats(head)];
  if (response === undefined) lines.push(stringifyPreservingFloats({ type: "error", error }));
  const { "step_results": results = [], "step_errors": errors } = response?.result ?? {};
  for (const [step, result] of results.entries()) {
    if (errors[step]) {
      lines.push(stringifyPreservingFloats({ type: "step_error", step, error: errors[step] }));
    }
    if (result === null) continue;
    const { cols, table, ...counts } = result;
    lines.push(stringifyPreservingFloats({ type: "step_begin", step, cols }));
    if (tables[table] !== "") lines.push(`${ROW_START}${tables[table]}}`);
    lines.push(stringifyPreservingFloats({ type: "step_end", ...counts }));
  }
  return `${lines.join("\n")}\n`;
}

function stringifyPreservingFloats(document: unknown): string {
  const text = JSON.stringify(document);
  if (!/"value":(?:null|0)[,}]/.test(text)) return text;
  return JSON.stringify(document, (_, value) => {
    if (Object.is(value, -0)) return { "\0": "-0.0" };
    return value === Infinity || value === -Infinity ? { "\0": `${Math.sign(value)}e999` } : value;
  }).replace(MARKED_NUMBER, "$1");
}
