/**
 * Sends SQL over HTTPS without a retry or a time limit. `fetch` would cancel a long migration after
 * five minutes.
 *
 * @module
 */
import { readFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { request } from "node:https";
import { json } from "node:stream/consumers";
import type { Json } from "../../../../tests/e2e/kit/run_raft.ts";
import { HranaError } from "../../../../tests/e2e/kit/sql_cluster.ts";
import type { HttpCredentials } from "../../credentials.ts";

export interface HttpApi extends HttpCredentials {
  readonly url: string;
}

/** Stops at the first failure. Returns the first column of the last statement's rows. */
export async function runBatch(
  { url, authToken, caFile }: HttpApi,
  statements: readonly string[],
): Promise<string[]> {
  const steps = statements.map((sql, at) => ({
    stmt: { sql },
    condition: at === 0 ? null : { type: "ok", step: at - 1 },
  }));
  // A libSQL driver does not wrap a single statement in a batch.
  const work = steps.length === 1
    ? { type: "execute", stmt: steps[0]!.stmt }
    : { type: "batch", batch: { steps } };
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    const headers = { "content-type": "application/json", authorization: `Bearer ${authToken}` };
    const options = { method: "POST", headers, ca: readFileSync(caFile, "utf8") };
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
