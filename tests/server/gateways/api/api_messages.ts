/** Raw HTTP/1.1 messages, which can hold paths and headers that `fetch` would change or refuse. */
import assert from "node:assert/strict";
import { fromByteString, toByteString } from "../../../../src/base/text/byte_string.ts";

export interface RequestParts {
  readonly headers?: Readonly<Record<string, string>>;
  /** A string has one character per byte. */
  readonly body?: string;
}

export interface Answer {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  /** One character per byte. A chunked body is decoded. */
  readonly body: string;
  /** Null unless the body is JSON. */
  // deno-lint-ignore no-explicit-any
  readonly json: any;
}

export interface ServerEvent {
  readonly event: string;
  readonly id: string | undefined;
  // deno-lint-ignore no-explicit-any
  readonly data: any;
}

/** `line` is the method and the target, such as `GET /v1/kv/a`. */
export function requestBytes(line: string, { headers, body = "" }: RequestParts = {}): Uint8Array {
  const all = { host: "127.0.0.1", connection: "close", "content-length": body.length, ...headers };
  const head = Object.entries(all).map(([name, value]) => `${name}: ${value}\r\n`).join("");
  return fromByteString(`${line} HTTP/1.1\r\n${head}\r\n${body}`);
}

export function parseAnswer(bytes: Uint8Array): Answer {
  const text = toByteString(bytes);
  const end = text.indexOf("\r\n\r\n");
  assert.ok(end > 0, `Not an HTTP response: ${JSON.stringify(text)}`);
  const [first = "", ...lines] = text.slice(0, end).split("\r\n");
  const headers = Object.fromEntries(lines.map((line) => line.split(/: (.*)/, 2)));
  let body = text.slice(end + 4);
  // Events have no carriage returns, so the lines alternate between sizes and chunks.
  if ("transfer-encoding" in headers) body = body.split("\r\n").filter((_, at) => at % 2).join("");
  const isJson = /json$/.test(headers["content-type"]) && body !== "";
  const json = isJson ? JSON.parse(new TextDecoder().decode(fromByteString(body))) : null;
  return { status: Number(first.split(" ")[1]), headers, body, json };
}

/** Ignores comments and an incomplete last event. */
export function parseEvents(text: string): ServerEvent[] {
  return text.split("\n\n").slice(0, -1).filter((block) => block !== ":").map((block) => {
    const { event, id, data } = Object.fromEntries(
      block.split("\n").map((line) => line.split(/: (.*)/s, 2)),
    );
    return { event, id, data: JSON.parse(data) };
  });
}
