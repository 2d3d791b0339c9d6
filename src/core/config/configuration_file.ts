/**
 * The schema of the JSON configuration file.
 *
 * @module
 */
import { globalSettings } from "./global_settings.ts";
import {
  fieldsOf,
  jsonSchemaOf,
  type SettingField,
  type Settings,
  settings,
  type SettingShape,
} from "./settings.ts";
import { startSettings } from "./start_settings.ts";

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
  const shapes: SettingShape = { ...globalSettings.shape, ...startSettings.shape };
  return configurableFields()
    .filter(({ fileKey }) => fileKeys.includes(fileKey))
    .map(({ key }) => settings({ [key]: shapes[key]! }));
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
  const shapes: SettingShape = { ...globalSettings.shape, ...startSettings.shape };
  const properties: Record<string, unknown> = {};
  for (const field of configurableFields()) {
    properties[field.fileKey] = {
      ...jsonSchemaOf(shapes[field.key]!),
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
