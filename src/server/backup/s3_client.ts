/**
 * The calls to one bucket of an S3-compatible store: checksums, signatures and retries. The first
 * call loads aws4fetch, which signs the requests.
 *
 * @module
 */
import {
  S3_ANSWER_BYTES_MAX,
  S3_ATTEMPTS_MAX,
  S3_BACKOFF_MS_MAX,
  S3_THROTTLED_MS_MAX,
} from "../../base/limits.ts";
import type { EnvironmentProxy } from "../../base/runtime/fetch_behavior.ts";
import { md5Base64 } from "../../base/runtime/md5.ts";
import { pause } from "../../base/runtime/pause.ts";
import { NetworkError, type Random } from "../../base/runtime/runtime.ts";
import { checkWanted, type Stretch } from "./backup_place.ts";
import type { S3Credentials } from "./s3_credentials.ts";
import { isThrottled, rejectionError, unreachableError } from "./s3_errors.ts";
import { exchange, type ExchangeOptions, type S3Response } from "./s3_exchange.ts";

/** Where a bucket is, and who asks. */
export interface S3Options extends ExchangeOptions {
  /** The URL of the bucket, without a slash at its end. */
  readonly bucketUrl: string;
  readonly region: string;
  /** Called for each attempt, so that the credentials can be replaced. */
  readonly credentials: () => Promise<S3Credentials>;
  readonly random: Random;
  /** The proxy that the runtime uses for the bucket, for error messages. */
  readonly proxy: EnvironmentProxy | null;
}

/** One call. */
export interface S3Call {
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  /** Empty for the bucket. */
  readonly key: string;
  readonly query?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
  readonly stretch?: Stretch;
  /** Null for one that clears away: it is made once, also where the work was given up. */
  readonly signal: AbortSignal | null;
}

/** A failed attempt. */
interface Failure {
  readonly error: Error;
  /** The delay that a throttling store requests: 0 if it names none. Null for other failures. */
  readonly retryAfterMs: number | null;
}

type HeaderValues = Readonly<Record<string, string>>;

/** The longest delay before the second attempt, in milliseconds. It doubles for each attempt. */
const RETRY_MS = 250;

/** So much of what a store says is repeated. */
const SAID_LENGTH_MAX = 200;

export class S3Client {
  readonly #options: S3Options;
  readonly #host: string;

  constructor(options: S3Options) {
    this.#options = options;
    this.#host = new URL(options.bucketUrl).host;
  }

  /**
   * Makes a call.
   *
   * @throws {RaftError} Unless the store has done it.
   */
  async call(call: S3Call): Promise<S3Response> {
    const { clock, random } = this.#options;
    const { signal } = call;
    const headers = await this.#headersOf(call);
    let failures = 0;
    let throttledMs = 0;
    for (let attempt = 0;; attempt += 1) {
      const result = await this.#attempt(call, headers);
      if (!("error" in result)) return result;
      const { error, retryAfterMs } = result;
      if (signal === null) throw error;
      checkWanted(signal);
      if (!(error instanceof NetworkError)) throw error;
      // The jitter keeps the nodes of a cluster from retrying at the same time.
      const jitter = 1 - random.uint32() / 2 ** 33;
      let delayMs = Math.ceil(jitter * Math.min(RETRY_MS * 2 ** attempt, S3_BACKOFF_MS_MAX));
      if (retryAfterMs === null) {
        failures += 1;
        if (failures >= S3_ATTEMPTS_MAX) throw error;
      } else {
        if (throttledMs >= S3_THROTTLED_MS_MAX || retryAfterMs > S3_THROTTLED_MS_MAX) throw error;
        delayMs = Math.max(delayMs, retryAfterMs);
        throttledMs += delayMs;
      }
      await pause(delayMs, { clock, signal });
    }
  }

