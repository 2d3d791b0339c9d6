/**
 * Sends the notifications of a watch as a response with Server-Sent Events.
 *
 * @module
 */
import type { QueryFreshness } from "../../../wire/messages/client_messages.ts";
import type { BodyPart } from "../http/calls.ts";
import { EVENTS_MEDIA } from "./event_source.ts";
import type { Problem } from "./problems.ts";
import type { RouteCall } from "./route.ts";
import { eventText } from "./watch_position.ts";

/** Clients ignore this line. */
const COMMENT = ":\n\n";

/**
 * Marks a request as a stream, so that a stopping node refuses it instead of waiting for it. A route
 * needs this only if it waits for the cluster before it calls `streamWatch`.
 */
export function markAsStream({ exchange }: RouteCall, cancelled: () => void = () => {}): void {
  exchange.isLongLived = true;
  exchange.listen({ cancelled, drained: () => {}, filler: COMMENT });
}

/**
 * Resolves after the stream has ended. Rejects if the watch fails before the response starts.
 *
 * @param eventsOf Returns the text for a notification, a problem that ends the stream, or null.
 */
export async function streamWatch(
  call: RouteCall,
  request: { readonly watch: Uint8Array; readonly freshness: QueryFreshness },
  eventsOf: (notification: Uint8Array) => BodyPart[] | Problem | null,
): Promise<null> {
  const { cluster, exchange, responseHeaders } = call;
  // Reverse proxies such as nginx would otherwise delay the events.
  responseHeaders["x-accel-buffering"] = "no";
  let cancel = (): void => {};
  return await new Promise<null>((resolve, reject) => {
    const failed = (problem: Problem): void => {
      if (exchange.state !== "streaming") return reject(problem);
      exchange.write(eventText("problem", { data: problem.toJson() }));
      resolve(null);
    };
    markAsStream(call, () => resolve(null));
    const opened = cluster.watch(request, {
      get canAcceptMore(): boolean {
        return exchange.canAcceptMore;
      },
      notify(bytes) {
        const events = eventsOf(bytes);
        if (events === null) return;
        if (!Array.isArray(events)) return failed(events);
        exchange.beginStream(200, EVENTS_MEDIA);
        exchange.write(events);
        if (exchange.method === "HEAD") resolve(null);
      },
      keepAlive() {
        if (exchange.canAcceptMore) exchange.write(COMMENT);
      },
      failed,
    });
    cancel = opened.cancel;
    opened.started.catch(reject);
  }).finally(() => {
    // This runs outside the node's callbacks, which must not open or cancel watches. Ending the
    // response can start a pipelined request.
    cancel();
    exchange.end();
  });
}
