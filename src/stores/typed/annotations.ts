/**
 * Adds data to a request in a way that every release can read. An _annotation_ is an earlier
 * occurrence of the request's only key, which `JSON.parse` discards:
 *
 * ```
 * request             {"pay":INPUT}
 * annotated request   { \t\r"pay":\tANNOTATION,\n"pay":INPUT}
 * ```
 *
 * The unusual white space marks the annotation. A client annotates a request with the version of
 * its definition, if that is not 1. The leader annotates it again with a {@linkcode LoggedStamp}.
 *
 * This is a stored format: logs and backups contain annotated requests. The duplicate key, the white
 * space and the order of the stamp's elements must not change.
 *
 * @module
 */
import type { MachineVersion } from "../../base/types.ts";

/** Where the handler of a stamped command gets its input. The names are stored in the log. */
export type InputSource =
  /** From the stamp, which has the output of the schema. */
  | "output"
  /** From the request, because the schema did not change it. */
  | "input"
  /** From the schema, which each node runs again because its output cannot be stored. */
  | "schema"
  /** No handler runs. The entry only retrieves the cached result of an earlier attempt. */
  | "retry";

/** The leader's annotation of a command. It is stored as a JSON array of the fields in this order. */
export interface LoggedStamp {
  /** Together with the name of the command, it identifies the definition that validated it. */
  readonly version: MachineVersion;
  readonly timeMs: number;
  readonly seed: string;
  readonly source: InputSource;
  /** Present only if `source` is `output`. */
  readonly output?: unknown;
}

/** Returns the JSON of a stamp. `outputJson` is the JSON of its `output`, if it has one. */
export function encodeStamp(stamp: Omit<LoggedStamp, "output">, outputJson?: string): string {
  const { version, timeMs, seed, source } = stamp;
  const output = outputJson === undefined ? "" : `,${outputJson}`;
  return `[${version},${timeMs},"${seed}","${source}"${output}]`;
}

/** Returns null if the annotation is missing, or is that of a client. */
export function readStamp(annotation: unknown): LoggedStamp | null {
  if (!Array.isArray(annotation)) return null;
  const [version, timeMs, seed, source, output] = annotation;
  return { version, timeMs, seed, source, output };
}

/** The opening brace of a request, followed by the mark. */
const START = "{ \t\r";
const [BRACE, LINE_FEED] = [0x7b, 0x0a];

/**
 * Inserts an annotation with the value `json` at the start of a request. `request` must be valid,
 * and `json` must be JSON without a line break.
 */
export function annotate(request: string, name: string, json: string): string {
  const at = request.indexOf("{");
  const annotation = `${START}${JSON.stringify(name)}:\t${json},\n`;
  return request.slice(0, at) + annotation + request.slice(at + 1);
}

/** Returns the first annotation, or undefined, and the request without it. */
export function splitAnnotation(text: string): readonly [annotation: unknown, request: string] {
  const at = text.indexOf("{");
  if (!text.startsWith(START, at)) return [undefined, text];
  const end = text.indexOf(",\n", at);
  if (end < 0) return [undefined, text];
  try {
    const annotation = JSON.parse(text.slice(text.indexOf(":\t", at) + 2, end));
    return [annotation, text.slice(0, at + 1) + text.slice(end + 2)];
  } catch {
    return [undefined, text];
  }
}

/** Removes the first annotation, if there is one, without decoding the bytes. */
export function withoutAnnotation(bytes: Uint8Array): Uint8Array {
  const start = bytes.indexOf(BRACE);
  for (let at = 0; at < START.length; at += 1) {
    if (bytes[start + at] !== START.charCodeAt(at)) return bytes;
  }
  const end = bytes.indexOf(LINE_FEED, start);
  if (end < 0) return bytes;
  const rest = bytes.subarray(end + 1);
  const request = new Uint8Array(start + 1 + rest.length);
  for (let at = 0; at <= start; at += 1) request[at] = bytes[at]!;
  request.set(rest, start + 1);
  return request;
}

/** Removes the annotations of the leader and of the client. Returns `bytes` if there are none. */
export function plainRequest(bytes: Uint8Array): Uint8Array {
  return withoutAnnotation(withoutAnnotation(bytes));
}
