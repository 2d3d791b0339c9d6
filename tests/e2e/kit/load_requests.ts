/**
 * Every kind of request that a client can send to a node, for each store and port. A request
 * resolves after it has succeeded, and rejects with a `Refusal` or a `RaftError` under load.
 *
 * @module
 */
import { Buffer } from "node:buffer";
import type { ClientHttp2Session } from "node:http2";
import { connect } from "node:net";
import { KeyValueClient, type RaftClient } from "../../../mod.ts";
import { PutRequest, RangeRequest } from "../../../src/wire/etcd/key_value_messages.ts";
import { WatchRequest } from "../../../src/wire/etcd/watch_messages.ts";
import { encodeMessage } from "../../../src/wire/protobuf/binary.ts";
import { sqlFetch } from "../../../src/server/sql/mod.ts";

export type StoreName = "keys" | "typed" | "sql";

export const PAGE_TOKEN = "the-token-of-the-load-test";

/** The sizes of values. The store has one item of each size. */
export const SIZES: readonly number[] = [100, 3_000, 30_000, 100_000, 1_000_000, 7_000_000];

/** A node has rejected a request because of its load, or has closed the connection. */
export class Refusal extends Error {}

/** What the requests of one burst share. */
export interface Burst {
  readonly bytes: number;
  readonly ports: { readonly api: number; readonly etcd: number; readonly page: number };
  readonly raft: RaftClient;
  readonly grpc: () => ClientHttp2Session;
  /** False if the client does not read its HTTP/1.1 responses. */
  readonly isReading: boolean;
  readonly signal: AbortSignal;
}

/** Prepares the data of a burst, and returns the function that sends its nth request. */
export type RequestKind = (burst: Burst) => (n: number) => Promise<unknown>;

const HTTP_REFUSALS = [413, 429, 503, 507];
/** DEADLINE_EXCEEDED, RESOURCE_EXHAUSTED, OUT_OF_RANGE (a compacted revision) and UNAVAILABLE. */
const GRPC_REFUSALS = ["4", "8", "11", "14"];

const textOf = (bytes: number): string => "x".repeat(bytes);
const base64Of = (data: string | Buffer): string => Buffer.from(data).toString("base64");
const jsonOf = (value: unknown): Buffer => Buffer.from(JSON.stringify(value));

/** Sends each request on its own connection. A stream of events lasts until the burst ends. */
function http(
  { ports, isReading, signal }: Burst,
  { port = ports.api, line, body = Buffer.alloc(0) }: {
    port?: number;
    line: string;
    body?: Buffer;
  },
): Promise<void> {
  return new Promise((resolve, reject) => {
    const socket = connect(port, "127.0.0.1");
    const end = (): void => void socket.destroy();
    let start = "";
    signal.addEventListener("abort", end);
    socket.write(
      `${line} HTTP/1.1\r\nHost: 127.0.0.1\r\nRaft-Token: ${PAGE_TOKEN}\r\n` +
        `Connection: close\r\nContent-Length: ${body.length}\r\n\r\n`,
    );
    socket.write(body);
    socket.on("data", (chunk: Buffer) => {
      if (start.length < 1_000) start += chunk.toString("latin1", 0, 1_000);
      if (!isReading) socket.pause();
    });
    socket.on("error", end).on("close", () => {
      signal.removeEventListener("abort", end);
      const status = Number(start.slice("HTTP/1.1 ".length, "HTTP/1.1 200".length));
      const hasFailedInBody = /"type":"error"|event: problem|"answer_forgotten"/.test(start);
      const isRefused = start === "" || HTTP_REFUSALS.includes(status) || hasFailedInBody;
      if (isRefused) reject(new Refusal(`${line}: ${start}`));
      else if (status < 300) resolve();
      else reject(new Error(`${line}: ${start}`));
    });
  });
}

function grpcBody(message: Uint8Array): Buffer {
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(message.length, 1);
  return Buffer.concat([prefix, message]);
}

