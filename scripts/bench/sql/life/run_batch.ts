/**
 * Sends SQL over HTTP without a retry or a time limit. `fetch` would cancel a long migration after
 * five minutes.
 *
 * @module
 */
import { type IncomingMessage, request } from "node:http";
import { json } from "node:stream/consumers";
import type { Json } from "../../../../tests/e2e/kit/run_raft.ts";
import { HranaError } from "../../../../tests/e2e/kit/sql_cluster.ts";

/** Stops at the first failure. Returns the first column of the last statement's rows. */
export async function runBatch(url: string, statements: readonly string[]): Promise<string[]> {
  const steps = statements.map((sql, at) => ({
    stmt: { sql },
    condition: at === 0 ? null : { type: "ok", step: at - 1 },
  }));
  // A libSQL driver does not wrap a single statement in a batch.
  const work = steps.length === 1
    ? { type: "execute", stmt: steps[0]!.stmt }
    : { type: "batch", batch: { steps } };
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    const options = { method: "POST", headers: { "content-type": "application/json" } };
    request(`${url}/v2/pipeline`, options, resolve).on("error", reject)
      .end(JSON.stringify({ requests: [work, { type: "close" }] }));
  });
  const body: Json = await json(response);
  if (response.statusCode !== 200) throw new HranaError(body);
  const [outcome] = body.results;
  const error = outcome.error ?? outcome.response.result.step_errors?.find(Boolean);
  if (error !== undefined) throw new HranaError(error);
  const { result } = outcome.response;
  return (result.step_results?.at(-1) ?? result).rows.map(([first]: Json[]) => first.value);
}