  async #attempt(call: S3Call, unsigned: HeaderValues): Promise<S3Response | Failure> {
    const { clock, proxy } = this.#options;
    const { method, body = null, stretch, signal } = call;
    const credentials = await this.#options.credentials();
    const { url, headers } = await this.#sign(call, { headers: unsigned, credentials });
    if (signal !== null) checkWanted(signal);
    const responseBytesMax = Math.max(S3_ANSWER_BYTES_MAX, stretch?.bytes ?? 0);
    const failed = { host: this.#host, proxy, bodyBytes: body?.length ?? 0 };
    let response: S3Response;
    try {
      const request = { url, method, headers, body, responseBytesMax, signal };
      response = await exchange(request, this.#options);
    } catch (error) {
      const { code, message } = error as NetworkError;
      const reason = withoutSecrets(message, credentials);
      return { error: unreachableError({ code, reason }, failed), retryAfterMs: null };
    }
    const { status } = response;
    // The completion of an upload can fail after the store has sent the status 200.
    const hasFailed = method === "POST" && elementsOf(textOf(response), "Error").length > 0;
    if (status < 300 && !hasFailed) return response;
    const [code = "", words = ""] = ["Code", "Message"]
      .map((name) => valueOf(textOf(response), name));
    const summary = withoutSecrets(`${status} ${code}${words && `: ${words}`}`.trim(), credentials);
    const rejection = { status, code, summary };
    return {
      error: rejectionError(rejection, failed),
      retryAfterMs: isThrottled(rejection) ? retryAfterMsOf(response, clock.wallMs()) : null,
    };
  }

  /** Returns the headers that are the same in every attempt. */
  async #headersOf({ method, body = new Uint8Array(), stretch }: S3Call): Promise<HeaderValues> {
    const [sum, md5] = await Promise.all([
      crypto.subtle.digest("SHA-256", body as BufferSource),
      // Object Lock requires this header or x-amz-checksum-*, which fewer stores support.
      method === "PUT" ? md5Base64(body, this.#options.clock) : null,
    ]);
    const digits = [...new Uint8Array(sum)].map((byte) => byte.toString(16).padStart(2, "0"));
    return {
      "x-amz-content-sha256": digits.join(""),
      ...(md5 !== null && { "content-md5": md5 }),
      ...(stretch && { range: `bytes=${stretch.offset}-${stretch.offset + stretch.bytes - 1}` }),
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
    const path = key.split("/").map(escaped).join("/");
    const search = Object.entries(query).map(([name, value]) => `${name}=${escaped(value)}`);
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

/** Reads Retry-After, which is a number of seconds or a date. Returns 0 if there is none. */
function retryAfterMsOf({ headers }: S3Response, wallMs: number): number {
  const value = headers.get("retry-after") ?? "";
  if (/^[\d.]+$/.test(value)) return 1000 * Number(value) || 0;
  // A date refers to the server's clock.
  const nowMs = Date.parse(headers.get("date") ?? "") || wallMs;
  return Math.max(0, Date.parse(value) - nowMs || 0);
}

/** As the signature wants it. */
function escaped(text: string): string {
  return encodeURIComponent(text)
    .replace(/[!'()*]/g, (sign) => `%${sign.charCodeAt(0).toString(16).toUpperCase()}`);
}

/** What somebody else has said, fit for a log. */
function withoutSecrets(text: string, credentials: S3Credentials): string {
  const secrets = Object.values(credentials).sort((a, b) => b.length - a.length);
  const hidden = secrets.reduce((rest, secret) => rest.replaceAll(secret, "***"), text);
  return hidden.replace(/\p{Cc}+/gu, " ").slice(0, SAID_LENGTH_MAX);
}

/** The body of an answer that is XML. */
export function textOf({ body }: S3Response): string {
  return new TextDecoder().decode(body);
}

/** What stands in each element of a name. The answers of S3 need no more of XML. */
export function elementsOf(xml: string, name: string): string[] {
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

/** The text of the first element of a name; empty where there is none. */
export function valueOf(xml: string, name: string): string {
  return (elementsOf(xml, name)[0] ?? "").replace(
    /&(?:#(x[\da-fA-F]{1,4}|\d{1,5})|(amp|lt|gt|quot|apos));/g,
    (_, code, word) => ENTITIES[word] ?? String.fromCharCode(Number(`0${code}`)),
  );
}
