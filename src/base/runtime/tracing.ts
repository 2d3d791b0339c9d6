/** Publishes the requests of the library to a tracing channel, without their keys and values. */
import type { TracingChannel } from "node:diagnostics_channel";
import { diagnostics } from "./lazy_builtins.ts";

/** Undefined until the first request, and null if tracing is disabled. */
let channel: TracingChannel | null | undefined;

/** Keeps `node:diagnostics_channel` from being loaded, which would delay each CLI command. */
export function disableTracing(): void {
  channel = null;
}

/** Calls `send` and returns its outcome. Subscribers receive only the code of a failure. */
export function traceRequest<Outcome>(
  operation: "propose" | "query" | "sql",
  send: () => Promise<Outcome>,
): Promise<Outcome> {
  if (channel === undefined) channel = diagnostics.tracingChannel("raft:request");
  if (channel?.hasSubscribers !== true) return send();
  let outcome: Promise<Outcome>;
  // The channel publishes the result or the error, and both can contain the application's data.
  const sendRedacted = async (): Promise<void> => {
    outcome = Promise.try(send);
    await outcome.catch(({ code, applied }) => Promise.reject({ code, applied }));
  };
  return channel.tracePromise(sendRedacted, { operation }).then(() => outcome, () => outcome);
}
