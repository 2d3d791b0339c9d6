/**
 * The calls to one bucket of an S3-compatible store: signed by aws4fetch, which is loaded by the
 * first of them; each with a deadline and a bound on its answer, and tried again where that may
 * help. It speaks to the endpoint that it was given and follows no redirection.
 *
 * @module
 */
import { joinBytes } from "../bytes.ts";
import { formatDuration } from "../config/units.ts";
import { DeniedError, NotFoundError, type RaftError, RefusedError } from "../errors.ts";
import {
  S3_ANSWER_BYTES_MAX,
  S3_ATTEMPTS_MAX,
  S3_BYTES_PER_MS_MIN,
  S3_TIMEOUT_MS,
} from "../limits.ts";
import { pause } from "../runtime/pause.ts";
import { type Clock, NetworkError } from "../runtime/runtime.ts";
import { checkWanted, type Stretch } from "./backup_place.ts";
import type { S3Credentials } from "./s3_credentials.ts";

/** Where a bucket is, and who asks. */
export interface S3Options {
  /** The URL of the bucket, without a slash at its end. */
  readonly bucketUrl: string;
  readonly region: string;
  /** Asked for each call, so that they can be replaced. */
  readonly credentials: () => Promise<S3Credentials>;
  readonly clock: Clock;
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

/** What the store has answered. */
export interface S3Answer {
  readonly status: number;
  readonly etag: string;
  readonly body: Uint8Array;
}

/** The pause before the second attempt, in milliseconds; it doubles. */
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
  async call(call: S3Call): Promise<S3Answer> {
    const { clock } = this.#options;
    const { signal } = call;
    const credentials = await this.#options.credentials();
    for (let attempt = 1;; attempt += 1) {
      try {
        const answer = await this.#exchange(call, credentials);
        // The end of an upload may fail behind a status that says otherwise.
        const isFailure = call.method === "POST" && elementsOf(textOf(answer), "Error").length > 0;
        if (answer.status < 300 && !isFailure) return answer;
        throw this.#refusal(answer, credentials);
      } catch (error) {
        if (signal === null) throw error;
        checkWanted(signal);
        if (!(error instanceof NetworkError) || attempt >= S3_ATTEMPTS_MAX) throw error;
        await pause(RETRY_MS * 2 ** (attempt - 1), { clock, signal });
      }
    }
  }

