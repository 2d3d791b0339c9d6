/**
 * A client for one bucket on an S3-compatible server. It adds checksums, signs requests and retries
 * failures. The signing library, aws4fetch, is loaded lazily on the first request.
 *
 * @module
 */
import { NotFoundError } from "../../../base/errors.ts";
import {
  S3_ATTEMPTS_MAX,
  S3_BACKOFF_MS_MAX,
  S3_OUTAGE_MS_MAX,
  S3_RESPONSE_BYTES_MAX,
  S3_THROTTLED_MS_MAX,
} from "../../../base/limits.ts";
import type { EnvironmentProxy } from "../../../base/runtime/fetch_behavior.ts";
import { md5Base64 } from "../../../base/crypto/md5.ts";
import { pause } from "../../../base/runtime/pause.ts";
import { NetworkError, type Random } from "../../../base/runtime/runtime.ts";
import { type ByteRange, type OpenOptions, throwIfAborted } from "../destination/destination.ts";
import type { S3Credentials } from "./s3_credentials.ts";
import {
  isThrottled,
  isUnexplainedNotFound,
  rejectionError,
  unreachableError,
} from "./s3_errors.ts";
import { type ExchangeOptions, type S3Response, sendS3Request } from "./s3_exchange.ts";

export interface S3Options extends ExchangeOptions {
  /** Has no trailing slash. */
  readonly bucketUrl: string;
  readonly region: string;
  /** Called for each attempt, so that credentials can be rotated without a restart. */
  readonly credentials: () => Promise<S3Credentials>;
  readonly random: Random;
  /** The HTTP proxy that the runtime uses. Used only in error messages. */
  readonly proxy: EnvironmentProxy | null;
}

export interface S3Call {
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  /** Empty for a request on the bucket itself. */
  readonly key: string;
  readonly query?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
  readonly range?: ByteRange;
  /** Null for a cleanup request, which is sent even after an abort and is not retried. */
  readonly signal: AbortSignal | null;
  /**
   * Called after a 404 that is not S3's own error, because some proxies replace the body of every
   * error. Returns true if S3 confirms in another way that the object does not exist.
   */
  readonly confirmMissing?: () => Promise<boolean>;
}

interface S3AttemptFailure {
  readonly error: Error;
  /** Null unless the server is throttling requests. 0 if the server sent no Retry-After header. */
  readonly retryAfterMs: number | null;
  /** False if the server does not support the request, so that waiting cannot help. */
  readonly mayBeOutage: boolean;
}

type HeaderValues = Readonly<Record<string, string>>;

/** The maximum backoff before the first retry. It doubles with each attempt. */
const RETRY_MS = 250;

const ERROR_LENGTH_MAX = 200;

const NOT_IMPLEMENTED = 501;

export class S3Client {
  readonly #options: S3Options;
  readonly #host: string;
  /** Until a request has succeeded, a failure more likely means a wrong endpoint than an outage. */
  #hasSucceeded = false;

  constructor(options: S3Options) {
    this.#options = options;
    this.#host = new URL(options.bucketUrl).host;
  }

  /** @throws {RaftError} If the request does not succeed, even after retries. */
  async call(call: S3Call, { failsFast = false }: OpenOptions = {}): Promise<S3Response> {
    const { clock, random } = this.#options;
    const { signal } = call;
    const headers = await this.#unsignedHeaders(call);
    let failures = 0;
    let throttledMs = 0;
    let outageDeadlineMs: number | undefined;
    for (let attempt = 0;; attempt += 1) {
      const result = await this.#attempt(call, headers);
      if (!("error" in result)) {
        this.#hasSucceeded = true;
        return result;
      }
      const { error, retryAfterMs, mayBeOutage } = result;
      if (signal === null) throw error;
      throwIfAborted(signal);
      if (!(error instanceof NetworkError)) throw error;
      // Jitter prevents the nodes of a cluster from retrying at the same time.
      const jitter = 1 - random.uint32() / 2 ** 33;
      let delayMs = Math.ceil(jitter * Math.min(RETRY_MS * 2 ** attempt, S3_BACKOFF_MS_MAX));
      if (retryAfterMs === null) {
        failures += 1;
        outageDeadlineMs ??= clock.nowMs() + S3_OUTAGE_MS_MAX;
        const waitsForOutage = mayBeOutage && this.#hasSucceeded && !failsFast;
        const hasTimeLeft = waitsForOutage && clock.nowMs() < outageDeadlineMs;
        if (failures >= S3_ATTEMPTS_MAX && !hasTimeLeft) throw error;
      } else {
        if (throttledMs >= S3_THROTTLED_MS_MAX || retryAfterMs > S3_THROTTLED_MS_MAX) throw error;
        delayMs = Math.max(delayMs, retryAfterMs);
        throttledMs += delayMs;
      }
      await pause(delayMs, { clock, signal });
    }
  }

