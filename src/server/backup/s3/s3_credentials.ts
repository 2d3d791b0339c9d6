/**
 * Reads S3 credentials from the `--s3-credentials` file or the `RAFT_S3_*` environment variables.
 * No other source is used. Error messages never include any part of a credential.
 *
 * @module
 */
import { UsageError } from "../../../base/usage_error.ts";

/** The credentials for an S3-compatible service. */
export interface S3Credentials {
  /** The id of the access key. */
  readonly accessKeyId: string;
  /** The secret of the access key. */
  readonly secretAccessKey: string;
  /** The token of temporary credentials. */
  readonly sessionToken?: string;
}

/**
 * Returns the S3 credentials in the `RAFT_S3_*` values, and throws if they are missing or invalid.
 * `source` describes the origin of the values in error messages.
 */
export function credentialsFromVariables(
  values: Readonly<Record<string, string | undefined>>,
  source: string,
): S3Credentials {
  const valueOf = (name: string): string => {
    const value = values[`RAFT_S3_${name}`]?.trim() ?? "";
    // The runtime's own error for an invalid HTTP header would include the secret.
    if (/^[!-~]*$/.test(value)) return value;
    throw new UsageError(
      `Invalid ${name} in ${source}: it contains a space or a non-ASCII character`,
      { fix: ["copy the value again from your S3 provider, without any surrounding text"] },
    );
  };
  const accessKeyId = valueOf("ACCESS_KEY_ID");
  const secretAccessKey = valueOf("SECRET_ACCESS_KEY");
  const sessionToken = valueOf("SESSION_TOKEN");
  if (accessKeyId !== "" && secretAccessKey !== "") {
    return { accessKeyId, secretAccessKey, ...(sessionToken !== "" && { sessionToken }) };
  }
  const lacking = accessKeyId === "" ? "access key id" : "secret access key";
  throw new UsageError(`Missing S3 credentials: there is no ${lacking} in ${source}`, {
    why: ["raft does not read credentials from AWS_… variables or from ~/.aws"],
    fix: [
      "set RAFT_S3_ACCESS_KEY_ID and RAFT_S3_SECRET_ACCESS_KEY",
      "or pass --s3-credentials FILE, with the lines aws_access_key_id=… and " +
      "aws_secret_access_key=…",
    ],
  });
}

/**
 * Matches a `NAME=VALUE` line in an AWS credentials file, an environment file or a shell script.
 */
const ASSIGNMENT = /^(export\s+)?(?:aws_|raft_s3_)?(\w+)\s*=(.*)$/i;

/** Matches a profile header: `[NAME]`, or `[profile NAME]` as in the AWS configuration file. */
const SECTION = /^\[([^\]]*)\]/;

const KEY_ID = "RAFT_S3_ACCESS_KEY_ID";
const SECRET = "RAFT_S3_SECRET_ACCESS_KEY";

/** The profile name for the lines before the first header. */
const NO_SECTION = "";

/** A variable name in the `RAFT_S3_*` form, and its value. */
type VariableAssignment = readonly [name: string, value: string];

/**
 * Parses a file of S3 credentials in the AWS format. If several profiles have an access key id,
 * `[default]` is used. Values from different named profiles are never combined.
 */
export function parseCredentials(text: string, path: string): S3Credentials {
  const profiles = readProfiles(text);
  const keyIdsOf = (name: string): string[] =>
    (profiles.get(name) ?? []).filter(([key]) => key === KEY_ID).map(([, value]) => value);
  const candidates = [...profiles.keys()].filter((name) => keyIdsOf(name).length > 0);
  // Do not fall back from an incomplete [default]: another profile may belong to another account.
  const hasDefault = profiles.get("default")?.some(([key]) => key === KEY_ID || key === SECRET);
  const chosen = hasDefault ? "default" : candidates[0] ?? NO_SECTION;
  if (chosen !== "default" && candidates.length > 1) {
    throw new UsageError(`Cannot use "${path}": it has several profiles, and none is [default]`, {
      fix: ["rename the profile that you want to [default], or copy it into a separate file"],
    });
  }
  if (new Set(keyIdsOf(chosen)).size > 1) {
    throw new UsageError(`Cannot use "${path}": it has several access key ids in one profile`, {
      fix: ["remove the credentials that are not in use, or start their lines with #"],
    });
  }
  // Lines before the first header apply to every profile, unless they include an access key id.
  const shared = candidates.includes(NO_SECTION) ? [] : profiles.get(NO_SECTION)!;
  return credentialsFromVariables(
    Object.fromEntries([...shared, ...profiles.get(chosen)!]),
    `"${path}"`,
  );
}

function readProfiles(text: string): Map<string, VariableAssignment[]> {
  let current: VariableAssignment[] = [];
  const profiles = new Map([[NO_SECTION, current]]);
  for (const line of text.split(/[\r\n]/).map((line) => line.trim())) {
    const header = SECTION.exec(line)?.[1];
    if (header !== undefined) {
      const name = header.trim().replace(/^profile\s+/, "").replace(/^default$/i, "default");
      current = profiles.get(name) ?? [];
      profiles.set(name, current);
    }
    const [, exported, name, value] = ASSIGNMENT.exec(line) ?? [];
    if (name === undefined) continue;
    current.push([
      `RAFT_S3_${name.toUpperCase()}`,
      readValue(value!.trim(), exported !== undefined),
    ]);
  }
  return profiles;
}

/**
 * Removes the quotes and the trailing comment. Secrets may contain `#` and `;`, so these start a
 * comment only after whitespace or a closing quote.
 *
 * @param isShell True if the line starts with `export`, so a trailing `;` ends the statement.
 */
function readValue(text: string, isShell: boolean): string {
  const quoted = /^(["'])(\S*)\1$/.exec(text) ?? /^(["'])(.*?)\1\s*(?:[#;].*)?$/.exec(text);
  if (quoted !== null) return quoted[2]!;
  const value = text.replace(/(?:^[#;]\s|\s[#;]).*/, "").trimEnd();
  return isShell ? value.replace(/;$/, "") : value;
}
