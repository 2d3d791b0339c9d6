/**
 * Generates the help pages from the command declarations.
 *
 * @module
 */
import { globalSettings } from "../flags/global_settings.ts";
import { nearestMatch } from "../../base/text/nearest_match.ts";
import { fieldsOf, placeholderOf, type SettingField, visibleFields } from "../flags/settings.ts";
import { UsageError } from "../../base/usage_error.ts";
import type { Catalogue, Command, Examples } from "../command.ts";
import { namedExitCodes } from "../errors/exit_codes.ts";
import { type Style, wrapCommand, wrapMessage, wrapText } from "../format/style.ts";
import { COMPARISON_HEADING, comparisonFor } from "./command_comparisons.ts";
import { flagSections } from "./flag_sections.ts";
import { commonMistakeAdvice } from "./common_mistakes.ts";
import { usageLine } from "../settings/usage_line.ts";

const WIDTH_MAX = 96;

const firstSteps: Examples = {
  "raft demo": "run three local nodes and watch them survive a crash",
  "raft start --id 1 --bootstrap": "start a single-node cluster",
  "raft put greeting hello": "write a key",
  "raft get greeting": "read it back",
};

/** `raft start` has dozens of flags, so its page opens with the ones that most clusters need. */
const commonStartFlags: Rows = [
  ["--id N", "Node id: a positive integer that never changes"],
  ["--data DIR", "Data directory"],
  ["--listen HOST:PORT", "Address for peers and clients"],
  ["--bootstrap", "Create a single-node cluster"],
  ["--peers 1=H:P,2=H:P,…", "Create a cluster with these members"],
  ["--join HOST:PORT,…", "Join an existing cluster"],
  ["--secret-file FILE", "The cluster's secret, or set RAFT_SECRET. Needed on a network address"],
  ["--backup DIR|URL", "Write scheduled backups to a shared directory or S3"],
  ["--http HOST:PORT", "Serve the web page, metrics and health checks"],
  ["--api HOST:PORT", "Serve the HTTP API, or libSQL clients with --store sql"],
];

export const PRECEDENCE =
  "A flag overrides an environment variable, which overrides the --config file, which overrides " +
  "the default.";

/** The help topic that lists every command. */
const ALL = "all";

/** Wraps a paragraph. Assumes that the first line already starts at column `indent`. */
function wrapParagraph(
  paragraph: string,
  { indent, style }: { indent: number; style: Style },
): string {
  return wrapText(paragraph, { width: style.width, used: indent, indent });
}

function wrapAll(text: string, style: Style): string {
  return text.split("\n").map((line) => wrapParagraph(line, { indent: 0, style })).join("\n");
}

/** Wraps a line that ends with a shell command. */
function hintLine(line: string, style: Style): string {
  return wrapMessage(line, { width: style.width, indent: 0 });
}

/** Maximum widths of a table's left column. */
const LABEL_WIDTH_MAX = 34;
const EXAMPLE_WIDTH_MAX = 52;

type Rows = readonly (readonly [string, string])[];

function formatTwoColumns(rows: Rows, style: Style, areExamples = false): string {
  const widthMax = areExamples ? EXAMPLE_WIDTH_MAX : LABEL_WIDTH_MAX;
  // Limit the left column so that the right column has enough space on a narrow terminal.
  const cap = Math.min(widthMax, Math.floor(style.width / 2) - 4);
  const width = Math.min(cap, Math.max(0, ...rows.map(([left]) => left.length)));
  const indent = width + 4;
  return rows.map(([left, right]) => {
    const label = areExamples
      ? wrapCommand(left, { width: style.width, used: 2, indent: 2 })
      : left;
    const gap = left.length > width
      ? `\n${" ".repeat(indent)}`
      : " ".repeat(indent - 2 - left.length);
    const text = wrapParagraph(right, { indent, style });
    return `  ${style.cyan(label)}${gap}${areExamples ? style.dim(text) : text}\n`;
  }).join("");
}

function heading(text: string, style: Style): string {
  return `\n${style.bold(text)}\n`;
}

/** Returns the label of a flag, such as `-t, --timeout DUR`. */
export function flagLabel({ flag, short, isSwitch, placeholder }: SettingField): string {
  const long = isSwitch ? `--${flag}` : `--${flag} ${placeholder ?? "VALUE"}`;
  return short === undefined ? long : `-${short}, ${long}`;
}

/** Returns the help text of a flag, with its default and its environment variable. */
export function flagText(field: SettingField): string {
  const { summary, defaultText, defaultNote, environment } = field;
  const known = defaultNote ?? defaultText;
  const notes = [
    ...(known === undefined ? [] : [`default: ${known}`]),
    ...(environment === null ? [] : [environment]),
  ];
  return notes.length === 0 ? summary : `${summary} (${notes.join("; ")})`;
}

function flagRows(fields: readonly SettingField[]): Rows {
  return fields.map((field) => [flagLabel(field), flagText(field)] as const);
}

