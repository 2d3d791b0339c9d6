/**
 * Reads the current revision of the key-value store with a query that every client is allowed to
 * make.
 *
 * @module
 */
import { InvalidRequestError, ProtocolError } from "../../base/errors.ts";
import type { Index } from "../../base/types.ts";
import { decodeKvResult, encodeKvQuery } from "../../wire/key_value/kv_codec.ts";
import type { CommandContext } from "../command.ts";
import { readOptions } from "../key_value_requests.ts";

/**
 * Reads the current revision of the key-value store. `index` is the log index of the read. Both
 * values are 0 for another state machine.
 */
export async function lastRevision(
  context: CommandContext,
): Promise<{ readonly revision: Index; readonly index: Index }> {
  // Every client may query a nonexistent lease, and the response includes the revision.
  const query = encodeKvQuery({ type: "lease", leaseId: 0, after: new Uint8Array(0), limit: 0 });
  const cluster = await context.cluster();
  try {
    const { result, index } = await cluster.query(query, readOptions(context));
    const response = decodeKvResult(result);
    if (response.type === "leaseNotFound") return { revision: response.revision, index };
  } catch (error) {
    if (!(error instanceof ProtocolError || error instanceof InvalidRequestError)) throw error;
  }
  return { revision: 0, index: 0 };
}
