/**
 * What a request over HTTP is answered with.
 *
 * @module
 */
import { toBytes } from "../../checks.ts";
import type { BytesOrText } from "../../types.ts";

/** A text, bytes, or bytes in pieces: one long piece would have to be put together first. */
export type AnswerBody = BytesOrText | readonly Uint8Array[];

/** The bytes of a body, in order. */
export function bodyPieces(body: AnswerBody): readonly Uint8Array[] {
  return typeof body === "string" || body instanceof Uint8Array ? [toBytes(body)] : body;
}

/** How many bytes there are in all. */
export function lengthOf(pieces: readonly Uint8Array[]): number {
  return pieces.reduce((sum, { length }) => sum + length, 0);
}
