/**
 * The log text for an error that ended a connection while the node was reading from it.
 *
 * @module
 */
import { ProtocolError } from "../../base/errors.ts";
import { ForeignBytesError } from "./format/frame.ts";
import { RefusedByDialerError } from "./messages/hello_codec.ts";

/** A decoder's message names only the defect, so this adds that the sender caused it. */
export function describeReceiveFailure(error: Error): string {
  const explainsItself = error instanceof ForeignBytesError ||
    error instanceof RefusedByDialerError;
  if (explainsItself || !(error instanceof ProtocolError)) return error.message;
  return `The other side sent malformed data (${error.message}). ` +
    "If this repeats, check which program and version runs there";
}
