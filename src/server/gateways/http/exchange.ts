/**
 * The parts of a request that is no call of gRPC, and of its answer, which are the same in both
 * versions of HTTP.
 *
 * @module
 */
import { toBytes } from "../../../base/checks.ts";
import { FRAME_BYTES_MAX } from "../../../base/limits.ts";
import { ByteBuilder } from "../../../core/wire/format/byte_builder.ts";
import type { AnswerBody, GrpcListener } from "./calls.ts";

/** Who hears of a request before somebody listens. */
export const NOBODY: GrpcListener = {
  message: () => {},
  ended: () => {},
  cancelled: () => {},
  drained: () => {},
};

/** What is sent with a request, put together as it comes. */
export class RequestBody {
  /** A copy: a piece of a few bytes may be a part of many more, which would stay with it. */
  readonly #builder = new ByteBuilder();
  /** What became of it, when that is known. */
  #outcome: Uint8Array | Error | null = null;
  #settle: (() => void) | null = null;

  /** About what it takes in memory: one that goes on has twice the room that it needs. */
  get heldBytes(): number {
    const whole = this.#outcome instanceof Uint8Array ? this.#outcome.length : 0;
    return whole + 2 * this.#builder.length;
  }

  /** All of it; rejects where that is too much, or the client is gone. */
  read(): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      this.#settle = (): void => {
        if (this.#outcome instanceof Error) reject(this.#outcome);
        else if (this.#outcome !== null) resolve(this.#outcome);
      };
      this.#settle();
    });
  }

  /** A piece has come. */
  push(bytes: Uint8Array): void {
    if (this.#outcome !== null) return;
    this.#builder.append(bytes);
    if (this.#builder.length <= FRAME_BYTES_MAX) return;
    this.fail(`The request has more than ${FRAME_BYTES_MAX} bytes`);
  }

  /** Nothing follows. */
  end(): void {
    this.#conclude(this.#builder.take());
  }

  /** The rest will not come, or is not wanted. */
  fail(reason: string): void {
    this.#builder.take();
    this.#conclude(new Error(reason));
  }

  /** The first word counts. */
  #conclude(outcome: Uint8Array | Error): void {
    this.#outcome ??= outcome;
    this.#settle?.();
  }
}

/** The bytes of an answer, in order. */
export function bodyPieces(body: AnswerBody): readonly Uint8Array[] {
  return typeof body === "string" || body instanceof Uint8Array ? [toBytes(body)] : body;
}

/** How many bytes there are in all. */
export function lengthOf(pieces: readonly Uint8Array[]): number {
  return pieces.reduce((sum, { length }) => sum + length, 0);
}

/** The path of a request, and what stands behind the question mark. */
export function splitTarget(target: string): [path: string, query: string] {
  const question = target.indexOf("?");
  return question < 0 ? [target, ""] : [target.slice(0, question), target.slice(question + 1)];
}