function comparisonSection(name: string, style: Style): string {
  const rows = comparisonFor(name)?.rows.map(([other, text]) => [`raft ${other}`, text] as const);
  return rows === undefined
    ? ""
    : heading(COMPARISON_HEADING, style) + formatTwoColumns(rows, style);
}

function commandHelp(command: Command, style: Style): string {
  const used = `raft ${command.name}`.length;
  const parts = [
    style.bold(`raft ${command.name}`),
    wrapText(`: ${command.summary}\n`, { width: style.width, used, indent: 2 }),
    `\n${wrapParagraph(`usage: ${usageLine(command)}`, { indent: 2, style })}\n`,
  ];
  if (command.name === "start") {
    parts.push(heading("Common flags", style), formatTwoColumns(commonStartFlags, style));
  }
  for (const paragraph of command.description.split("\n\n")) {
    parts.push(`\n${wrapAll(paragraph, style)}\n`);
  }
  const positional = fieldsOf(command.arguments).map((field) =>
    [placeholderOf(field), flagText(field)] as const
  );
  if (positional.length > 0) {
    parts.push(heading("Arguments", style), formatTwoColumns(positional, style));
  }
  for (const { topic, fields } of flagSections(command)) {
    parts.push(heading(topic ?? "Flags", style), formatTwoColumns(flagRows(fields), style));
  }
  parts.push(
    heading("Examples", style),
    formatTwoColumns(Object.entries(command.examples), style, true),
  );
  parts.push(comparisonSection(command.name, style));
  const globalHint = style.dim(
    hintLine("Global flags, such as --endpoints and --config: raft help flags", style),
  );
  parts.push(`\n${globalHint}\n`);
  return parts.join("");
}

export function loadCommands(catalogue: Catalogue): Promise<Command[]> {
  return Promise.all(catalogue.map(({ load }) => load()));
}

async function overviewPage(
  all: Catalogue,
  { style, showsAll }: { readonly style: Style; readonly showsAll: boolean },
): Promise<string> {
  const catalogue = all.filter(({ isAdvanced }) => showsAll || isAdvanced !== true);
  const parts = [
    style.bold("raft"),
    wrapText(": a replicated database for SQL, keys, locks and typed state\n", {
      width: style.width,
      used: "raft".length,
      indent: 2,
    }),
    "\nusage: raft COMMAND [ARGUMENT…] [FLAG…]\n",
  ];
  for (const title of new Set(catalogue.map((entry) => entry.heading))) {
    const commands = await loadCommands(catalogue.filter((entry) => entry.heading === title));
    const rows = commands.map(({ name, summary }) => [name, summary] as const);
    parts.push(heading(title, style), formatTwoColumns(rows, style));
  }
  parts.push(
    heading("FIRST STEPS", style),
    formatTwoColumns(Object.entries(firstSteps), style, true),
  );
  const others = `list all ${all.length} commands, including leases, snapshots and repair`;
  const more = [
    ...(showsAll ? [] : [[`raft help ${ALL}`, others] as const]),
    ["raft help COMMAND", "description, flags and examples of a command"],
    ["raft help flags", "global flags, environment variables and the --config file"],
    ["raft help exit-codes", "exit codes, and whether a retry is safe"],
    ["raft help restart", "rolling restart or upgrade without downtime"],
    ["raft help recover", "disaster recovery after a permanent loss of quorum"],
  ] as const;
  parts.push(heading("MORE", style), formatTwoColumns(more, style));
  return parts.join("");
}

function flagsPage(style: Style): string {
  return `${style.bold("Global flags")}\n\n` +
    formatTwoColumns(flagRows(visibleFields(globalSettings)), style) +
    wrapAll(
      `\n${PRECEDENCE}\nDurations (500ms, 5s, 2m) and sizes (64KiB, 16MiB) need a unit.\n` +
        "A flag that is followed by another flag instead of its value is an error (exit code 2). " +
        "To pass such a word as the value, write --flag=VALUE.\n" +
        "Show the source of each value: raft config show --explain\n",
      style,
    );
}

function exitCodesPage(style: Style): string {
  const rows = namedExitCodes.map(({ code, name, meaning, retry }) =>
    [`${String(code).padStart(3)} ${name}`, `${meaning} (retry: ${retry})`] as const
  );
  return `${style.bold("Exit codes")}\n\n${formatTwoColumns(rows, style)}` +
    `\n${hintLine("Explain one code and what to do about it: raft error CODE", style)}\n`;
}

