/**
 * The probes of the API port. A load balancer needs no certificate and no known host name to read
 * their status. A node also serves them while it starts.
 *
 * @module
 */
import { type HttpResponse, JSON_TYPE } from "../http/calls.ts";
import type { Http1Exchange } from "../http/http1/http1_exchange.ts";
import { healthPage, type ProbedNode, readinessPage } from "../probe_pages.ts";
import { PASSIVE_HEADER_LINES } from "./browser_guard.ts";
import { Problem, PROBLEM_TYPE } from "./problems.ts";
import { JSON_MEDIA, type ResponseDescription } from "./route.ts";

export interface Probe {
  readonly operationId: string;
  readonly summary: string;
  readonly responses: Readonly<Record<number, ResponseDescription>>;
  readonly page: (node: ProbedNode) => HttpResponse;
}

/** The probes by their path. */
export const PROBES: ReadonlyMap<string, Probe> = new Map([
  ["/health", {
    operationId: "getHealth",
    summary: "Check whether this node serves clients, for a load balancer",
    responses: {
      200: { description: "The node serves clients.", media: JSON_MEDIA },
      503: { description: "The node cannot serve clients.", media: JSON_MEDIA },
    },
    page: healthPage,
  }],
  ["/readyz", {
    operationId: "getReadiness",
    summary: "Check whether this node has started and caught up, with or without a leader",
    responses: {
      200: { description: "The node is ready.", media: "text/plain" },
      503: { description: "The reason why the node is not ready.", media: "text/plain" },
    },
    page: readinessPage,
  }],
]);

/**
 * Replaces a JSON body with an empty object. The health document names the members, so a client
 * that the API would reject does not get it.
 */
export function withoutDetails(page: HttpResponse): HttpResponse {
  return page.contentType === JSON_TYPE ? { ...page, body: "{}\n" } : page;
}

/** Responds to a probe with `page`, or with an error unless the method is GET or HEAD. */
export function serveProbe(exchange: Http1Exchange, page: HttpResponse): void {
  const { method, path } = exchange;
  const isAllowed = method === "GET" || method === "HEAD";
  exchange.dropBody();
  exchange.addHeaders(isAllowed ? {} : { allow: "GET, HEAD" }, PASSIVE_HEADER_LINES);
  if (isAllowed) return exchange.respond(page.status, page.contentType, page.body);
  const problem = new Problem("method_not_allowed", `Cannot use ${method} on ${path}`);
  exchange.respond(problem.status, PROBLEM_TYPE, `${problem.toJson()}\n`);
}
