/**
 * The items of a repeated field, already encoded in binary chunks. A message that contains them can
 * be sent to any number of clients without copying the items again. Each chunk is an encoded
 * message that has only this field.
 *
 * @module
 */

export class EncodedItems<Item> {
  /** The chunks are shared and must not be modified. */
  readonly chunks: readonly Uint8Array[];
  /** Phantom field for type inference; never set. */
  declare readonly holds?: Item;

  constructor(chunks: readonly Uint8Array[]) {
    this.chunks = chunks;
  }
}