const recoverSteps: Rows = [
  [
    "1 check",
    "Run raft status to see which voters are unreachable. If a voter still has its disk, " +
    "restart it instead of recovering: raft start --id N --data DIR",
  ],
  [
    "2 backup",
    "Restore a backup only if no data directory survives. This creates a new cluster with a " +
    "new cluster id, and loses the writes in no backup or archive. From a file: raft snapshot " +
    "restore FILE. From a backup directory or S3: raft backup restore DIR|URL",
  ],
  [
    "3 stop",
    "Otherwise, stop the surviving nodes. Copy or move their data directories to one machine",
  ],
  [
    "4 compare",
    "Run raft recover plan DIR… to find the most up-to-date directory. It reports whether " +
    "acknowledged writes may be lost, and prints the command for step 5",
  ],
  [
    "5 recover",
    "Run raft recover apply --data DIR --id N --confirm CLUSTER to turn that directory into a " +
    "new single-node cluster with a new cluster id. Warning: this cannot be undone",
  ],
  [
    "6 start",
    "Run raft start --id N --data DIR. The node serves requests alone, with all its keys, " +
    "sessions and request ids",
  ],
  [
    "7 add nodes",
    "On each other machine, run raft start --id M --join HOST:PORT with an empty data " +
    "directory. Copy the cluster's API and backup settings, such as --api and --backup, to each " +
    "server. Then check the result: raft wait healthy --voters 3",
  ],
];

function recoverPage(style: Style): string {
  return `${style.bold("Disaster recovery after a permanent loss of quorum")}\n\n` +
    formatTwoColumns(recoverSteps, style) +
    wrapAll(
      "\nIf step 5 is interrupted, run the same command again. No node can start in the " +
        "directory until then.\nThe new cluster rejects members of the old cluster, and they " +
        "exit with code 8. Keep their data directories, because they may contain writes that " +
        "the new cluster does not have.\n",
      style,
    );
}

const restartSteps: Rows = [
  [
    "1 drain",
    "Run raft drain N. The node gives up leadership and its vote. The command is refused if " +
    "the other nodes would have no quorum",
  ],
  [
    "2 restart",
    "Stop the node. For an upgrade, replace the binary. Start the node with the same data " +
    "directory",
  ],
  ["3 undrain", "Run raft undrain N. The node gets its vote back after it has caught up"],
  ["4 wait", "Run raft wait member N voter --timeout 10m. Then continue with the next node"],
];

function restartPage(style: Style): string {
  return `${style.bold("Rolling restart or upgrade: repeat these steps for each node")}\n\n` +
    formatTwoColumns(restartSteps, style) +
    wrapAll(
      "\nThis release and the previous one can run in the same cluster. From an older release, " +
        "take a backup, stop all nodes, and start each with the new binary. After all nodes are upgraded, the " +
        "cluster upgrades its data format, and the older release can no longer open the data. " +
        "To keep a rollback possible, run one node with --hold-format until you have verified " +
        "the upgrade.\n",
      style,
    );
}

const topics: ReadonlyMap<string, (style: Style) => string> = new Map([
  ["flags", flagsPage],
  ["exit-codes", exitCodesPage],
  ["restart", restartPage],
  ["recover", recoverPage],
]);

export const helpTopics: readonly string[] = [ALL, ...topics.keys()];

/** Returns the command for a topic such as `bench put`, where `put` is an argument value. */
async function findCommandForArgumentTopic(
  topic: string,
  catalogue: Catalogue,
): Promise<Command | undefined> {
  const words = topic.split(" ");
  const choice = words.pop()!;
  const command = await catalogue.find(({ name }) => name === words.join(" "))?.load();
  if (command === undefined) return undefined;
  return fieldsOf(command.arguments)[0]?.choices?.includes(choice) ? command : undefined;
}

/**
 * Returns the help page for a command, a command group or a help topic. An empty `topic` selects
 * the overview.
 */
export async function helpPage(
  topic: readonly string[],
  { catalogue, style: given }: { catalogue: Catalogue; style: Style },
): Promise<string> {
  const style = { ...given, width: Math.min(WIDTH_MAX, given.width) };
  const name = topic.join(" ");
  if (name === "" || name === ALL) {
    return await overviewPage(catalogue, { style, showsAll: name === ALL });
  }
  const entry = catalogue.find((candidate) => candidate.name === name);
  const inGroup = catalogue.filter((candidate) => candidate.name.startsWith(`${name} `));
  const rows = (await loadCommands(inGroup))
    .map((command) => [usageLine(command), command.summary] as const);
  const group = rows.length === 0
    ? ""
    : `\n${formatTwoColumns(rows, style)}\n${style.dim(`Details: raft help ${name} SUBCOMMAND`)}\n`;
  if (entry !== undefined) return commandHelp(await entry.load(), style) + group;
  const page = topics.get(name);
  if (page !== undefined) return page(style);
  if (group !== "") {
    return `${style.bold(`raft ${name}`)}\n${group}${comparisonSection(name, style)}`;
  }
  const chosen = await findCommandForArgumentTopic(name, catalogue);
  if (chosen !== undefined) return commandHelp(chosen, style);
  const advice = commonMistakeAdvice(name);
  const near = advice.length > 0
    ? undefined
    : nearestMatch(name, [...catalogue.map((one) => one.name), ...helpTopics]);
  throw new UsageError(`Unknown help topic "${name}"`, {
    fix: [
      ...advice,
      ...(near === undefined ? [] : [`did you mean raft help ${near}?`]),
      `topics: ${helpTopics.join(", ")}; commands: raft help`,
    ],
  });
}
