/**
 * Warnings about `RAFT_…` environment variables. This module loads the settings of a node, so the
 * CLI imports it only if `mayNeedWarnings` is true, or for a backup destination.
 *
 * @module
 */
import { containsBackupKey } from "../../base/text/without_tokens.ts";
import { configurableFields } from "../flags/configuration_file.ts";
import { editDistance, nearestMatch } from "../../base/text/nearest_match.ts";
import { CREDENTIAL_VARIABLES } from "../flags/store_settings.ts";
import { UsageError } from "../../base/usage_error.ts";
import { readVariable, type SettingSources } from "./resolve_settings.ts";

const KEY_VARIABLE = "RAFT_BACKUP_KEY";
/** With one of these after `KEY`, a name still means the key or its file. */
const KEY_SUFFIXES = ["", "FILE", "FILENAME", "FILEPATH", "PATH", "LOCATION"];

/** Prefixes of the environment variables that raft sets for its child processes. */
const CHILD_VARIABLES = ["RAFT_CHILD_", "RAFT_ELECT_", "RAFT_LOCK_", "RAFT_ONCE_", "RAFT_WATCH_"];

/**
 * Returns a warning for each verbatim setting whose variable ends with an invisible carriage
 * return.
 */
export function crlfWarnings(environment: SettingSources["environment"]): string[] {
  const names = configurableFields()
    .flatMap(({ environment: name, isVerbatim }) => isVerbatim && name !== null ? [name] : []);
  return [...new Set(names)]
    .filter((name) => {
      const value = readVariable(environment, name);
      return value !== undefined && value !== environment[name];
    })
    .map((name) =>
      `warning: ${name} ends with a carriage return, which is used as part of the value: if it ` +
      "comes from a file with Windows line endings, convert the file to Unix line endings"
    );
}

/**
 * Matches the suffixes of the variables that Kubernetes and Docker links create for a service,
 * which may be named `raft`. No setting may use such a name.
 */
const SERVICE_VARIABLE = new RegExp(
  "^_(?:SERVICE_HOST|SERVICE_PORT(?:_\\w+)?|NAME|ENV_\\w+|" +
    "PORT(?:_\\d+_(?:TCP|UDP|SCTP)(?:_PROTO|_PORT|_ADDR)?)?)$",
);

/** True if Kubernetes or Docker created the variable to describe a service. */
export function isServiceVariable(
  name: string,
  environment: SettingSources["environment"],
): boolean {
  return [...name.matchAll(/_/g)].some(({ index }) => {
    const service = name.slice(0, index);
    const isService = environment[`${service}_SERVICE_HOST`] !== undefined ||
      /^(?:tcp|udp|sctp):\/\//.test(environment[`${service}_PORT`] ?? "");
    return isService && SERVICE_VARIABLE.test(name.slice(index));
  });
}

function knownVariables(): Set<string> {
  const known = new Set(["RAFT_CONFIG", ...CREDENTIAL_VARIABLES]);
  for (const { environment: name } of configurableFields()) {
    if (name !== null) known.add(name);
  }
  return known;
}

/** Returns an unknown variable that was probably meant to be `RAFT_BACKUP_KEY`. */
export function misspelledKeyVariable(
  environment: SettingSources["environment"],
): string | undefined {
  const known = knownVariables();
  return Object.keys(environment).find((name) =>
    !known.has(name) && resemblesKeyVariable(name.toUpperCase(), known) &&
    holdsKeyOrPath(name.toUpperCase(), environment[name] ?? "") &&
    !isServiceVariable(name, environment)
  );
}

/** False for a variable that only describes a key, such as a script's RAFT_BACKUP_KEY_PREFIX. */
function holdsKeyOrPath(name: string, value: string): boolean {
  const suffix = /KEY(.*)/.exec(name)?.[1]?.replaceAll("_", "") ?? "";
  return KEY_SUFFIXES.some((one) => editDistance(suffix, one) <= 1) || containsBackupKey(value);
}

