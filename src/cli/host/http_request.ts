/**
 * A minimal HTTP client. It avoids `fetch`, to which each runtime passes certificates differently.
 *
 * @module
 */
import * as http from "node:http";
import * as https from "node:https";
import { joinAddress } from "../../base/address.ts";
import type { HttpReply, HttpRequestOptions } from "../../base/runtime/process.ts";
import { NetworkError } from "../../base/runtime/runtime.ts";
import { networkError } from "../../adapters/system_error.ts";

/** Rejects with a `NetworkError`. The code is `EMSGSIZE` if the body exceeds `bytesMax`. */
export function requestHttp(options: HttpRequestOptions): Promise<HttpReply> {
  const { host, port, path, body, headers = {}, tls, timeoutMs, bytesMax } = options;
  const { ca, certificate: cert, key } = tls ?? {};
  const pems = { ...(ca && { ca }), ...(cert && { cert }), ...(key && { key }) };
  const where = joinAddress({ host, port });
  return new Promise((resolve, reject) => {
    const fail = (error: Error): void => {
      clearTimeout(timer);
      request.destroy();
      reject(networkError(`No response from "${where}"`, error));
    };
    const timer = setTimeout(() => {
      fail(new NetworkError("ETIMEDOUT", `"${where}" did not respond within ${timeoutMs} ms`));
    }, timeoutMs);
    const method = body === undefined ? "GET" : "POST";
    const target = { host, port, path, method, headers, ...pems };
    const request = (tls === undefined ? http : https).request(target, (response) => {
      const chunks: Uint8Array[] = [];
      let bytes = 0;
      response.on("data", (chunk: Uint8Array) => {
        bytes += chunk.length;
        if (bytes > bytesMax) {
          return fail(new NetworkError("EMSGSIZE", "The response is too large"));
        }
        chunks.push(chunk);
      });
      response.on("error", fail);
      response.on("end", () => {
        clearTimeout(timer);
        const text = new TextDecoder().decode(Buffer.concat(chunks));
        resolve({ status: response.statusCode ?? 0, text });
      });
    });
    request.on("error", fail);
    request.end(body);
  });
}
