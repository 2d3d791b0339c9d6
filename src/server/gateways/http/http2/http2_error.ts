/**
 * HTTP/2 error codes and connection errors (RFC 9113, section 7).
 *
 * @module
 */
import type { LimitName } from "../../../../core/driver/limit_reports.ts";

/** Error codes for GOAWAY and RST_STREAM frames. */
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

export type ErrorCode = typeof ErrorCode[keyof typeof ErrorCode];

/** Closes the whole connection, because the client violated the protocol or exceeded a limit. */
export class Http2Error extends Error {
  override readonly name = "Http2Error";
  readonly code: ErrorCode;
  /** The limit that the client exceeded, or null for a protocol violation. */
  readonly limit: LimitName | null;

  /** `code` and `message` are sent in the GOAWAY frame. */
  constructor(code: ErrorCode, message: string, limit: LimitName | null = null) {
    super(message);
    this.code = code;
    this.limit = limit;
  }
}

export function protocolError(message: string): Http2Error {
  return new Http2Error(ErrorCode.protocol, message);
}
