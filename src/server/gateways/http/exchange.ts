/**
 * Helpers for plain (non-gRPC) requests and responses, shared by HTTP/1.1 and HTTP/2.
 *
 * @module
 */
import { toBytes } from "../../../base/checks.ts";
import { FRAME_BYTES_MAX } from "../../../base/limits.ts";
import { ByteBuilder } from "../../../wire/format/byte_builder.ts";
import type { GrpcListener, ResponseBody } from "./calls.ts";

const NO_BYTES = new Uint8Array(0);

export const HALF_CLOSED = "The client has closed its side of the connection";

export const NO_LISTENER: GrpcListener = {
  message: () => {},
  ended: () => {},
  cancelled: () => {},
  drained: () => {},
};

export class RequestBody {
  /** Chunks are copied, because a small view could keep a much larger buffer alive. */
  #firstChunk: Uint8Array = NO_BYTES;
  /** Created for the second chunk, because most bodies have at most one. */
  #builder: ByteBuilder | null = null;
  #outcome: Uint8Array | Error | null = null;
  #settle: (() => void) | null = null;

  /** An incomplete body counts twice, because its buffer grows by doubling. */
  get heldBytes(): number {
    const complete = this.#outcome instanceof Uint8Array ? this.#outcome.length : 0;
    return complete + this.#firstChunk.length + 2 * (this.#builder?.length ?? 0);
  }

  read(): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      this.#settle = (): void => {
        if (this.#outcome instanceof Error) reject(this.#outcome);
        else if (this.#outcome !== null) resolve(this.#outcome);
      };
      this.#settle();
    });
  }

  push(bytes: Uint8Array): void {
    if (this.#outcome !== null) return;
    if (
      this.#builder === null && this.#firstChunk.length === 0 && bytes.length <= FRAME_BYTES_MAX
    ) {
      this.#firstChunk = bytes.slice();
      return;
    }
    this.#builder ??= new ByteBuilder();
    this.#builder.append(this.#firstChunk);
    this.#firstChunk = NO_BYTES;
    this.#builder.append(bytes);
    if (this.#builder.length <= FRAME_BYTES_MAX) return;
    this.fail(`The request has more than ${FRAME_BYTES_MAX} bytes`);
  }

  end(): void {
    this.#setOutcome(this.#builder?.take() ?? this.#firstChunk);
  }

  /** Makes `read` reject, unless the body is already complete. */
  fail(reason: string): void {
    this.#setOutcome(new Error(reason));
  }

  #setOutcome(outcome: Uint8Array | Error): void {
    this.#outcome ??= outcome;
    this.#firstChunk = NO_BYTES;
    this.#builder = null;
    this.#settle?.();
  }
}

export function bodyChunks(body: ResponseBody): readonly Uint8Array[] {
  return typeof body === "string" || body instanceof Uint8Array ? [toBytes(body)] : body;
}

export function totalLength(chunks: readonly { readonly length: number }[]): number {
  return chunks.reduce((sum, { length }) => sum + length, 0);
}

export function splitTarget(target: string): [path: string, query: string] {
  const question = target.indexOf("?");
  return question < 0 ? [target, ""] : [target.slice(0, question), target.slice(question + 1)];
}
