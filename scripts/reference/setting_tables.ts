/**
 * The tables of flags and arguments in the CLI reference.
 *
 * @module
 */
import { flagLabel } from "../../src/cli/line/help.ts";
import type { SettingField } from "../../src/cli/flags/settings.ts";
import { inline, table } from "./markdown.ts";

function defaultOf({ defaultNote, defaultText }: SettingField): string {
  if (defaultNote !== undefined) return inline(defaultNote);
  return defaultText === undefined ? "" : `\`${defaultText}\``;
}

/** Flags or arguments, for the CLI reference. The default column is omitted if it is empty. */
export function fieldTable(
  fields: readonly SettingField[],
  { heading, labelOf }: {
    readonly heading: string;
    readonly labelOf: (field: SettingField) => string;
  } = { heading: "Flag", labelOf: flagLabel },
): string {
  const columns = fields.some((field) => defaultOf(field) !== "") ? 3 : 2;
  return table(
    [heading, "Description", "Default"].slice(0, columns),
    fields.map((field) =>
      [`\`${labelOf(field)}\``, inline(field.summary), defaultOf(field)].slice(0, columns)
    ),
  );
}
