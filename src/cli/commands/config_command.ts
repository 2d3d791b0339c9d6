/**
 * The `raft config` commands, which show the effective settings, validate a configuration file and
 * print its schema.
 *
 * @module
 */
import { configurationJsonSchema } from "../flags/configuration_file.ts";
import { settings, text, toggle } from "../flags/settings.ts";
import { startSettings } from "../flags/start_settings.ts";
import { declareCommand } from "../command.ts";
import { containsSecret } from "../../base/text/without_tokens.ts";
import { counted } from "../../base/text/counted.ts";
import { checkConfigurationFile, readConfigurationFile } from "../settings/read_configuration.ts";
import { readVariable, type ResolvedField, resolveFields } from "../settings/resolve_settings.ts";
import type { JsonObject } from "../format/json.ts";
import { readStandardInput } from "../terminal.ts";
import { padToWidth, widestOf } from "../format/text_width.ts";

function describeSettingSource({ field, source }: ResolvedField, path: string | undefined): string {
  switch (source) {
    case "flag":
      return `flag --${field.flag}`;
    case "environment":
      return `environment ${field.environment}`;
    case "file":
      return `file ${path ?? ""}`.trim();
    case "default":
      return "default";
    case "unset":
      return field.defaultNote === undefined ? "not set" : `default: ${field.defaultNote}`;
  }
}

function displayedValue({ raw, source, field }: ResolvedField): string | null {
  if (source === "unset") return field.isSwitch ? "false" : null;
  // A URL with credentials is rejected when it is used, but the credentials are still secret.
  if (field.placeholder?.endsWith("URL")) return String(raw).replace(/:\/\/.*@/s, "://***@");
  const text = typeof raw === "object" ? JSON.stringify(raw) : String(raw);
  return containsSecret(text) ? "***" : text;
}

export const configShow = declareCommand({
  name: "config show",
  summary: "Show the settings in effect",
  description: "Settings that raft start would reject are reported on standard error. The JSON " +
    "output can be used as a configuration file.",
  examples: {
    "raft config show --explain": "show the source of each value",
    "raft config show --config raft.json -o json":
      "show the settings with raft.json applied, as JSON",
  },
  options: settings({ explain: toggle({ summary: "Show the source of each value" }) }),
  async run(context, { options: { explain } }) {
    const path = context.globals.config ?? readVariable(context.host.environment, "RAFT_CONFIG");
    const resolved = context.resolvedWith(startSettings);
    // `--cluster` is both a global flag and a flag of `raft start`. Only the global one has the
    // value from this command line.
    const byName = new Map<string, ResolvedField>();
    for (const one of resolved) {
      const { fileKey, isConfigurable, isHidden } = one.field;
      if (isConfigurable && !isHidden && byName.get(fileKey)?.source !== "flag") {
        byName.set(fileKey, one);
      }
    }
    const rows = [...byName].map(([name, one]) => ({
      name,
      value: displayedValue(one),
      source: describeSettingSource(one, path),
      variable: one.field.environment,
    }));
    const width = Math.max(...rows.map(({ name }) => name.length));
    const valueWidth = widestOf(rows.map(({ value }) => value ?? "-"));
    const lines = rows.map(({ name, value, source }) => {
      const start = `${name.padEnd(width)}  ${value ?? "-"}`;
      return explain ? `${padToWidth(start, width + 2 + valueWidth)}  ${source}` : start;
    });
    const entries = rows.map(({ name, value, source, variable }) =>
      [name, explain ? { value, source, variable } : value] as const
    );
    const { startErrors } = await import("./start/node_plan.ts");
    const refusals = await startErrors(context, resolved);
    return {
      notes: refusals.map((refusal) => `raft start would reject these settings: ${refusal}`),
      document: Object.fromEntries(entries),
      text: lines.join("\n"),
      table: {
        columns: explain ? ["setting", "value", "source"] : ["setting", "value"],
        rows: rows.map(({ name, value, source }) =>
          explain ? [name, value ?? "-", source] : [name, value ?? "-"]
        ),
      },
    };
  },
});

export const configCheck = declareCommand({
  name: "config check",
  isConfirmationOnly: true,
  summary: "Check a configuration file",
  description:
    "Checks every key and value in the file. A duplicate key is an error. Nothing is sent to " +
    "the cluster. Combinations of values that raft start would reject are reported on " +
    "standard error but do not fail the check, because flags and environment variables can " +
    "still override them.",
  examples: {
    "raft config check raft.json": "check the file, and exit with code 2 if it is invalid",
    "raft config show -o json | raft config check -": "check the settings in effect",
  },
  arguments: settings({
    file: text({
      placeholder: "FILE",
      summary: "The configuration file (JSON); - for standard input",
    }),
  }),
  async run(context, { arguments: { file } }) {
    const { host } = context;
    const instead = ["pass a file name, or redirect standard input: raft config check - < FILE"];
    const content = file === "-"
      ? await readConfigurationFile(
        { read: () => readStandardInput(host, instead) },
        "standard input",
      )
      : await readConfigurationFile(host.files, file);
    const keys = checkConfigurationFile(content);
    const { startErrors } = await import("./start/node_plan.ts");
    const sources = { flags: {}, environment: {}, file: content };
    const resolved = resolveFields(startSettings, sources);
    const refusals = await startErrors(context, resolved);
    const count = counted(keys.length, "setting");
    const verdict = refusals.length === 0 ? "all valid" : "each valid on its own";
    return {
      document: { ok: true, file, settings: keys },
      text: `${content.path}: ${count}, ${verdict}`,
      notes: refusals.map((refusal) =>
        `raft start would reject this file without further settings: ${refusal}`
      ),
    };
  },
});

export const configSchema = declareCommand({
  name: "config schema",
  summary: "Print the JSON schema of a configuration file",
  description: "Editors can use the schema for completion and validation. Save it, and set " +
    "$schema in the configuration file to its path.",
  examples: { "raft config schema > raft.schema.json": "save the schema for your editor" },
  run() {
    const document = configurationJsonSchema() as JsonObject;
    return Promise.resolve({ document, text: JSON.stringify(document, null, 2) });
  },
});
