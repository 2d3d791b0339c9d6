/**
 * The content of a file as a stream whose length is known in advance.
 *
 * @module
 */
import { joinBytes } from "../../base/bytes.ts";
import { SNAPSHOT_SEND_BYTES_MAX } from "../../base/limits.ts";
import { nextTurn } from "../../base/runtime/next_turn.ts";
import type { Clock } from "../../base/runtime/runtime.ts";

export interface FileContent {
  readonly totalBytes: number;
  readonly chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>;
}

export function contentOf(bytes: Uint8Array): FileContent {
  return { totalBytes: bytes.length, chunks: [bytes] };
}

export async function readWhole({ chunks }: FileContent): Promise<Uint8Array> {
  const parts: Uint8Array[] = [];
  for await (const chunk of chunks) parts.push(chunk);
  return joinBytes(parts);
}

/** Yields one small slice in each turn, so that the consumer does not block the event loop. */
export async function* inSlices(
  chunks: FileContent["chunks"],
  clock: Pick<Clock, "defer">,
): AsyncGenerator<Uint8Array, void> {
  for await (const chunk of chunks) {
    for (let at = 0; at < chunk.length; at += SNAPSHOT_SEND_BYTES_MAX) {
      yield chunk.subarray(at, at + SNAPSHOT_SEND_BYTES_MAX);
      await nextTurn(clock);
    }
  }
}

/** Requests the next item while the consumer handles the current one. */
export async function* oneAhead<Item>(
  items: AsyncGenerator<Item, void>,
): AsyncGenerator<Item, void> {
  try {
    let next = items.next();
    for (let item = await next; !item.done; item = await next) {
      next = items.next();
      // The request can fail before it is awaited.
      next.catch(() => {});
      yield item.value;
    }
  } finally {
    await items.return();
  }
}

/**
 * Yields the content in parts of `bytesMax` bytes, of which the last may be shorter. The last part
 * is yielded only after the content has ended without an error. The buffers are reused in turn, so
 * each part is valid only until `bufferCount` further parts have been requested.
 */
export async function* inParts(
  { chunks, totalBytes }: FileContent,
  bytesMax: number,
  bufferCount = 1,
): AsyncGenerator<Uint8Array, void> {
  const bytes = Math.max(1, Math.min(bytesMax, totalBytes));
  const buffers: Uint8Array[] = [];
  let number = 0;
  const nextBuffer = (): Uint8Array => buffers[number++ % bufferCount] ??= new Uint8Array(bytes);
  let part = nextBuffer();
  let filled = 0;
  for await (const chunk of chunks) {
    for (let at = 0; at < chunk.length;) {
      if (filled === bytes) {
        yield part;
        part = nextBuffer();
        filled = 0;
      }
      const taken = chunk.subarray(at, at + bytes - filled);
      part.set(taken, filled);
      filled += taken.length;
      at += taken.length;
    }
  }
  yield part.subarray(0, filled);
}
