/**
 * The faults in what a client sends, by the numbers of RFC 9113, section 7.
 *
 * @module
 */
import type { LimitName } from "../../../../core/observability/limit_reports.ts";

/** The numbers that GOAWAY and RST_STREAM carry. */
export const ErrorCode = {
  noError: 0,
  protocol: 1,
  internal: 2,
  flowControl: 3,
  streamClosed: 5,
  frameSize: 6,
  refusedStream: 7,
  cancel: 8,
  compression: 9,
  enhanceYourCalm: 11,
} as const;

/** One of them. */
export type ErrorCode = typeof ErrorCode[keyof typeof ErrorCode];

/** Ends the whole connection: its state cannot be trusted any more, or it takes too much. */
export class Http2Error extends Error {
  /** Stable, also where class names are minified. */
  override readonly name = "Http2Error";
  /** For GOAWAY. */
  readonly code: ErrorCode;
  /** The limit that the client has met, or null where it breaks the protocol. */
  readonly limit: LimitName | null;

  /** Creates the error; the client is told `message`. */
  constructor(code: ErrorCode, message: string, limit: LimitName | null = null) {
    super(message);
    this.code = code;
    this.limit = limit;
  }
}

/** A connection error of type PROTOCOL_ERROR. */
export function protocolError(message: string): Http2Error {
  return new Http2Error(ErrorCode.protocol, message);
}