function resemblesKeyVariable(name: string, known: ReadonlySet<string>): boolean {
  // RAFT_BACKUP_ENCRYPTION_KEY_FILE means the same key, but RAFT_BACKUP_SSH_KEY does not.
  const stem = name.replace(/(ENCRYPTION_|ENCRYPT_|ENC_|AGE_)?KEY.*/, "KEY");
  const distance = editDistance(stem, KEY_VARIABLE);
  // Two edits can make another word, as in a script's own RAFT_BACKUP_DAY or LAST_BACKUP_KEY.
  const distanceMax = stem.startsWith("RAFT") && stem.endsWith("KEY") ? 2 : 1;
  if (distance > distanceMax) return false;
  // A misspelled RAFT_BACKUP_KEEP must not stop the backups.
  return [...known].every((other) =>
    other === KEY_VARIABLE || editDistance(stem, other) > distance
  );
}

/**
 * Ignoring a setting for credentials, access, backups or the data path can expose or lose data. The
 * configuration file can contain any of them.
 */
const PROTECTS_DATA = new RegExp(
  "_(SECRET|TLS|SSL|CERT|INSECURE|AUTH|TOKEN|ACCESS|ALLOW|ENCRYPT|" +
    "DATA(?!BASE)|BACKUP|ARCHIVE|RESTORE|S3|CONFIG(_?FILE|_?PATH)?$)",
  "i",
);

interface UnknownVariable {
  readonly name: string;
  readonly hint: string;
  /** True if the variable resembles a setting that protects data. */
  readonly isProtective: boolean;
}

function findUnknownVariables(environment: SettingSources["environment"]): UnknownVariable[] {
  const known = knownVariables();
  const withoutPrefix = (name: string): string => name.slice("RAFT_".length);
  return Object.keys(environment)
    .filter((name) => name.startsWith("RAFT_") && !known.has(name))
    .filter((name) => !CHILD_VARIABLES.some((prefix) => name.startsWith(prefix)))
    .filter((name) => !isServiceVariable(name, environment))
    .map((name) => {
      // RAFT_BACKUP_DIR means RAFT_BACKUP, although it has fewer edits from RAFT_BACKUP_KEY.
      const stem = name.replace(/_(?:DIR|DIRECTORY|PATH|FILE|URL)$/, "");
      const near = known.has(stem) ? stem : nearestMatch(name, known);
      const hint = near === undefined ? "see raft config show --explain" : `did you mean ${near}?`;
      // The common prefix makes unrelated names look similar, such as RAFT_SERVER and RAFT_SECRET.
      const meant = nearestMatch(withoutPrefix(name), [...known].map(withoutPrefix)) ?? "";
      const isProtective = PROTECTS_DATA.test(name) || PROTECTS_DATA.test(`RAFT_${meant}`);
      return { name, hint, isProtective };
    });
}

/** Returns a warning for each unknown `RAFT_…` variable, or with `isQuiet` for the dangerous ones. */
export function unknownVariableWarnings(
  environment: SettingSources["environment"],
  { isQuiet = false }: { readonly isQuiet?: boolean } = {},
): string[] {
  return findUnknownVariables(environment)
    .filter(({ isProtective }) => isProtective || !isQuiet)
    .map(({ name, hint }) => `warning: ${name} is not a known setting and is ignored: ${hint}`);
}

/**
 * Throws if an unknown variable was probably meant to protect data. A node runs unattended, so a
 * warning would go unread.
 */
export function refuseMisspelledProtection(environment: SettingSources["environment"]): void {
  const misspelled = findUnknownVariables(environment)
    .filter(({ name, isProtective }) =>
      isProtective && readVariable(environment, name) !== undefined
    );
  if (misspelled.length === 0) return;
  const names = misspelled.map(({ name }) => name).join(", ");
  throw new UsageError(`Cannot start with an unknown setting: ${names}`, {
    why: ["ignoring a setting for credentials, backups or the data path could expose or lose data"],
    fix: [
      ...misspelled.map(({ name, hint }) => `correct ${name}: ${hint}`),
      "if the variable is meant for another program, unset it for the node",
    ],
  });
}