  async #attempt(call: S3Call, unsigned: HeaderValues): Promise<S3Response | S3AttemptFailure> {
    const { clock, proxy } = this.#options;
    const { method, body = null, range, signal } = call;
    const credentials = await this.#options.credentials();
    const { url, headers } = await this.#sign(call, { headers: unsigned, credentials });
    if (signal !== null) throwIfAborted(signal);
    const responseBytesMax = Math.max(S3_RESPONSE_BYTES_MAX, range?.bytes ?? 0);
    const failed = {
      host: this.#host,
      proxy,
      bodyBytes: body?.length ?? 0,
      isEndpointProven: this.#hasSucceeded,
    };
    let response: S3Response;
    try {
      const request = { url, method, headers, body, responseBytesMax, signal };
      response = await sendS3Request(request, this.#options);
    } catch (error) {
      const { code, message } = error as NetworkError;
      const reason = withoutSecrets(message, credentials);
      return {
        error: unreachableError({ code, reason }, failed),
        retryAfterMs: null,
        mayBeOutage: code !== "EMSGSIZE",
      };
    }
    const { status } = response;
    // Completing a multipart upload can fail with status 200 and an error in the body.
    const hasFailed = method === "POST" && xmlElements(responseText(response), "Error").length > 0;
    if (status < 300 && !hasFailed) return response;
    const [code = "", detail = ""] = ["Code", "Message"]
      .map((name) => xmlText(responseText(response), name));
    // Only an empty object lacks a range that starts at 0.
    if (code === "InvalidRange" && range?.offset === 0) {
      return { ...response, body: new Uint8Array() };
    }
    const summary = withoutSecrets(
      `${status} ${code}${detail && `: ${detail}`}`.trim(),
      credentials,
    );
    const rejection = { status, code, summary };
    const error = rejectionError(rejection, failed);
    const isMissing = isUnexplainedNotFound(rejection) && await call.confirmMissing?.();
    return {
      error: isMissing ? new NotFoundError(error.message) : error,
      retryAfterMs: isThrottled(rejection) ? retryAfterMsOf(response, clock.wallMs()) : null,
      mayBeOutage: status !== NOT_IMPLEMENTED,
    };
  }

  /** Returns the headers that are the same in every attempt. */
  async #unsignedHeaders(
    { method, body = new Uint8Array(), range }: S3Call,
  ): Promise<HeaderValues> {
    const [sum, md5] = await Promise.all([
      crypto.subtle.digest("SHA-256", body as BufferSource),
      // S3 Object Lock requires Content-MD5 or an x-amz-checksum-* header. More servers support
      // Content-MD5.
      method === "PUT" ? md5Base64(body, this.#options.clock) : null,
    ]);
    const digits = [...new Uint8Array(sum)].map((byte) => byte.toString(16).padStart(2, "0"));
    return {
      "x-amz-content-sha256": digits.join(""),
      ...(md5 !== null && { "content-md5": md5 }),
      ...(range && { range: `bytes=${range.offset}-${range.offset + range.bytes - 1}` }),
    };
  }

  async #sign(
    { method, key, query = {} }: S3Call,
    { headers, credentials }: {
      readonly headers: HeaderValues;
      readonly credentials: S3Credentials;
    },
  ): Promise<{ readonly url: URL; readonly headers: Headers }> {
    const { bucketUrl, region, clock } = this.#options;
    const { AwsV4Signer } = await import("aws4fetch");
    const path = key.split("/").map(percentEncode).join("/");
    const search = Object.entries(query).map(([name, value]) => `${name}=${percentEncode(value)}`);
    return await new AwsV4Signer({
      ...credentials,
      method,
      region,
      service: "s3",
      url: `${bucketUrl}/${path}${search.length === 0 ? "" : "?"}${search.join("&")}`,
      datetime: new Date(clock.wallMs()).toISOString().replace(/[:-]|\.\d+/g, ""),
      headers,
    }).sign();
  }
}

/** The header contains either seconds or a date. Returns 0 if it is missing. */
function retryAfterMsOf({ headers }: S3Response, wallMs: number): number {
  const value = headers.get("retry-after") ?? "";
  if (/^[\d.]+$/.test(value)) return 1000 * Number(value) || 0;
  // Use the server's Date header, because the local clock may differ.
  const nowMs = Date.parse(headers.get("date") ?? "") || wallMs;
  return Math.max(0, Date.parse(value) - nowMs || 0);
}

/** Percent-encodes text as AWS Signature Version 4 requires. */
function percentEncode(text: string): string {
  return encodeURIComponent(text)
    .replace(/[!'()*]/g, (sign) => `%${sign.charCodeAt(0).toString(16).toUpperCase()}`);
}

/** Makes external error text safe to log. */
function withoutSecrets(text: string, credentials: S3Credentials): string {
  const secrets = Object.values(credentials).sort((a, b) => b.length - a.length);
  const hidden = secrets.reduce((rest, secret) => rest.replaceAll(secret, "***"), text);
  return hidden.replace(/\p{Cc}+/gu, " ").slice(0, ERROR_LENGTH_MAX);
}

export function responseText({ body }: S3Response): string {
  return new TextDecoder().decode(body);
}

/** Returns the content of each element. S3 responses are too simple to need an XML parser. */
export function xmlElements(xml: string, name: string): string[] {
  return xml.split(new RegExp(`<${name}(?: [^<>]*)?>`)).slice(1)
    .flatMap((rest) => rest.includes(`</${name}>`) ? rest.split(`</${name}>`, 1) : []);
}

const ENTITIES: Readonly<Record<string, string>> = {
  amp: "&",
  lt: "<",
  gt: ">",
  quot: '"',
  apos: "'",
};

/** Returns the unescaped text of the first element with the given name, or "". */
export function xmlText(xml: string, name: string): string {
  return (xmlElements(xml, name)[0] ?? "").replace(
    /&(?:#(x[\da-fA-F]{1,4}|\d{1,5})|(amp|lt|gt|quot|apos));/g,
    (_, code, word) => ENTITIES[word] ?? String.fromCharCode(Number(`0${code}`)),
  );
}