  async #exchange(call: S3Call, credentials: S3Credentials): Promise<S3Answer> {
    const { clock } = this.#options;
    const { method, body = null, stretch, signal } = call;
    const { url, headers } = await this.#sign(call, credentials);
    if (signal !== null) checkWanted(signal);
    const movedBytes = body?.length ?? stretch?.bytes ?? 0;
    const timeoutMs = S3_TIMEOUT_MS + movedBytes / S3_BYTES_PER_MS_MIN;
    const ending = new AbortController();
    const end = (): void => ending.abort();
    const timer = clock.setTimer(end, timeoutMs);
    signal?.addEventListener("abort", end);
    try {
      const request = { method, headers, body: body as BodyInit | null, signal: ending.signal };
      const response = await fetch(url, { ...request, redirect: "manual" });
      const bytesMax = Math.max(S3_ANSWER_BYTES_MAX, stretch?.bytes ?? 0);
      const etag = response.headers.get("etag") ?? "";
      return { status: response.status, etag, body: await readBody(response, bytesMax) };
    } catch (error) {
      const { message, cause } = error as Error;
      const [code, reason] = ending.signal.aborted
        ? ["ETIMEDOUT", `no answer within ${formatDuration(timeoutMs)}`]
        : ["EIO", cause instanceof Error && cause.message !== "" ? cause.message : message];
      const said = withoutSecrets(reason, credentials);
      throw new NetworkError(code, `Cannot reach the store at ${this.#host}: ${said}`);
    } finally {
      clock.clearTimer(timer);
      signal?.removeEventListener("abort", end);
    }
  }

  async #sign(
    { method, key, query = {}, body = new Uint8Array(), stretch }: S3Call,
    credentials: S3Credentials,
  ): Promise<{ readonly url: URL; readonly headers: Headers }> {
    const { bucketUrl, region, clock } = this.#options;
    const { AwsV4Signer } = await import("aws4fetch");
    const path = key.split("/").map(escaped).join("/");
    const search = Object.entries(query).map(([name, value]) => `${name}=${escaped(value)}`);
    // On another thread. With it the store refuses what was changed on the way.
    const sum = new Uint8Array(await crypto.subtle.digest("SHA-256", body as BufferSource));
    return await new AwsV4Signer({
      ...{ ...credentials, method, region, service: "s3" },
      url: `${bucketUrl}/${path}${search.length === 0 ? "" : "?"}${search.join("&")}`,
      datetime: new Date(clock.wallMs()).toISOString().replace(/[:-]|\.\d+/g, ""),
      headers: {
        "x-amz-content-sha256": [...sum].map((byte) => byte.toString(16).padStart(2, "0")).join(""),
        ...(stretch && { range: `bytes=${stretch.offset}-${stretch.offset + stretch.bytes - 1}` }),
      },
    }).sign();
  }

  /** A NetworkError where another attempt may help. */
  #refusal(answer: S3Answer, credentials: S3Credentials): RaftError {
    const { status } = answer;
    const [code = "", words = ""] = ["Code", "Message"]
      .map((name) => valueOf(textOf(answer), name));
    const said = withoutSecrets(`${status} ${code}${words && `: ${words}`}`.trim(), credentials);
    const message = `The store at ${this.#host} answers ${said}`;
    if (status === 507 || /Quota|Full/.test(code)) {
      return new RefusedError(message, [], { fix: ["make room there, or keep fewer backups"] });
    }
    if (status >= 500 || [200, 408, 429].includes(status) || code === "RequestTimeout") {
      return new NetworkError("EIO", message);
    }
    if (code === "RequestTimeTooSkewed") {
      return new DeniedError(message, { fix: ["set the clock of this machine"] });
    }
    if (status === 401 || status === 403) {
      const fix = "check the credentials and --s3-region; they need to list, get, put and delete";
      return new DeniedError(message, { fix: [fix] });
    }
    return status === 404
      ? new NotFoundError(message, { fix: ["check --s3-endpoint, and that the bucket exists"] })
      : new RefusedError(message, [], { fix: ["check --s3-endpoint and --s3-region"] });
  }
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

async function readBody({ body }: Response, bytesMax: number): Promise<Uint8Array> {
  const reader = body?.getReader();
  const chunks: Uint8Array[] = [];
  for (let bytes = 0; reader !== undefined;) {
    const { done, value } = await reader.read();
    if (done) break;
    chunks.push(value);
    bytes += value.length;
    if (bytes <= bytesMax) continue;
    await reader.cancel();
    throw new Error(`its answer is longer than ${bytesMax} bytes`);
  }
  return joinBytes(chunks);
}

/** The body of an answer that is XML. */
export function textOf({ body }: S3Answer): string {
  return new TextDecoder().decode(body);
}

/** What stands in each element of a name. The answers of S3 need no more of XML. */
export function elementsOf(xml: string, name: string): string[] {
  return xml.split(new RegExp(`<${name}(?: [^<>]*)?>`)).slice(1)
    .flatMap((rest) => rest.includes(`</${name}>`) ? rest.split(`</${name}>`, 1) : []);
}

const ENTITIES: Readonly<Record<string, string>> = {
  ...{ amp: "&", lt: "<", gt: ">", quot: '"', apos: "'" },
};

/** The text of the first element of a name; empty where there is none. */
export function valueOf(xml: string, name: string): string {
  return (elementsOf(xml, name)[0] ?? "").replace(
    /&(?:#(x[\da-fA-F]{1,4}|\d{1,5})|(amp|lt|gt|quot|apos));/g,
    (_, code, word) => ENTITIES[word] ?? String.fromCharCode(Number(`0${code}`)),
  );
}
