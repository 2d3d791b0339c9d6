/**
 * An HTTP proxy that shows a SQL driver what a node responds if its leader fails. The driver's
 * process requests the next fault with `POST /fault`, whose response is the number of requests that
 * the previous fault has matched.
 */
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { sqlErrorBody } from "../../../src/server/gateways/api/sql_requests.ts";
import { serveHrana } from "../../../src/server/sql/hrana_routes.ts";
import { encodeFailure, type SqlFailure } from "../../../src/stores/sql/protocol/sql_call.ts";

const LOST_RESPONSES = ["OUTCOME_UNKNOWN", "disconnect", "bad_gateway"];
const STOPPING: Reply = { status: 408, body: sqlErrorBody("UNAVAILABLE", "The node is stopping") };

interface Fault {
  /** A pattern for the request that fails. */
  readonly at: string;
  /** With one of `LOST_RESPONSES`, the request runs first. */
  readonly code: SqlFailure["code"] | "disconnect" | "bad_gateway";
  readonly message?: string;
  /** Why all later requests fail, including the driver's `ROLLBACK`. */
  readonly later?: "no_leader" | "stopping";
}

interface Reply {
  readonly status: number;
  readonly body: string | Uint8Array;
}

export async function startFaultProxy(nodeUrl: string): Promise<Disposable & { url: string }> {
  let fault: Fault | null = null;
  let matchCount = 0;

  async function forward(path: string, body: string): Promise<Reply> {
    const response = await fetch(nodeUrl + path, body === "" ? {} : { method: "POST", body });
    return { status: response.status, body: await response.text() };
  }

  async function fail(path: string, body: string, code: SqlFailure["code"]): Promise<Reply> {
    const message = fault?.message ?? "A simulated failure";
    // A lost leader would lose the transaction too.
    const { baton } = JSON.parse(body);
    await forward("/v2/pipeline", JSON.stringify({ baton, requests: [{ type: "close" }] }));
    const call = () => Promise.resolve(encodeFailure({ code, message }));
    return serveHrana({ method: "POST", path, body: new TextEncoder().encode(body) }, { call });
  }

  /** Returns null to close the connection. */
  async function handle(path: string, body: string): Promise<Reply | null> {
    if (path === "/fault") {
      const reply = { status: 200, body: `${matchCount}` };
      fault = JSON.parse(body);
      matchCount = 0;
      return reply;
    }
    if (fault === null || body === "") return forward(path, body);
    const { at, code, later } = fault;
    const hasFailed = matchCount > 0;
    const matches = new RegExp(at, "i").test(body) && !body.includes('"describe"');
    if (matches) matchCount += 1;
    if (hasFailed && later === "stopping") return STOPPING;
    if (hasFailed && later === "no_leader") return fail(path, body, "UNAVAILABLE");
    if (hasFailed || !matches) return forward(path, body);
    if (LOST_RESPONSES.includes(code)) await forward(path, body);
    if (code === "bad_gateway") return { status: 502, body: "{}" };
    return code === "disconnect" ? null : fail(path, body, code);
  }

  const server = createServer(async (request, response) => {
    const reply = await handle(request.url!, await text(request)).catch(() => null);
    if (reply === null) request.socket.destroy();
    else response.writeHead(reply.status, { "content-type": "application/json" }).end(reply.body);
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    [Symbol.dispose]: () => void server.close(),
  };
}
