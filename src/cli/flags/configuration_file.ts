/**
 * The schema of the JSON configuration file.
 *
 * @module
 */
import * as z from "zod/mini";
import { globalSettings } from "./global_settings.ts";
import {
  fieldsOf,
  type Setting,
  type SettingField,
  type Settings,
  settings,
  type SettingShape,
  SWITCH_TEXTS,
} from "./settings.ts";
import { startSettings } from "./start_settings.ts";

const SHAPES: SettingShape = { ...globalSettings.shape, ...startSettings.shape };

/** Returns the settings that environment variables and the configuration file may set. */
export function configurableFields(): SettingField[] {
  const groups = [globalSettings, startSettings];
  return groups.flatMap(fieldsOf).filter(({ isConfigurable }) => isConfigurable);
}

/**
 * Returns one group of settings for each known key of the configuration file, so that each value
 * can be validated separately.
 */
export function configurableGroups(fileKeys: readonly string[]): Settings[] {
  return configurableFields()
    .filter(({ fileKey }) => fileKeys.includes(fileKey))
    .map(({ key }) => settings({ [key]: SHAPES[key]! }));
}

/** The types of value that a setting accepts. Its parser then checks the text. */
function valueSchemaOf({ metadata, parser }: Setting<unknown>): z.ZodMiniType {
  if (metadata.isSwitch) return z.union([z.boolean(), z.enum(SWITCH_TEXTS)]);
  return z.union([z.string(), z.number()]).check(z.meta({ examples: [parser.example] }));
}

/** True if the schema accepts the type of a value, after a list has been joined into one text. */
export function hasValidType({ key }: SettingField, raw: unknown): boolean {
  return valueSchemaOf(SHAPES[key]!).safeParse(raw, { jitless: true }).success;
}

function jsonSchemaOf(setting: Setting<unknown>): Record<string, unknown> {
  const { $schema: _, ...json } = z.toJSONSchema(valueSchemaOf(setting), { io: "input" });
  return { description: setting.metadata.summary, ...json };
}

/** The file also accepts null for every setting, and an array for a list. */
function settingJsonSchema(field: SettingField): Record<string, unknown> {
  const { isSwitch, isList, choices, placeholder = "" } = field;
  if (isSwitch) {
    const texts = { type: "string", enum: ["0", "1", "true", "false", ""] };
    return { anyOf: [{ type: "boolean" }, texts, { type: "null" }] };
  }
  const type = ["string", "number", "null"];
  if (isList || placeholder.includes("LIST")) {
    return { type: [...type, "array"], items: { type: "string" } };
  }
  // A duration or a size needs a unit, unless it is 0.
  if (placeholder === "DUR" || placeholder === "SIZE") return { type, minimum: 0, maximum: 0 };
  const isClosed = choices !== undefined && field.key !== "consistency";
  return isClosed ? { type, enum: [...choices, null] } : { type };
}

/** Returns the JSON Schema of the configuration file, for use in editors. */
export function configurationJsonSchema(): Record<string, unknown> {
  const properties: Record<string, unknown> = {};
  for (const field of configurableFields()) {
    properties[field.fileKey] = {
      ...jsonSchemaOf(SHAPES[field.key]!),
      ...settingJsonSchema(field),
      ...(field.defaultText === undefined ? {} : { default: field.defaultText }),
    };
  }
  return {
    $schema: "https://json-schema.org/draft/2020-12/schema",
    title: "raft configuration file",
    type: "object",
    properties: { $schema: { type: "string" }, ...properties },
    additionalProperties: false,
  };
}
