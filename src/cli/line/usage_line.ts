/**
 * The usage line of a command, for its help page, the manual and messages.
 *
 * @module
 */
import { fieldsOf, type SettingField, type Settings } from "../../config/settings.ts";

function argumentLabel({ key, placeholder, isRequired, isRest, isProgram }: SettingField): string {
  const word = `${isProgram ? "-- " : ""}${placeholder ?? key.toUpperCase()}${isRest ? "…" : ""}`;
  return isRequired ? word : `[${word}]`;
}

/** `raft get KEY [FLAG…]` */
export function usageLine(
  command: { readonly name: string; readonly arguments: Settings; readonly options: Settings },
): string {
  const fields = fieldsOf(command.arguments);
  const hasOptions = fieldsOf(command.options).some(({ isHidden }) => !isHidden);
  return [
    "raft",
    command.name,
    ...fields.filter(({ isProgram }) => !isProgram).map(argumentLabel),
    ...(hasOptions ? ["[FLAG…]"] : []),
    ...fields.filter(({ isProgram }) => isProgram).map(argumentLabel),
  ].join(" ");
}
