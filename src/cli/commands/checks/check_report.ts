/**
 * Formats check results as command output, with one line per check. The exit code is that of the
 * most severe problem.
 *
 * @module
 */
import type { CommandResult } from "../../command.ts";
import { counted } from "../../../base/text/counted.ts";
import { ExitCode } from "../../errors/exit_codes.ts";
import type { JsonObject } from "../../format/json.ts";
import { type Style, wrapMessage } from "../../format/style.ts";
import type { CheckResult } from "./check.ts";

const STATUS_WIDTH = 9;
const NAME_WIDTH = 15;

const MOST_SEVERE_FIRST: readonly ExitCode[] = [
  ExitCode.badData,
  ExitCode.denied,
  ExitCode.noQuorum,
  ExitCode.unreachable,
  ExitCode.notFound,
  ExitCode.condition,
];

function formatCheckLines({ name, status, message, fix }: CheckResult, style: Style): string[] {
  const paint = status === "ok" ? style.green : status === "warning" ? style.yellow : style.red;
  const indent = STATUS_WIDTH + NAME_WIDTH;
  const wrapped = (line: string): string =>
    wrapMessage(line, { width: style.width, used: indent, indent });
  return [
    `${paint(status.padEnd(STATUS_WIDTH))}${name.padEnd(NAME_WIDTH)}${wrapped(message)}`,
    ...fix.map((step) => `${" ".repeat(indent)}${wrapped(`fix: ${step}`)}`),
  ];
}

function checkToJson({ name, status, message, fix }: CheckResult): JsonObject {
  return { name, status, message, fix };
}

export function reportChecks(checks: readonly CheckResult[], style: Style): CommandResult {
  const problems = checks.filter(({ status }) => status === "problem");
  const warnings = checks.filter(({ status }) => status === "warning").length;
  const exits = new Set(problems.map(({ exit }) => exit));
  const health = checks.find((check) => check.health !== undefined)?.health;
  const lines = [
    ...checks.flatMap((check) => formatCheckLines(check, style)),
    `${counted(problems.length, "problem")}, ${counted(warnings, "warning")}`,
  ];
  return {
    document: {
      ok: problems.length === 0,
      problems: problems.length,
      warnings,
      checks: checks.map(checkToJson),
      ...(health && { health }),
    },
    text: lines.join("\n"),
    exit: MOST_SEVERE_FIRST.find((code) => exits.has(code)) ?? ExitCode.ok,
  };
}
