/**
 * The settings for a backup destination. Credentials and keys are deliberately not settings,
 * because settings are printed and are repeated in suggested commands.
 *
 * @module
 */
import { SECRET_VARIABLE } from "../../base/secret_names.ts";
import { configurable, keyFile, optional, text } from "./settings.ts";

export const CREDENTIAL_VARIABLES: readonly string[] = [
  SECRET_VARIABLE,
  "RAFT_S3_ACCESS_KEY_ID",
  "RAFT_S3_SECRET_ACCESS_KEY",
  "RAFT_S3_SESSION_TOKEN",
];

export const storeSettings = configurable({
  backupKey: optional(keyFile({
    summary: "Key file from raft backup keygen, which encrypts and decrypts the backups and the " +
      "archive",
    defaultNote: "no encryption",
  })),
  s3Endpoint: optional(text({
    placeholder: "URL",
    summary: "For s3:// destinations: URL of the S3 service, as https://HOST[:PORT] or " +
      "https://{bucket}.HOST",
  })),
  s3Region: optional(text({
    placeholder: "REGION",
    summary: "For s3:// destinations: region of the bucket. Most services without regions " +
      "accept us-east-1",
  })),
  s3Credentials: optional(text({
    placeholder: "FILE",
    summary: "For s3:// destinations: file that contains aws_access_key_id=… and " +
      "aws_secret_access_key=…",
    defaultNote: "RAFT_S3_ACCESS_KEY_ID and RAFT_S3_SECRET_ACCESS_KEY",
  })),
});