/** The calls of a burst share one connection, which ends with the burst. */
function grpc(burst: Burst, method: string, body: Buffer): Promise<void> {
  return new Promise((resolve, reject) => {
    const headers = { ":method": "POST", "content-type": "application/grpc", te: "trailers" };
    const call = burst.grpc().request({ ...headers, ":path": `/etcdserverpb.${method}` });
    const isWatch = method === "Watch/Watch";
    let outcome: Record<string, unknown> = {};
    const record = (fields: object): void => void (outcome = { ...outcome, ...fields });
    call.on("response", record).on("trailers", record).on("error", () => {}).resume();
    call.on("close", () => {
      const status = outcome["grpc-status"] as string | undefined;
      const text = `${method}: ${status} ${outcome["grpc-message"]}`;
      if (status === "0" || (isWatch && status === undefined && ":status" in outcome)) resolve();
      else if (status === undefined || GRPC_REFUSALS.includes(status)) reject(new Refusal(text));
      else reject(new Error(text));
    });
    if (isWatch) call.write(body);
    else call.end(body);
  });
}

/** Returns a kind whose requests are all the same. */
function sameHttp(
  requestOf: (burst: Burst) => { port?: number; line: string; body?: Buffer },
): RequestKind {
  return (burst) => {
    const request = requestOf(burst);
    return () => http(burst, request);
  };
}

function sameGrpc(method: string, messageOf: (burst: Burst) => Uint8Array): RequestKind {
  return (burst) => {
    const body = grpcBody(messageOf(burst));
    return () => grpc(burst, method, body);
  };
}

function etcdJson(path: string, requestOf: (burst: Burst) => object): RequestKind {
  return sameHttp((burst) => ({
    port: burst.ports.etcd,
    line: `POST /v3/${path}`,
    body: jsonOf(requestOf(burst)),
  }));
}

const pageOf = (path: string): RequestKind =>
  sameHttp(({ ports }) => ({ port: ports.page, line: `GET ${path}` }));

const keyOf = ({ bytes }: Burst): Buffer => Buffer.from(`item/${bytes}`);

const KEYS: Record<string, RequestKind> = {
  write: (burst) => {
    const [store, value] = [new KeyValueClient(burst.raft), Buffer.alloc(burst.bytes)];
    return () => store.put(keyOf(burst), value, { signal: burst.signal });
  },
  grow: ({ raft, bytes, signal }) => {
    const [store, value] = [new KeyValueClient(raft), Buffer.alloc(bytes)];
    return (n) => store.put(`grown/${bytes}/${n}`, value, { signal });
  },
  read: (burst) => async () => {
    await new KeyValueClient(burst.raft).get(keyOf(burst), { signal: burst.signal });
  },
  watch: (burst) => async () => {
    const watch = new KeyValueClient(burst.raft).watch(keyOf(burst), { signal: burst.signal });
    for await (const _ of watch);
  },
  httpWrite: sameHttp((burst) => ({
    line: `PUT /v1/kv/${keyOf(burst)}`,
    body: Buffer.alloc(burst.bytes),
  })),
  httpRead: sameHttp((burst) => ({ line: `GET /v1/kv/${keyOf(burst)}` })),
  httpList: sameHttp(() => ({ line: "GET /v1/kv?prefix=grown/" })),
  httpTransaction: sameHttp((burst) => ({
    line: "POST /v1/txn",
    body: jsonOf({ then: [{ put: "touched", value: "" }, { get: `${keyOf(burst)}` }] }),
  })),
  httpWatch: sameHttp(() => ({ line: "GET /v1/watch?prefix=item/" })),
  etcdWrite: sameGrpc(
    "KV/Put",
    (burst) => encodeMessage(PutRequest, { key: keyOf(burst), value: Buffer.alloc(burst.bytes) }),
  ),
  etcdRead: sameGrpc("KV/Range", (burst) => encodeMessage(RangeRequest, { key: keyOf(burst) })),
  etcdRange: sameGrpc(
    "KV/Range",
    () => encodeMessage(RangeRequest, { key: Buffer.from("a"), rangeEnd: Buffer.from("z") }),
  ),
  etcdWatch: sameGrpc(
    "Watch/Watch",
    (burst) => encodeMessage(WatchRequest, { createRequest: { key: keyOf(burst) } }),
  ),
  etcdJsonWrite: etcdJson(
    "kv/put",
    (burst) => ({ key: base64Of(keyOf(burst)), value: base64Of(Buffer.alloc(burst.bytes)) }),
  ),
  etcdJsonRead: etcdJson("kv/range", (burst) => ({ key: base64Of(keyOf(burst)) })),
  etcdJsonRange: etcdJson(
    "kv/range",
    () => ({ key: base64Of("item/"), range_end: base64Of("item0") }),
  ),
  etcdJsonWatch: etcdJson(
    "watch",
    (burst) => ({ create_request: { key: base64Of(keyOf(burst)) } }),
  ),
  page: pageOf("/live/keys?prefix=item/"),
};

