/**
 * Adapts the pages of a node to the Fetch API, so that an application can serve them from its own
 * HTTP server.
 *
 * @module
 */
import { TEXT_TYPE } from "../gateways/http/calls.ts";
import {
  authorizationOf,
  failurePage,
  originFields,
  type Page,
  pageHeaders,
  type PageServerOptions,
  WRONG_METHOD,
} from "./page_server.ts";

interface FetchOptions extends Pick<PageServerOptions, "respond"> {
  /** Empty, or a path without a trailing slash. */
  readonly basePath: string;
}

/** Serves a request for one of the node's pages, as a `fetch` handler does. */
export async function fetchPage(request: Request, options: FetchOptions): Promise<Response> {
  const page = await pageFor(request, options).catch(failurePage);
  const headers = { ...pageHeaders(page), "content-type": page.contentType };
  const body = request.method === "HEAD" ? null : page.body as string;
  return new Response(body, { status: page.status, headers });
}

async function pageFor(request: Request, { respond, basePath }: FetchOptions): Promise<Page> {
  if (request.method !== "GET" && request.method !== "HEAD") return WRONG_METHOD;
  const { pathname, search } = new URL(request.url);
  // The live page uses relative URLs, which need the trailing slash.
  if (pathname === basePath) {
    return { status: 308, contentType: TEXT_TYPE, body: "", headers: { location: `${basePath}/` } };
  }
  if (!pathname.startsWith(`${basePath}/`)) {
    const body = `Not found. The pages of this node are under ${basePath}/\n`;
    return { status: 404, contentType: TEXT_TYPE, body };
  }
  const authorization = authorizationOf((name) => request.headers.get(name));
  return await respond(pathname.slice(basePath.length), {
    authorization,
    query: search.slice(1),
    signal: request.signal,
    ...originFields((name) => request.headers.get(name)),
  });
}
