/**
 * Rejects a new request for typed state if parsing it could exhaust the node's memory. Commands in
 * the log are not checked, because every node must apply them.
 *
 * @module
 */
import {
  InvalidRequestError,
  OverloadedError,
  type RaftError,
  TooLargeError,
} from "../../../base/errors.ts";
import { shapeOfJson } from "../../../base/text/json_shape.ts";
import { type MemoryBudgets, SMALL_MESSAGE_BYTES } from "../../../base/runtime/memory_budgets.ts";
import { formatSize } from "../../../base/text/units.ts";
import type { Store } from "../../state_machine/store.ts";

/** A value may have 200 levels, and each level of a `Map` takes three levels of JSON. */
const DEPTH_MAX = 1_000;

/** The peak memory of one value, which is parsed, decoded and validated. */
const ITEM_BYTES = 192;

export function requestShapeError(
  request: Uint8Array,
  { stamping }: Pick<Store, "stamping">,
  budgets: MemoryBudgets,
): RaftError | null {
  const isTyped = stamping !== null;
  if (request.length <= SMALL_MESSAGE_BYTES || !isTyped) return null;
  const { depth, itemCount } = shapeOfJson(request);
  if (depth > DEPTH_MAX) {
    return new InvalidRequestError(`The request is nested too deeply: it has ${depth} levels`);
  }
  const bytes = ITEM_BYTES * itemCount;
  if (budgets.fits("parsedRequest", bytes)) return null;
  const message = `A request with ${itemCount} values does not fit within the node's memory ` +
    `limit of ${formatSize(budgets.limitBytes)}`;
  const fix = ["split it into smaller requests, or raise the node's memory limit"];
  const mayFitLater = bytes <= budgets.bytesMax("parsedRequest");
  return mayFitLater ? new OverloadedError(message, { fix }) : new TooLargeError(message, { fix });
}
