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

export function configurableFields(): SettingField[] {
  const groups = [globalSettings, startSettings];
  return groups.flatMap(fieldsOf).filter(({ isConfigurable }) => isConfigurable);
}

/** Returns one group per known key, so that each value can be validated separately. */
export function configurableGroups(fileKeys: readonly string[]): Settings[] {
  const shapes: SettingShape = { ...globalSettings.shape, ...startSettings.shape };
  return configurableFields()
    .filter(({ fileKey }) => fileKeys.includes(fileKey))
    .map(({ key }) => settings({ [key]: shapes[key]! }));
}

/** Returns the JSON Schema of the configuration file, for use in editors. */
export function configurationJsonSchema(): Record<string, unknown> {
  const shapes: SettingShape = { ...globalSettings.shape, ...startSettings.shape };
  const properties: Record<string, unknown> = {};
  for (const field of configurableFields()) {
    properties[field.fileKey] = {
      ...jsonSchemaOf(shapes[field.key]!),
      ...(field.choices === undefined || field.key === "consistency"
        ? {}
        : { enum: field.choices }),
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
