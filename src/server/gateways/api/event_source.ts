/**
 * Reports the errors of a watch in a way that an `EventSource` survives.
 *
 * An `EventSource` reconnects after a stream ends, but closes permanently after any status other
 * than 200. A temporary error is therefore sent as a stream with one `problem` event. A permanent
 * error keeps its status, so that the client stops.
 *
 * @module
 */
import type { HttpExchange } from "../http/calls.ts";
import type { Problem } from "./problems.ts";
import { eventText } from "./watch_position.ts";

export const EVENTS_MEDIA = "text/event-stream";

/** The reconnection delay that the node asks for. */
const RETRY_MS = 1_000;

/** The delay before a rejected stream ends, for clients that ignore `retry` and reconnect at once. */
export const REJECTION_MS = 500;

type Request = Pick<HttpExchange, "method" | "path" | "header">;

/**
 * Returns the stream that replaces an error response, or null if the client gets the error's
 * status. An `EventSource` is recognized by `Accept` or, if it omits that, by `Last-Event-ID`.
 */
export function rejectionStream(request: Request, problem: Problem): string | null {
  if (problem.status !== 429 && problem.status !== 503) return null;
  if (request.method !== "GET" || !/^\/v1\/(?:watch|subscribe)(?:\/|$)/.test(request.path)) {
    return null;
  }
  const id = request.header("last-event-id");
  if (id === null && !request.header("accept")?.toLowerCase().includes(EVENTS_MEDIA)) return null;
  // By the standard, a stream whose first event has no id erases the client's last event id.
  return `retry: ${RETRY_MS}\n${eventText("problem", { ...id && { id }, data: problem.toJson() })}`;
}
