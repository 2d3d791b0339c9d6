/**
 * Opens the backup destination that the user specified: a directory, or `s3://BUCKET/PREFIX`
 * together with the `--s3-*` flags. Error messages never repeat an invalid URL, because it may
 * contain a secret by mistake.
 *
 * @module
 */
import type { Destination } from "../../../server/backup/destination/destination.ts";
import {
  type BackupLocation,
  openLocation,
  parseBucket,
} from "../../../server/backup/backup_location.ts";
import type { SettingValues } from "../../flags/settings.ts";
import type { storeSettings } from "../../flags/store_settings.ts";
import { UsageError } from "../../../base/usage_error.ts";
import type { CommandContext } from "../../command.ts";
import { readTextFile } from "../../read_text_file.ts";
import { keyFileReader, refuseKeyInside } from "./key_file.ts";

type StoreValues = SettingValues<typeof storeSettings>;

const NO_SECRETS = "pass credentials with --s3-credentials FILE, or in RAFT_S3_ACCESS_KEY_ID and " +
  "RAFT_S3_SECRET_ACCESS_KEY";

/** Returns false if the destination is a directory, and throws if it is invalid. */
export function isBucket(pathOrUrl: string, { s3Endpoint, s3Region }: StoreValues): boolean {
  const bucket = parseBucket(pathOrUrl, { endpoint: s3Endpoint, region: s3Region });
  if (bucket === null || !("problem" in bucket)) return bucket !== null;
  switch (bucket.problem) {
    case "invalid_url":
      throw new UsageError(
        "Invalid backup destination: expected a directory or s3://BUCKET/PREFIX",
        {
          fix: ["pass the address of the S3 server with --s3-endpoint", NO_SECRETS],
        },
      );
    case "no_endpoint":
      throw new UsageError(
        `Cannot use ${bucket.name} without --s3-endpoint: there is no default S3 server`,
        { fix: ["add --s3-endpoint https://HOST[:PORT], or set RAFT_S3_ENDPOINT"] },
      );
    case "invalid_endpoint":
      throw new UsageError(
        "Invalid --s3-endpoint: expected https://HOST[:PORT] or http://HOST[:PORT]",
        { fix: s3Endpoint!.includes("@") ? [NO_SECRETS] : [] },
      );
    case "invalid_region":
      throw new UsageError(`Cannot use ${bucket.name} without a valid region name in --s3-region`, {
        fix: ["most S3 servers without regions accept --s3-region us-east-1"],
      });
  }
}

interface NamedDestination {
  readonly pathOrUrl: string;
  readonly values: StoreValues;
}

/** Converts a destination and its flags to a backup location, with its key and S3 credentials. */
export async function resolveLocation(
  { host }: Pick<CommandContext, "host">,
  { pathOrUrl, values }: NamedDestination,
): Promise<BackupLocation> {
  const { environment, files } = host;
  const key = keyFileReader(host, values.backupKey);
  if (!isBucket(pathOrUrl, values)) {
    // The shell does not expand `~` in an environment variable or a configuration file.
    const home = environment["HOME"];
    const destination = home ? pathOrUrl.replace(/^~(?=\/|$)/, () => home) : pathOrUrl;
    await refuseKeyInside(files, values.backupKey, { path: destination, role: "destination" });
    return { destination, key };
  }
  const { credentialsFromVariables, parseCredentials } = await import(
    "../../../server/backup/s3/s3_credentials.ts"
  );
  const { s3Credentials: path, s3Endpoint, s3Region } = values;
  const read = async () =>
    path === undefined
      ? credentialsFromVariables(environment, "the environment")
      : parseCredentials(await readTextFile(files, path), path);
  // A credentials file is read for each request, because it may be created or rotated later.
  // Environment variables and pipes are read once.
  const credentials = path === undefined || await files.isStream(path) ? await read() : read;
  const s3 = { endpoint: s3Endpoint!, region: s3Region!, credentials, environment };
  return { destination: pathOrUrl, s3, key };
}

/** Returns the backup destination that the arguments name, without accessing it yet. */
export async function openDestination(
  context: Pick<CommandContext, "host" | "runtime">,
  destination: NamedDestination,
): Promise<Destination> {
  return await openLocation(await context.runtime(), await resolveLocation(context, destination));
}
