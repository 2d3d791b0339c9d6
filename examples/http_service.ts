/**
 * An HTTP service with a replicated key-value store. Each of its three processes embeds a node, so
 * any process can serve any request, and the service survives the failure of one process.
 *
 * Usage: node http_service.ts --id 1 --port 8001
 *
 * In two more terminals, run it with `--id 2 --port 8002` and `--id 3 --port 8003`. Then:
 *
 *   curl -X PUT -d hello http://127.0.0.1:8001/greeting
 *   curl http://127.0.0.1:8002/greeting
 */
import { createServer, type IncomingMessage } from "node:http";
import process from "node:process";
import { arrayBuffer } from "node:stream/consumers";
import { parseArgs } from "node:util";
import { InvalidRequestError, KeyValueClient, Raft, RaftError } from "raft";

/** The maximum size of a value in the key-value store. */
const BODY_BYTES_MAX = 8 * 1024 * 1024;
/** Timeout for each request to the cluster. */
const timeoutMs = Number(process.env["TIMEOUT_MS"] ?? 5_000);

const { values: options } = parseArgs({
  options: {
    id: { type: "string", default: "1" },
    /** The addresses of all nodes, ordered by node id. */
    nodes: { type: "string", default: "127.0.0.1:7301,127.0.0.1:7302,127.0.0.1:7303" },
    data: { type: "string", default: "http-data" },
    port: { type: "string", default: "8001" },
  },
});
const peers = options.nodes.split(",").map((address, i) => ({ id: i + 1, address }));
// On a network address, the nodes need the result of `raft secret new`.
const secret = process.env["RAFT_SECRET"];
const raft = await Raft.start({
  nodeId: Number(options.id),
  dataPath: `${options.data}/${options.id}`,
  formation: { kind: "peers", peers },
  tls: secret ? { secret } : undefined,
  logger: console,
});
await raft.ready();
const store = new KeyValueClient(raft);

/**
 * Serves one HTTP request. It also works as `Deno.serve(handle)` or `Bun.serve({ fetch: handle })`.
 */
async function handle(request: Request): Promise<Response> {
  const { method, signal } = request;
  const limits = { signal, timeoutMs };
  const key = new URL(request.url).pathname.slice(1);
  try {
    if (method === "GET") {
      const item = await store.getItem(key, limits);
      return item === null
        ? new Response("No such key\n", { status: 404 })
        : new Response(item.value);
    }
    if (method === "PUT") {
      await store.put(key, new Uint8Array(await request.arrayBuffer()), limits);
      return new Response(null, { status: 204 });
    }
    if (method === "DELETE") {
      await store.delete(key, limits);
      return new Response(null, { status: 204 });
    }
    return new Response("Use GET, PUT or DELETE\n", { status: 405 });
  } catch (error) {
    if (!(error instanceof RaftError)) throw error;
    const { applied, code, message } = error;
    // 503 means that the request was not applied and is safe to retry. 504 means that a write may
    // have been applied.
    const status = error instanceof InvalidRequestError ? 400 : applied === "no" ? 503 : 504;
    return Response.json({ code, applied, message }, { status });
  }
}

/** Converts a request from Node's HTTP server to a Fetch API `Request`. */
async function toRequest(incoming: IncomingMessage, signal: AbortSignal): Promise<Request> {
  const { method = "GET", url = "/" } = incoming;
  const body = method === "GET" || method === "HEAD" ? null : await arrayBuffer(incoming);
  return new Request(new URL(url, "http://localhost"), { method, body, signal });
}

const server = createServer(async (incoming, outgoing) => {
  const { "content-length": length = "0", "transfer-encoding": coding } = incoming.headers;
  if (coding !== undefined || Number(length) > BODY_BYTES_MAX) {
    outgoing.writeHead(413).end("The body needs a Content-Length of at most 8 MiB\n");
    return;
  }
  const gone = new AbortController();
  outgoing.once("close", () => gone.abort());
  try {
    const response = await handle(await toRequest(incoming, gone.signal));
    outgoing.writeHead(response.status, Object.fromEntries(response.headers));
    outgoing.end(new Uint8Array(await response.arrayBuffer()));
  } catch (error) {
    console.error(error);
    outgoing.writeHead(500).end();
  }
});
server.listen(Number(options.port), "127.0.0.1", () => {
  console.log(`http://127.0.0.1:${options.port}/`);
});

const signal = new Promise((resolve) => {
  for (const name of ["SIGINT", "SIGTERM"]) process.once(name, resolve);
});
await Promise.race([signal, raft.stopped]);
server.close();
await raft.stop();
// Otherwise a busy keep-alive connection would keep the process running.
server.closeAllConnections();
const { error } = await raft.stopped;
if (error !== null) throw error;
