/**
 * The credentials for an S3-compatible store, from the file or the variables that were named for
 * them, and from nowhere else. No message repeats anything of them.
 *
 * @module
 */
import { UsageError } from "../config/usage_error.ts";

export interface S3Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
}

/** Values by the names of the variables; `source` is what messages call them. */
export function credentialsOf(
  values: Readonly<Record<string, string | undefined>>,
  source: string,
): S3Credentials {
  const valueOf = (name: string): string => {
    const value = values[`RAFT_S3_${name}`]?.trim() ?? "";
    // A header with such a sign is refused in words that repeat it.
    if (/^[!-~]*$/.test(value)) return value;
    throw new UsageError(
      `Cannot use the ${name} in ${source}: it has a space, or a sign that is not ASCII`,
    );
  };
  const accessKeyId = valueOf("ACCESS_KEY_ID");
  const secretAccessKey = valueOf("SECRET_ACCESS_KEY");
  const sessionToken = valueOf("SESSION_TOKEN");
  if (accessKeyId !== "" && secretAccessKey !== "") {
    return { accessKeyId, secretAccessKey, ...(sessionToken !== "" && { sessionToken }) };
  }
  const lacking = accessKeyId === "" ? "access key id" : "secret access key";
  throw new UsageError(`Cannot use the store: there is no ${lacking} in ${source}`, {
    why: ["credentials are looked for nowhere else: not in AWS_… variables, nor in ~/.aws"],
    fix: [
      "set RAFT_S3_ACCESS_KEY_ID and RAFT_S3_SECRET_ACCESS_KEY",
      "or --s3-credentials FILE, with the lines aws_access_key_id=… and aws_secret_access_key=…",
    ],
  });
}

/** A line of a file of the AWS tools, or of one with variables. */
const LINE = /^(?:export +)?(?:aws_|raft_s3_)?(\w+) *= *(["']?)(.*)\2$/i;

/** Those in the text of a file with lines of `NAME=VALUE`. */
export function parseCredentials(text: string, path: string): S3Credentials {
  const values: Record<string, string> = {};
  for (const line of text.split("\n")) {
    const [, word = "", , value = ""] = LINE.exec(line.trim()) ?? [];
    const name = `RAFT_S3_${word.toUpperCase()}`;
    if (name === "RAFT_S3_ACCESS_KEY_ID" && name in values) {
      throw new UsageError(`Cannot use "${path}": it has the credentials of several profiles`, {
        fix: ["copy those that are meant into a file of their own"],
      });
    }
    values[name] = value;
  }
  return credentialsOf(values, `"${path}"`);
}
