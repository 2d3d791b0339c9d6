/**
 * Parses the name of a backup destination, and opens it. Error messages never repeat an invalid URL
 * or a credential, because they may contain a secret.
 *
 * @module
 */
import { checkObject, invalidArgument } from "../../base/checks.ts";
import { InvalidRequestError } from "../../base/errors.ts";
import { canStreamWithLength, proxyFor } from "../../base/runtime/fetch_behavior.ts";
import type { Runtime } from "../../base/runtime/runtime.ts";
import { BackupKeys, NO_KEYS } from "./encryption/backup_keys.ts";
import type { Destination } from "./destination/destination.ts";
import { FolderDestination } from "./destination/folder_destination.ts";
import type { S3Credentials } from "./s3/s3_credentials.ts";

/** Where backups are stored. */
export interface BackupLocation {
  /** An existing directory that all nodes share, or `s3://BUCKET/PREFIX`. */
  readonly destination: string;
  /** Required for an `s3://` destination. */
  readonly s3?: S3Access | undefined;
  /**
   * Encrypts the backups and the archive. It is the text of a key file from `raft backup keygen` or
   * `age-keygen`. The first key in the text encrypts, and all keys decrypt. A function is called
   * for each file, so that you can rotate the keys.
   *
   * **Warning:** Nothing can be restored without the key. Store a copy outside the cluster.
   */
  readonly key?: string | (() => string | Promise<string>) | undefined;
}

/** How to reach an S3-compatible service. */
export interface S3Access {
  /** The URL of the service, as `https://HOST[:PORT]` or `https://{bucket}.HOST`. */
  readonly endpoint: string;
  /** The region of the bucket. Most services without regions accept `us-east-1`. */
  readonly region: string;
  /** A function is called for each request, so that you can rotate the credentials. */
  readonly credentials: S3Credentials | (() => S3Credentials | Promise<S3Credentials>);
  /**
   * The environment variables, so that error messages can name the HTTP proxy.
   *
   * @ignore
   */
  readonly environment?: Readonly<Record<string, string | undefined>>;
}

interface Bucket {
  readonly name: string;
  readonly bucketUrl: string;
  readonly region: string;
  readonly prefix: string;
}

/** `name` is empty if the destination itself is invalid. */
export interface BucketProblem {
  readonly problem: "invalid_url" | "no_endpoint" | "invalid_endpoint" | "invalid_region";
  readonly name: string;
}

const PROBLEMS: Readonly<Record<BucketProblem["problem"], string>> = {
  "invalid_url": "expected a directory or s3://BUCKET/PREFIX",
  "no_endpoint": "an s3:// destination needs s3: { endpoint, region, credentials }",
  "invalid_endpoint": "expected s3.endpoint as https://HOST[:PORT] or http://HOST[:PORT]",
  "invalid_region": 'expected a region name in s3.region, such as "us-east-1"',
};

const KEY_LIKE_OPTION = /^(backup|encryption|age)?_?keys?_?(file|path)?$/i;

/**
 * Parses an `s3://` destination and its settings, or returns the problem with them. Returns null if
 * the destination is a directory.
 */
