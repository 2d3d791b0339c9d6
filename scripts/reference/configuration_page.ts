/**
 * The content of docs/reference/configuration.md.
 *
 * @module
 */
import { catalogue } from "../../src/cli/catalogue.ts";
import { flagSections } from "../../src/cli/line/flag_sections.ts";
import { globalSettings } from "../../src/cli/flags/global_settings.ts";
import { visibleFields } from "../../src/cli/flags/settings.ts";
import { CREDENTIAL_VARIABLES } from "../../src/cli/flags/store_settings.ts";
import { codeBlock, paragraph, table } from "./markdown.ts";

const EXAMPLE_FILE = `{
  "id": 1,
  "cluster": "prod",
  "data": "/var/lib/raft",
  "secretFile": "/etc/raft/secret",
  "peers": ["1=10.0.0.1:7238", "2=10.0.0.2:7238", "3=10.0.0.3:7238"],
  "endpoints": ["10.0.0.1:7238", "10.0.0.2:7238", "10.0.0.3:7238"],
  "http": "127.0.0.1:9238",
  "electionTimeout": "2s",
  "selfRepair": true
}`;

const INTRODUCTION = `# Configuration reference

You can configure a node or a client with flags, environment variables or a JSON file. The
settings are the [flags of \`raft start\`](cli.md#raft-start) and the
[global flags](cli.md#global-flags).

## Precedence

Each setting takes its value from the first of these sources that sets it:

1. The flag, such as \`--election-timeout 2s\`.
2. The environment variable, such as \`RAFT_ELECTION_TIMEOUT=2s\`.
3. The configuration file, such as \`"electionTimeout": "2s"\`.
4. The default.

\`raft config show --explain\` prints each value and its source.

An empty variable counts as not set. An unknown \`RAFT_*\` variable causes a warning. If it
resembles a setting for credentials, backups or the data path, \`raft start\` refuses to start. A flag
that takes one value cannot be repeated.

A command that runs until it is stopped, such as \`raft watch\` or \`raft top\`, ends after
\`--timeout\` only if it is a flag.

## Which cluster a client reaches

- If any source gives a cluster name, the client rejects a cluster with another name (exit code 8).
- If \`RAFT_ENDPOINTS\` or \`RAFT_CLUSTER\` contradicts the file of the \`--config\` flag, the client
  exits with code 2, unless a flag gives that setting.
- The command after \`--\` in \`raft lock\`, \`once\`, \`elect\`, \`lease keep\` and \`watch\` inherits the
  endpoints, the cluster name and the paths of the credentials as variables. It does not inherit
  \`--timeout\`. If it sets \`RAFT_CONFIG\` to another file, that file is checked like \`--config\`.

## The --config file

Pass the file with \`--config FILE\`, or set \`RAFT_CONFIG=FILE\`. No file is read by default. The file
contains one JSON object. Nodes and clients can use the same file.

This \`raft.json\` configures node 1 of a three-node cluster:

${codeBlock("json", EXAMPLE_FILE)}

Check the file, then start the node:

${codeBlock("sh", "raft config check raft.json\nraft start --config raft.json")}

- An unknown key is an error (exit code 2). A value of \`null\` counts as not set.
- If a key occurs twice, the last value is used, and \`raft config check\` reports an error.
- Relative paths start at the working directory of the process, not at the directory of the file.
- On \`SIGHUP\`, a node reads \`logLevel\` from the file again. If the file sets it, it then overrides
  the flag and the variable. Other changes need a restart.
- \`raft config schema\` prints a JSON schema for editors. The file may refer to it in \`$schema\`.
- \`raft config show -o json\` prints the current settings as a valid configuration file.`;

const UNITS: readonly (readonly string[])[] = [
  [
    "Duration (`DUR`)",
    "A number with `ms`, `s`, `m`, `h` or `d`. Only 0 needs no unit",
    "`500ms`, `1.5s`, `1h30m`",
  ],
  [
    "Size (`SIZE`)",
    "A number with `B`, `KiB`, `MiB` or `GiB` (powers of 1024), or with `kB`, `MB` or `GB` " +
    "(powers of 1000). Only 0 needs no unit",
    "`64KiB`, `1GB`",
  ],
  ["Byte count (`BYTES`)", "A size, or a number of bytes without a unit", "`1572864`, `1.5MiB`"],
  [
    "Retention (`SPAN,…`)",
    "Integers with `s`, `m` (minutes), `h`, `d`, `w`, `mo` (30 days) or `y`, shortest unit first",
    "`24h,7d,4w`",
  ],
  [
    "Address (`HOST:PORT`)",
    "A host name, an IPv4 address, or an IPv6 address in brackets, with a port. In " +
    "`--endpoints`, `--peers` and `--join`, the port defaults to 7238",
    "`10.0.0.1:7238`, `[::1]:7238`",
  ],
  [
    "List",
    "Values separated by commas. The file also accepts a JSON array. Except for `--find`, the flag can be repeated",
    "`node-1:7238,node-2:7238`",
  ],
  [
    "Switch",
    "The flag takes no value. A variable takes `true`, `false`, `1` or `0`. The file takes " +
    "`true` or `false`",
    "`RAFT_SELF_REPAIR=true`",
  ],
  ["Path (`DIR`, `FILE`)", "A leading `~/` means the home directory", "`~/raft-data`"],
];

/** The flags that have neither a variable nor a file key. `--config` has its own section. */
async function flagsWithoutSetting(): Promise<string[]> {
  const start = await catalogue.find(({ name }) => name === "start")!.load();
  const nodeFields = flagSections(start).flatMap(({ fields }) => fields);
  return [...nodeFields, ...visibleFields(globalSettings)]
    .filter(({ key, environment }) => key !== "config" && environment === null)
    .map(({ flag }) => `--${flag}`);
}

function codeList(names: readonly string[]): string {
  return names.map((name) => `\`${name}\``).join(", ");
}

export async function configurationPage(): Promise<string[]> {
  return [
    INTRODUCTION,
    "## Names of variables and file keys",
    paragraph(
      "A variable is `RAFT_` and the flag's name in upper case, with underscores. A file key is " +
        "the flag's name in camel case. For example, `--sql-max-size` has the variable " +
        "`RAFT_SQL_MAX_SIZE` and the key `sqlMaxSize`.",
    ),
    paragraph(`These flags have no variable or key: ${codeList(await flagsWithoutSetting())}.`),
    paragraph(
      "These variables hold the cluster's secret and the [S3 credentials](backups.md#credentials), " +
        `and have no flag or key: ${codeList(CREDENTIAL_VARIABLES)}.`,
    ),
    "## Units and value formats",
    table(["Type", "Format", "Examples"], UNITS),
  ];
}
