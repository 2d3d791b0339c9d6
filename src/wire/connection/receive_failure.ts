/**
 * Formats the log message for an error that closed a connection while the node was reading from it.
 *
 * @module
 */
import { ProtocolError } from "../../base/errors.ts";
import { ForeignBytesError } from "../format/frame.ts";
import { RefusedByDialerError } from "../messages/hello_codec.ts";

/**
 * Returns the text to report for an error in receiving a message. A decoder error describes only
 * the malformed data, so this function adds who sent that data.
 */
export function describeReceiveFailure(error: Error): string {
  const explainsItself = error instanceof ForeignBytesError ||
    error instanceof RefusedByDialerError;
  if (explainsItself || !(error instanceof ProtocolError)) return error.message;
  return `The other side sent malformed data (${error.message}). ` +
    "If this repeats, check which program and version runs there";
}
