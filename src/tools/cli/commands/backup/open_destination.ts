/**
 * Opens the backup destination that the user specified: a directory, or `s3://BUCKET/PREFIX`
 * together with the `--s3-*` flags. Error messages never repeat an invalid URL, because it may
 * contain a secret by mistake.
 *
 * @module
 */
import type { Destination } from "../../../../server/backup/destination.ts";
import { FolderDestination } from "../../../../server/backup/folder_destination.ts";
import type { SettingValues } from "../../../../core/config/settings.ts";
import type { storeSettings } from "../../../../core/config/store_settings.ts";
import { UsageError } from "../../../../core/config/usage_error.ts";
import { proxyFor, streamsWithLength } from "../../../../base/runtime/fetch_behavior.ts";
import type { CommandContext } from "../../command.ts";
import { readTextFile } from "../../settings/resolve_settings.ts";

type StoreValues = SettingValues<typeof storeSettings>;

interface Bucket {
  readonly name: string;
  readonly bucketUrl: string;
  readonly region: string;
  readonly prefix: string;
}

const NO_SECRETS = "pass credentials with --s3-credentials FILE, or in RAFT_S3_ACCESS_KEY_ID and " +
  "RAFT_S3_SECRET_ACCESS_KEY";

/** Returns null if the destination is a directory, and throws if it is invalid. */
export function bucketOf(named: string, { s3Endpoint, s3Region }: StoreValues): Bucket | null {
  const [, scheme, rest = ""] = /^(s3(?=:)|[a-z][a-z\d+.-]*(?=:\/\/)):(.*)$/is.exec(named) ?? [];
  if (scheme === undefined) return null;
  const [, bucket, path = ""] = /^\/\/([a-z\d][\w.-]*)(?:\/([^?#@\p{Cc}]*))?$/iu.exec(rest) ?? [];
  const folders = path.split("/").filter((folder) => folder !== "");
  const hasDots = folders.some((folder) => folder === "." || folder === "..");
  if (scheme.toLowerCase() !== "s3" || bucket === undefined || hasDots) {
    throw new UsageError("Invalid backup destination: expected a directory or s3://BUCKET/PREFIX", {
      fix: ["pass the address of the S3 server with --s3-endpoint", NO_SECRETS],
    });
  }
  const name = ["s3:/", bucket, ...folders].join("/");
  if (s3Endpoint === undefined) {
    throw new UsageError(
      `Cannot use ${name} without --s3-endpoint: there is no default S3 server`,
      {
        fix: ["add --s3-endpoint https://HOST[:PORT], or set RAFT_S3_ENDPOINT"],
      },
    );
  }
  const bucketUrl = bucketUrlOf(s3Endpoint, bucket);
  if (s3Region === undefined || !/^[\w-]+$/.test(s3Region)) {
    throw new UsageError(`Cannot use ${name} without a valid region name in --s3-region`, {
      fix: ["most S3 servers without regions accept --s3-region us-east-1"],
    });
  }
  return { name, bucketUrl, region: s3Region, prefix: folders.map((one) => `${one}/`).join("") };
}

function bucketUrlOf(endpoint: string, bucket: string): string {
  const text = endpoint.trim().replace("{bucket}", bucket);
  if (!/^https?:\/\/[^@?#]+$/i.test(text) || !URL.canParse(text)) {
    throw new UsageError(
      "Invalid --s3-endpoint: expected https://HOST[:PORT] or http://HOST[:PORT]",
      {
        fix: text.includes("@") ? [NO_SECRETS] : [],
      },
    );
  }
  const url = new URL(text).href.replace(/\/+$/, "");
  return endpoint.includes("{bucket}") ? url : `${url}/${bucket}`;
}

/** Does not access the destination yet. The S3 modules are loaded only if they are needed. */
export async function openDestination(
  context: Pick<CommandContext, "host" | "runtime">,
  { named, values }: { readonly named: string; readonly values: StoreValues },
): Promise<Destination> {
  const { environment, files } = context.host;
  const runtime = await context.runtime();
  const bucket = bucketOf(named, values);
  if (bucket === null) {
    // The shell does not expand `~` in an environment variable or a configuration file.
    const home = environment["HOME"];
    return new FolderDestination(runtime, home ? named.replace(/^~(?=\/|$)/, () => home) : named);
  }
  const { s3Destination } = await import("../../../../server/backup/s3_destination.ts");
  const { credentialsOf, parseCredentials } = await import(
    "../../../../server/backup/s3_credentials.ts"
  );
  const { s3Credentials: path } = values;
  const read = async () =>
    path === undefined
      ? credentialsOf(environment, "the environment")
      : parseCredentials(await readTextFile(files, path), path);
  // A credentials file is read for each request, because it may be created or rotated later.
  // Environment variables and pipes are read once.
  const fixed = path === undefined || await files.isStream(path) ? await read() : null;
  const credentials = async () => fixed ?? await read();
  return s3Destination({
    ...bucket,
    credentials,
    clock: runtime.clock,
    random: runtime.random,
    streamsUploads: streamsWithLength(runtime),
    proxy: proxyFor(new URL(bucket.bucketUrl), { runtime, environment }),
  });
}
