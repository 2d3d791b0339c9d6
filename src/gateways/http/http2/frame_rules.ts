/**
 * What frames must be by themselves (RFC 9113, section 6), whatever came before them.
 *
 * @module
 */
import { counted } from "../../../counted.ts";
import { Flag, type Frame, FrameType } from "./frames.ts";
import { ErrorCode, Http2Error } from "./http2_error.ts";

interface Rule {
  /** Whether it is about a stream, or about the connection; null for either. */
  readonly isOfStream: boolean | null;
  /** Whether a frame may carry so many bytes. */
  readonly fits: (bytes: number) => boolean;
}

const ofStream = (fits: Rule["fits"]): Rule => ({ isOfStream: true, fits });
const ofConnection = (fits: Rule["fits"]): Rule => ({ isOfStream: false, fits });
const anyBytes = (): boolean => true;

const rules: Readonly<Record<number, Rule>> = {
  [FrameType.data]: ofStream(anyBytes),
  [FrameType.headers]: ofStream(anyBytes),
  [FrameType.priority]: ofStream((bytes) => bytes === 5),
  [FrameType.resetStream]: ofStream((bytes) => bytes === 4),
  [FrameType.settings]: ofConnection((bytes) => bytes % 6 === 0),
  [FrameType.ping]: ofConnection((bytes) => bytes === 8),
  [FrameType.goAway]: ofConnection((bytes) => bytes >= 8),
  [FrameType.windowUpdate]: { isOfStream: null, fits: (bytes) => bytes === 4 },
  [FrameType.continuation]: ofStream(anyBytes),
};

/** Throws an {@linkcode Http2Error} where a frame cannot be right. Unknown types always are. */
export function checkFrame({ type, streamId, start, end }: Frame): void {
  if (type === FrameType.pushPromise) {
    throw new Http2Error(ErrorCode.protocol, "A client cannot promise an answer");
  }
  const rule = rules[type];
  if (rule === undefined) return;
  if (rule.isOfStream !== null && rule.isOfStream !== (streamId !== 0)) {
    throw new Http2Error(ErrorCode.protocol, `A frame of type ${type} has the stream ${streamId}`);
  }
  if (!rule.fits(end - start)) {
    const size = counted(end - start, "byte");
    throw new Http2Error(ErrorCode.frameSize, `A frame of type ${type} has ${size}`);
  }
}

/** Leaves out what only makes a frame longer, and the priority, which means nothing any more. */
export function unpad(frame: Frame): void {
  const { flags, bytes, start } = frame;
  if ((flags & Flag.padded) !== 0) {
    frame.start += 1;
    frame.end -= start < frame.end ? bytes[start]! : 0;
  }
  if ((flags & Flag.priority) !== 0 && frame.type === FrameType.headers) frame.start += 5;
  if (frame.start <= frame.end) return;
  throw new Http2Error(ErrorCode.protocol, "A frame is shorter than its padding");
}