/** The requests for rows_machine.ts. */
export function putRow(id: number, bytes: number): Buffer {
  return jsonOf({ put: { id, text: textOf(bytes) } });
}

const TYPED: Record<string, RequestKind> = {
  write: ({ raft, bytes, signal }) => {
    const command = putRow(bytes, bytes);
    return () => raft.propose(command, { signal });
  },
  // A bounded number of rows, because the machine cannot delete them.
  grow: ({ raft, bytes, signal }) => (n) =>
    raft.propose(putRow(-1 - n % 500, Math.min(bytes, 30_000)), { signal }),
  read: ({ raft, bytes, signal }) => async () => {
    await raft.query(jsonOf({ get: bytes }), { signal });
  },
  httpWrite: sameHttp(({ bytes }) => ({ line: "POST /v1/propose", body: putRow(bytes, bytes) })),
  httpManyValues: sameHttp(({ bytes }) => ({
    line: "POST /v1/propose",
    body: jsonOf({ put: { id: 0, text: "", pairs: Array(Math.ceil(bytes / 6)).fill([1, 2]) } }),
  })),
  httpRead: sameHttp(({ bytes }) => ({ line: "POST /v1/query", body: jsonOf({ get: bytes }) })),
  httpWatch: sameHttp(({ bytes }) => ({ line: `GET /v1/subscribe/get?input=${bytes}` })),
  page: pageOf("/live/state"),
};

export function pipelineOf(sql: string, ...texts: string[]): Buffer {
  const stmt = { sql, args: texts.map((value) => ({ type: "text", value })) };
  return jsonOf({ requests: [{ type: "execute", stmt }, { type: "close" }] });
}

const replaceRow = ({ bytes }: Burst): Buffer =>
  pipelineOf(`REPLACE INTO items VALUES (${bytes}, ?)`, textOf(bytes));
const selectRow = ({ bytes }: Burst): Buffer =>
  pipelineOf(`SELECT body FROM items WHERE id = ${bytes}`);

function nativeSql(bodyOf: (burst: Burst) => Buffer): RequestKind {
  return (burst) => {
    const send = sqlFetch(burst.raft);
    const request = { method: "POST", body: bodyOf(burst).toString(), signal: burst.signal };
    return async () => {
      const response = await send("http://cluster/v2/pipeline", request);
      const start = (await response.text()).slice(0, 1_000);
      if (!response.ok || start.includes('"type":"error"')) throw new Refusal(start);
    };
  };
}

const SQL: Record<string, RequestKind> = {
  write: nativeSql(replaceRow),
  read: nativeSql(selectRow),
  httpWrite: sameHttp((burst) => ({ line: "POST /v2/pipeline", body: replaceRow(burst) })),
  httpRead: sameHttp((burst) => ({ line: "POST /v2/pipeline", body: selectRow(burst) })),
  httpWatch: sameHttp(({ bytes }) => {
    const sql = `SELECT substr(body, 1, 500000) FROM items WHERE id = ${bytes}`;
    return { line: `GET /v1/subscribe/sql?input=${encodeURIComponent(JSON.stringify(sql))}` };
  }),
  page: pageOf(`/live/sql/rows?sql=${encodeURIComponent("SELECT * FROM items")}`),
};

/** Each store has the kinds `write` and `read`. The name of an endless kind ends with "watch". */
export const REQUEST_KINDS: Record<StoreName, Record<string, RequestKind>> = {
  keys: KEYS,
  typed: TYPED,
  sql: SQL,
};
