/**
 * Items of a list in binary form, in pieces: a message with them is written without another copy of
 * what is long, and to any number of clients. Each piece is a message that has the list alone.
 *
 * @module
 */

export class EncodedItems<Item> {
  /** In order. Nobody writes to these bytes. */
  readonly pieces: readonly Uint8Array[];
  /** Never there: it has the compiler know what the items are. */
  declare readonly holds?: Item;

  /** Takes what `encodeMessage` has made of each part of the list. */
  constructor(pieces: readonly Uint8Array[]) {
    this.pieces = pieces;
  }
}
