/**
 * The interface that opens watches: a client, or a session of one.
 *
 * @module
 */
import { InvalidRequestError } from "../base/errors.ts";
import type { RaftError } from "../base/errors.ts";
import type { Bytes } from "../base/types.ts";
import type { ProcessHold } from "./pending/process_hold.ts";
import type { Proposer, QueryOptions } from "./proposer.ts";

/** Who reads a watch, and knows how far it has been told. */
export interface WatchReader {
  /** What to ask the state machine of the next node for. */
  request(): Uint8Array;
  /** A node told something. */
  told(result: Bytes): void;
  /** That node tells nothing more; another one is looked for. */
  lost(): void;
  /** The watch has ended, for a reason that no other node can mend. */
  failed(error: RaftError): void;
}

/** A watch that nodes are asked to tell, one after another. */
export interface OpenWatch {
  /** Whom to tell that somebody waits for news, so that the process lives. */
  readonly processHold: ProcessHold;
  /** Has its reader be told how far it is, where the node has said that to all watches at once. */
  catchUp(): void;
  /** Ends it; its reader hears nothing any more. */
  close(): void;
}

/** Has a node tell a watch, and others after it, until the watch is closed or fails. */
export type WatchOpener = (reader: WatchReader, options: QueryOptions) => OpenWatch;

/** Where a client begins watches. A symbol, as a program may have proposers of its own. */
export const openWatch: unique symbol = Symbol.for("raft.openWatch");

/** How a client begins watches. */
export function watchOpenerOf(
  client: Proposer & { readonly [openWatch]?: WatchOpener },
): WatchOpener {
  const open = client[openWatch];
  if (open !== undefined) return (reader, options) => open.call(client, reader, options);
  throw new InvalidRequestError(
    "Cannot watch with this client: expected a RaftClient, a Session or a Raft",
  );
}
