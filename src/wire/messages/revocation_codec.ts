/**
 * Encodes the cluster's revocation list, for configurations and for the client protocol.
 *
 * @module
 */
import type { Revocation } from "../../base/types.ts";
import { type FieldEncoding, id, list, text } from "../format/struct_codec.ts";

export const REVOCATION_LIST: FieldEncoding<readonly Revocation[]> = list<Revocation>({
  id: text,
  name: text,
  source: id,
});
