/**
 * Builds the errors for failed S3 requests. The first suggested fix of each error addresses the
 * most likely cause, because a log line shows only the first fix.
 *
 * @module
 */
import { formatSize } from "../../../base/text/units.ts";
import { DeniedError, NotFoundError, type RaftError, RefusedError } from "../../../base/errors.ts";
import { S3_PART_BYTES } from "../../../base/limits.ts";
import type { EnvironmentProxy } from "../../../base/runtime/fetch_behavior.ts";
import { NetworkError } from "../../../base/runtime/runtime.ts";
import { NoDestinationError, PolicyDeniedError } from "../destination/destination.ts";

export interface FailedRequest {
  readonly host: string;
  readonly proxy: EnvironmentProxy | null;
  readonly bodyBytes: number;
  /** True if an earlier request has succeeded, so that the endpoint is known to be right. */
  readonly isEndpointProven: boolean;
}

export interface S3Rejection {
  readonly status: number;
  /** Empty if the body is not an S3 error document. */
  readonly code: string;
  /** The status, code and message, without secrets. */
  readonly summary: string;
}

const EXPIRED_CODES = ["ExpiredToken", "ExpiredTokenException", "TokenRefreshRequired"];
const TOO_LARGE_CODES = ["EntityTooLarge", "MaxMessageLengthExceeded"];
const DIGEST_CODES = ["BadDigest", "XAmzContentSHA256Mismatch"];
const MISSING_CODES = ["NoSuchKey", "NoSuchUpload"];

/** How Node, Bun and Deno describe a certificate whose authority they do not know. */
const UNTRUSTED_CERTIFICATE =
  /self.signed certificate|unable to (?:get|verify) .*certificate|UnknownIssuer|CaUsedAsEndEntity/;

/** The default request body limit of nginx, which is the smallest limit in common use. */
const COMMON_BODY_LIMIT_BYTES = 1_048_576;

const RENEW_FIX = "renew the credentials in the --s3-credentials file, or set new RAFT_S3_ " +
  "variables and restart";

export const RANGE_FIX = "the S3 server and any proxy in front of it must support Range requests";

export function isThrottled({ status, code }: S3Rejection): boolean {
  return status === 503 || status === 429 || code === "SlowDown";
}

/** True for a 404 that is not S3's own error. A proxy sends it while it has no route. */
export function isUnexplainedNotFound({ status, code }: S3Rejection): boolean {
  return status === 404 && !MISSING_CODES.includes(code) && code !== "NoSuchBucket";
}

/**
 * Converts an error response of the S3 server to an error. It is a `NetworkError` if a retry may
 * succeed.
 */
export function rejectionError(rejection: S3Rejection, request: FailedRequest): RaftError {
  const { status, code, summary } = rejection;
  const message = `The S3 server at ${describeHostAndProxy(request)} returned ${summary}`;
  if (status === 507 || /Quota|Full/.test(code)) {
    const fix = [
      "free space in the bucket, or keep fewer backups",
      "in a versioned bucket, add a lifecycle rule that expires noncurrent versions",
    ];
    return new RefusedError(message, [], { fix });
  }
  const causes = fixesForRejection(rejection, request);
  const isTemporary = status >= 500 || [200, 408].includes(status) || code === "RequestTimeout";
  if (isTemporary || isThrottled(rejection)) {
    return new NetworkError("EIO", message, { fix: causes });
  }
  const withFallback = (fix: string): { fix: string[] } => ({
    fix: causes.length > 0 ? causes : [fix],
  });
  if (isUnexplainedNotFound(rejection) && request.isEndpointProven) {
    const fix = "a proxy or load balancer may have no route to the S3 server: check both";
    return new NetworkError("EIO", message, withFallback(fix));
  }
  if (status === 401 || status === 403 || code === "RequestTimeTooSkewed") {
    const fix = "check the credentials and --s3-region; the credentials need list, get, put and " +
      "delete permissions";
    if (code === "AccessDenied") return new PolicyDeniedError(message, withFallback(fix));
    return new DeniedError(message, withFallback(fix));
  }
  if (status !== 404) {
    return new RefusedError(message, [], withFallback("check --s3-endpoint and --s3-region"));
  }
  const advice = withFallback("check --s3-endpoint, and that the bucket exists");
  return MISSING_CODES.includes(code)
    ? new NotFoundError(message, advice)
    : new NoDestinationError(message, advice);
}

export function unreachableError(
  { code, reason }: { readonly code: string; readonly reason: string },
  request: FailedRequest,
): NetworkError {
  const { proxy, bodyBytes } = request;
  if (code === "EMSGSIZE") {
    const message = `The S3 server at ${describeHostAndProxy(request)} sent ${reason}`;
    return new NetworkError(code, message, { fix: [RANGE_FIX] });
  }
  const fix = proxy === null ? [] : [proxyFix(proxy)];
  if (UNTRUSTED_CERTIFICATE.test(reason)) {
    fix.unshift("to trust a private certificate authority, set NODE_EXTRA_CA_CERTS=FILE");
  }
  // A server that rejects a large body may close the connection before the client reads the 413
  // response.
  if (code !== "ETIMEDOUT" && bodyBytes > COMMON_BODY_LIMIT_BYTES) {
    fix.push(`if only large uploads fail, ${bodyLimitFix(bodyBytes)}`);
  }
  return new NetworkError(
    code,
    `Cannot reach the S3 server at ${describeHostAndProxy(request)}: ${reason}`,
    {
      fix,
    },
  );
}

function fixesForRejection(rejection: S3Rejection, { proxy, bodyBytes }: FailedRequest): string[] {
  const { status, code } = rejection;
  if (EXPIRED_CODES.includes(code)) return [`the session token has expired: ${RENEW_FIX}`];
  if (code === "InvalidToken") return [`the session token is invalid: ${RENEW_FIX}`];
  if (code === "RequestTimeTooSkewed") return ["correct the system clock of this machine"];
  if (status === 413 || TOO_LARGE_CODES.includes(code)) {
    return [`an upload of ${formatSize(bodyBytes)} is too large: ${bodyLimitFix(bodyBytes)}`];
  }
  if (DIGEST_CODES.includes(code)) {
    return ["the upload was altered in transit: check the network and any proxy"];
  }
  if (code === "SignatureDoesNotMatch") {
    return [
      "check the credentials, especially the secret access key, and --s3-region",
      "a reverse proxy in front of the S3 server must not change the Host header or the path",
    ];
  }
  if (status === 407) {
    const variable = proxy?.variable ?? "HTTPS_PROXY or HTTP_PROXY";
    return [`the proxy requires a login: set ${variable} to http://USER:PASSWORD@HOST:PORT`];
  }
  // A response without an S3 error code probably comes from a proxy.
  if (code === "" && proxy !== null) return [proxyFix(proxy)];
  if (code === "" && (status === 502 || status === 504)) {
    return ["a proxy or load balancer got no response from the S3 server: check both"];
  }
  return isThrottled(rejection)
    ? ["the S3 server is overloaded or unavailable: try again later"]
    : [];
}

export function proxyFix({ variable }: EnvironmentProxy): string {
  return `check the proxy in ${variable}, or add the S3 host to NO_PROXY`;
}

function bodyLimitFix(bodyBytes: number): string {
  const size = formatSize(Math.max(bodyBytes, S3_PART_BYTES));
  return `raise the request body limit of the S3 server or its proxy to at least ${size} (nginx: ` +
    "client_max_body_size)";
}

function describeHostAndProxy({ host, proxy }: FailedRequest): string {
  return proxy === null ? host : `${host} (through the proxy ${proxy.host} in ${proxy.variable})`;
}
