/**
 * Detects a SQL request whose parsing would block the node's event loop for too long, or need more
 * memory than the node has admitted for a request of its size.
 *
 * @module
 */
import { shapeOfJson } from "../../../base/text/json_shape.ts";

/** A valid request within the size limit stays within all three limits. */
const DEPTH_MAX = 256;
const ITEMS_MAX = 2_000_000;
/** A parsed list or object needs up to 100 bytes, even if its text has only two. */
const BYTES_PER_CONTAINER_MIN = 8;
/** Packed arguments are denser, but a batch of `raft sql import` has fewer than this many. */
const UNCHECKED_CONTAINERS_MAX = 16_384;
/** A body of this size is parsed quickly, whatever its shape. */
const UNCHECKED_BYTES_MAX = 4_096;

/** True if the JSON is nested too deeply or has too many items. It does not parse the JSON. */
export function isTooComplex(json: Uint8Array): boolean {
  if (json.length <= UNCHECKED_BYTES_MAX) return false;
  const { depth, itemCount, containerCount } = shapeOfJson(json);
  const isTooDense =
    containerCount > UNCHECKED_CONTAINERS_MAX + json.length / BYTES_PER_CONTAINER_MIN;
  return depth > DEPTH_MAX || itemCount > ITEMS_MAX || isTooDense;
}
