/**
 * Formats the usage line of a command for its help page, the man page and error messages.
 *
 * @module
 */
import {
  fieldsOf,
  placeholderOf,
  type SettingField,
  type Settings,
  visibleFields,
} from "../flags/settings.ts";

function argumentLabel(field: SettingField): string {
  const { isRequired, isRest, isProgram } = field;
  const word = `${isProgram ? "-- " : ""}${placeholderOf(field)}${isRest ? "…" : ""}`;
  return isRequired ? word : `[${word}]`;
}

/** Returns a usage line such as `raft get KEY [FLAG…]`. */
export function usageLine(
  command: { readonly name: string; readonly arguments: Settings; readonly options: Settings },
): string {
  const fields = fieldsOf(command.arguments);
  const hasOptions = visibleFields(command.options).length > 0;
  return [
    "raft",
    command.name,
    ...fields.filter(({ isProgram }) => !isProgram).map(argumentLabel),
    ...(hasOptions ? ["[FLAG…]"] : []),
    ...fields.filter(({ isProgram }) => isProgram).map(argumentLabel),
  ].join(" ");
}