export function parseBucket(
  destination: string,
  { endpoint, region }: { readonly endpoint?: unknown; readonly region?: unknown },
): Bucket | BucketProblem | null {
  const [, scheme, rest = ""] = /^(s3(?=:)|[a-z][a-z\d+.-]*(?=:\/\/)):(.*)$/is.exec(destination) ??
    [];
  if (scheme === undefined) return null;
  const [, bucket, path = ""] = /^\/\/([a-z\d][\w.-]*)(?:\/([^?#@\p{Cc}]*))?$/iu.exec(rest) ?? [];
  const folders = path.split("/").filter((folder) => folder !== "");
  const hasDots = folders.some((folder) => folder === "." || folder === "..");
  if (scheme.toLowerCase() !== "s3" || bucket === undefined || hasDots) {
    return { problem: "invalid_url", name: "" };
  }
  const name = ["s3:/", bucket, ...folders].join("/");
  if (typeof endpoint !== "string") return { problem: "no_endpoint", name };
  const text = endpoint.trim().replace("{bucket}", bucket);
  if (!/^https?:\/\/[^@?#]+$/i.test(text) || !URL.canParse(text)) {
    return { problem: "invalid_endpoint", name };
  }
  if (typeof region !== "string" || !/^[\w-]+$/.test(region)) {
    return { problem: "invalid_region", name };
  }
  const url = new URL(text).href.replace(/\/+$/, "");
  const bucketUrl = endpoint.includes("{bucket}") ? url : `${url}/${bucket}`;
  return { name, bucketUrl, region, prefix: folders.map((one) => `${one}/`).join("") };
}

/**
 * Returns the destination for a directory or an S3 URL, without accessing it yet. The S3 modules
 * are loaded only if they are needed.
 */
export async function openLocation(
  runtime: Runtime,
  location: BackupLocation,
): Promise<Destination> {
  const { destination, s3, key = misspelledKey(location) } = location;
  if (typeof destination !== "string" || destination === "") {
    throw invalidArgument(
      "the backup destination",
      destination,
      "a directory or s3://BUCKET/PREFIX",
    );
  }
  const keys = openKeys(runtime, key);
  const bucket = parseBucket(destination, s3 ?? {});
  if (bucket === null) return new FolderDestination(runtime, destination, keys);
  if ("problem" in bucket) {
    throw new InvalidRequestError(`Cannot use the backup destination: ${PROBLEMS[bucket.problem]}`);
  }
  const { credentials, environment = {} } = s3!;
  if (typeof credentials !== "function") checkCredentials(credentials);
  const { s3Destination } = await import("./s3/s3_destination.ts");
  return s3Destination({
    ...bucket,
    keys,
    credentials: async () =>
      typeof credentials === "function" ? checkCredentials(await credentials()) : credentials,
    clock: runtime.clock,
    random: runtime.random,
    streamsUploads: canStreamWithLength(runtime),
    proxy: proxyFor(new URL(bucket.bucketUrl), { runtime, environment }),
  });
}

/** Returns an unusable key for an option such as `keyFile`, so that no plain backup is written. */
function misspelledKey(location: BackupLocation): BackupLocation["key"] {
  // `keys: true` is a misspelled `archiveKeys`.
  const option = Object.entries(location)
    .find(([name, value]) => value && value !== true && KEY_LIKE_OPTION.test(name));
  if (option === undefined) return undefined;
  const message = `the option "${option[0]}" is unknown: pass the text of the key file as "key"`;
  return () => Promise.reject(new Error(message));
}

/** Does not read the keys yet, because a bad key must not stop a node that has its data. */
function openKeys({ clock }: Runtime, key: BackupLocation["key"]): BackupKeys {
  if (key === undefined) return NO_KEYS;
  if (typeof key !== "string" && typeof key !== "function") {
    throw new InvalidRequestError(
      "Cannot use the backup key: expected the text of a key file, or a function that returns it",
    );
  }
  return new BackupKeys({
    read: typeof key === "string" ? () => key : key,
    loadCipher: async () => await (await import("./encryption/age_cipher.ts")).loadAgeCipher(),
    clock,
  });
}

/** The runtime's own error for an invalid HTTP header would include the secret. */
function checkCredentials(credentials: S3Credentials): S3Credentials {
  const expected = "an object with accessKeyId and secretAccessKey";
  checkObject(
    "s3.credentials",
    typeof credentials === "string" ? undefined : credentials,
    expected,
  );
  for (const name of ["accessKeyId", "secretAccessKey", "sessionToken"] as const) {
    const value = credentials[name];
    if (value === undefined && name === "sessionToken") continue;
    if (typeof value === "string" && /^[!-~]+$/.test(value)) continue;
    throw new InvalidRequestError(
      `Cannot use s3.credentials.${name}: expected a non-empty ASCII string without spaces`,
    );
  }
  return credentials;
}
