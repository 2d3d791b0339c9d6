/**
 * Detects a SQL request whose parsing would block the node's event loop for too long.
 *
 * @module
 */
import { shapeOfJson } from "../../../base/json_shape.ts";

/** A valid request within the size limit stays below both limits. */
const DEPTH_MAX = 256;
const ITEMS_MAX = 2_000_000;
/** A body of this size is parsed quickly, whatever its shape. */
const UNCHECKED_BYTES_MAX = 4_096;

/** True if the JSON is nested too deeply or has too many items. It does not parse the JSON. */
export function isTooComplex(json: Uint8Array): boolean {
  if (json.length <= UNCHECKED_BYTES_MAX) return false;
  const { depth, itemCount } = shapeOfJson(json);
  return depth > DEPTH_MAX || itemCount > ITEMS_MAX;
}
